// Fills one page of records. The server bounds the work of each request, so a search is a series of requests.

import { Outage, fetchJson } from '../live.js';
import { query } from '../route.js';
/** @import * as api from '../api' */
/** @import { Parameters } from '../route.js' */

const PAGE_RECORDS = 50;
/** When the live tail has more records than this, it starts over with the newest page. */
const TAIL_RECORDS_MAX = 200;

/** @param {api.RecordRow} record */
export const recordId = (record) => `${record.partition}/${record.offset}`;

/** Concatenates two lists. A record in both is taken from the first. @type {(a: api.RecordRow[], b: api.RecordRow[]) => api.RecordRow[]} */
function union(first, second) {
  const ids = new Set(first.map(recordId));
  return [...first, ...second.filter((record) => !ids.has(recordId(record)))];
}

/** Combines consecutive responses into one page. @type {(page: api.Page | undefined, next: api.Page) => api.Page} */
const extend = (page, next) =>
  page
    ? {
        ...page,
        records: union(page.records, next.records),
        next: next.next,
        scanned: page.scanned + next.scanned,
        remaining: next.remaining,
        has_skipped_bytes: page.has_skipped_bytes || next.has_skipped_bytes,
      }
    : next;

/** @param {api.Page} page */
export const isComplete = (page) => page.records.length >= PAGE_RECORDS || !page.remaining;

export class Scan {
  /** What has been found so far. @type {api.Page | undefined} */
  page;
  /** @type {string | undefined} */
  error;
  isRunning = true;
  /** Whether an outage has ended `run` before the page was complete. */
  isInterrupted = false;
  #requests = new AbortController();

  /**
   * @param {Parameters} selection The topic, partition, direction, search and formats.
   * @param {Parameters} start An offset, a time or a cursor.
   * @param {() => void} onChange
   */
  constructor(selection, start, onChange) {
    this.selection = selection;
    this.start = start;
    this.onChange = onChange;
  }

  /** Reads until the page is complete. After `stop`, it continues where it stopped. */
  async run() {
    this.isRunning = true;
    this.isInterrupted = false;
    await this.#read(this.page, this.start, {}, (page) => {
      this.page = page;
      this.isRunning = !isComplete(page);
    });
  }

  /** Adds the records that are new, and updates those whose transaction has ended. */
  async tail() {
    const shown = this.page;
    if (!shown || this.isRunning) return;
    const since = shown.records.length < TAIL_RECORDS_MAX ? shown.stable : null;
    await this.#read(undefined, {}, { since }, (page) => {
      if (!isComplete(page)) return;
      // A full page may not reach the records that are shown, so it replaces them.
      this.page =
        !since || page.records.length >= PAGE_RECORDS
          ? { ...page, remaining: page.remaining + (since ? shown.scanned + shown.remaining : 0) }
          : {
              ...shown,
              records: union(page.records, shown.records),
              start: page.start,
              stable: page.stable,
              end_offset_sum: page.end_offset_sum,
            };
    });
  }

  stop() {
    this.#requests.abort();
    this.isRunning = false;
    this.onChange();
  }

  /** @type {(page: api.Page | undefined, start: Parameters, bound: Parameters, onPage: (page: api.Page) => void) => Promise<void>} */
  #read = async (page, start, bound, onPage) => {
    this.#requests.abort();
    const { signal } = (this.#requests = new AbortController());
    try {
      do {
        this.onChange();
        const position = page ? { cursor: page.next, limit: PAGE_RECORDS - page.records.length } : start;
        const path = `api/browse${query({ ...this.selection, ...bound, ...position })}`;
        const next = await fetchJson(path, { signal });
        signal.throwIfAborted();
        this.error = undefined;
        onPage((page = extend(page, next)));
      } while (!isComplete(page));
    } catch (error) {
      if (signal.aborted) return;
      this.error = /** @type {Error} */ (error).message;
      this.isInterrupted = this.isRunning && error instanceof Outage;
      this.isRunning = false;
    }
    this.onChange();
  };
}

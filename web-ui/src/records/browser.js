// The record browser of a topic: a page of records, the progress of a search, and the live tail.

import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { html } from '../html.js';
import { count, number, time } from '../format.js';
import { poll } from '../live.js';
import { table } from '../components.js';
import { change, link, query } from '../route.js';
import { ProduceButton } from '../actions/produce.js';
import { Controls, restart } from './controls.js';
import { RecordDetail } from './detail.js';
import { formatsOf, highlighter, preview, transactionMark } from './fields.js';
import { Scan, isComplete, recordId } from './scan.js';
/** @import * as api from '../api' */
/** @import { Column, ViewProps } from '../components.js' */

/** @typedef {ViewProps & { topic: string }} TopicProps */

/**
 * Runs the scan that the URL selects, and starts again when `generation` changes.
 * @type {(props: TopicProps, generation: number) => Scan}
 */
function useScan({ topic, parameters }, generation) {
  const { partition, q, from, at, cursor, direction = from ? 'newer' : 'older', tail } = parameters;
  const selection = { topic, partition, direction, q, in: parameters.in, ...formatsOf(parameters) };
  const start = cursor ? { cursor } : from === 'offset' || from === 'time' ? { [from]: at } : {};
  const [, redraw] = useState({});
  const scan = useMemo(
    () => new Scan(selection, start, () => redraw({})),
    [query({ ...selection, ...start }), generation],
  );
  useLayoutEffect(() => {
    scan.run();
    return () => scan.stop();
  }, [scan]);
  useLayoutEffect(() => poll(async () => (scan.isInterrupted ? scan.run() : undefined)), [scan]);
  useLayoutEffect(() => (tail && !from && !cursor ? poll(() => scan.tail()) : undefined), [scan, tail]);
  return scan;
}

/**
 * `endOffsetSum` is live, but the page of records changes only when the user asks for it, so that it can be read.
 * @param {TopicProps & { partitionCount: number, endOffsetSum?: number }} props
 */
export function RecordBrowser(props) {
  const { topic, parameters, features, partitionCount, endOffsetSum = 0 } = props;
  const [generation, setGeneration] = useState(0);
  const scan = useScan(props, generation);
  // Keep the previous records until the first response arrives, so that the page does not jump.
  const shown = useRef(scan);
  if (scan.page || !scan.isRunning) shown.current = scan;
  const isSettled = !scan.isRunning && !parameters.tail;
  const newOffsets = isSettled && scan.page ? Math.max(0, endOffsetSum - scan.page.end_offset_sum) : 0;
  // An empty page has nothing to keep still. A search is not repeated, because it can take long.
  const isEmptyAndStale = newOffsets > 0 && !scan.page?.records.length && !parameters.q;
  const reloadedAt = useRef(0);
  useLayoutEffect(() => {
    if (!isEmptyAndStale || reloadedAt.current === endOffsetSum) return;
    reloadedAt.current = endOffsetSum;
    setGeneration(generation + 1);
  });
  const refresh = () => {
    restart({});
    setGeneration((current) => current + 1);
  };
  const toggleTail = () => (parameters.tail ? change({ tail: null }) : restart({ tail: 'on', from: null, at: null }));
  const tools = html`<button onClick=${refresh}>
      Refresh ${newOffsets > 0 && html`<small>${count(newOffsets, 'new offset')}</small>`}
    </button>
    <button aria-pressed=${!!parameters.tail} onClick=${toggleTail}>Live tail</button>
    ${features && html`<${ProduceButton} topic=${topic} features=${features} onDone=${refresh} />`}`;
  return html`<section class="card browser" aria-label="Record browser">
    <${Controls} parameters=${parameters} partitionCount=${partitionCount} tools=${tools} />
    ${scan.error && html`<p class="notice bad" role="alert">${scan.error}.</p>`} ${progress(scan, parameters)}
    <div aria-busy=${shown.current !== scan}><${Rows} ...${props} scan=${shown.current} /></div>
    ${!parameters.tail && pager(shown.current, !parameters.from)}
  </section>`;
}

/** @type {(scan: Scan, parameters: ViewProps['parameters']) => unknown} */
function progress(scan, { q, tail }) {
  const { page, isRunning } = scan;
  const isStopped = !isRunning && !(page && isComplete(page));
  if (!q && !tail && !(page && isStopped)) return null;
  const [found, scanned, remaining] = page ? [page.records.length, page.scanned, page.remaining] : [0, 0, 1];
  const matches = `${number(found)} ${found === 1 ? 'match' : 'matches'}`;
  const range = remaining ? `${number(scanned)} of ${count(scanned + remaining, 'offset')}` : count(scanned, 'offset');
  const summary = page ? `${matches} in ${range}.` : '';
  const state = isRunning
    ? 'Searching…'
    : isStopped
      ? 'Stopped.'
      : remaining
        ? 'The page is full.'
        : 'Search complete.';
  return html`<div class="progress">
    <span role="status">${tail && !isRunning ? 'Waiting for new records…' : state}</span>
    ${(!tail || isRunning) && html`<span class="muted">${summary}</span>`}
    ${page?.has_skipped_bytes && html`<span class="muted">Some records were too large to search in full.</span>`}
    ${
      (isRunning || isStopped) &&
      html`<progress max=${scanned + remaining} value=${scanned} aria-label="Search progress" />
        <button onClick=${() => (isRunning ? scan.stop() : scan.run())}>${isRunning ? 'Stop' : 'Continue'}</button>`
    }
  </div>`;
}

/** @param {TopicProps & { scan: Scan }} props */
function Rows({ scan: { page, selection, isRunning }, ...props }) {
  const { topic, parameters } = props;
  const [expanded, setExpanded] = useState(/** @type {string[]} */ ([]));
  const words = useMemo(() => highlighter(String(selection.q ?? '')), [selection.q]);
  if (!page) return isRunning && html`<p class="placeholder">Loading…</p>`;
  /** @param {api.RecordRow} record */
  const isExpanded = (record) => expanded.includes(recordId(record));
  /** @param {api.RecordRow} record */
  const toggle = (record) =>
    setExpanded(
      isExpanded(record) ? expanded.filter((id) => id !== recordId(record)) : [...expanded, recordId(record)],
    );
  /** @type {Column<api.RecordRow>[]} */
  const columns = [
    {
      title: 'Offset',
      kind: 'tight',
      cell: (record) => {
        const { partition, offset } = record;
        return html`<button
            class="expander"
            aria-label="Details"
            aria-expanded=${isExpanded(record)}
            onClick=${() => toggle(record)}
          />
          <a class="name" href=${link('record', { name: topic, partition, offset, ...formatsOf(parameters) })}
            >${number(offset)}</a
          >`;
      },
    },
    { title: 'Partition', kind: 'tight partition', cell: (record) => record.partition },
    { title: 'Timestamp', kind: 'tight muted', cell: (record) => time(record.timestamp_ms) },
    { title: 'Key', kind: 'key', cell: (record) => preview(record.key, words) },
    { title: 'Value', kind: 'value', cell: (record) => valueCell(record, words) },
  ];
  /** @param {api.RecordRow} record */
  const detail = (record) =>
    isExpanded(record) &&
    html`<${RecordDetail}
      key=${record.withheld}
      ...${props}
      partition=${record.partition}
      offset=${record.offset}
      words=${words}
    />`;
  const isReversed = (selection.direction === 'older') === !!parameters.from;
  const records = isReversed ? page.records.toReversed() : page.records;
  const empty = emptyText(page, selection);
  return table(records, columns, { label: 'Records', empty, key: recordId, detail, onClick: toggle });
}

/** @type {(record: api.RecordRow, words?: RegExp) => unknown} */
const valueCell = (record, words) =>
  html`<div class="value">
    <div>${record.value ? preview(record.value, words) : html`<span class="state idle">tombstone</span>`}</div>
    ${record.header_count > 0 && html`<small class="tag">${count(record.header_count, 'header')}</small>`}
    ${transactionMark(record)}
  </div>`;

/** @type {(page: api.Page, selection: Scan['selection']) => unknown} */
function emptyText({ remaining, preceding, scanned }, { q, partition }) {
  if (remaining) return 'Nothing found yet.';
  if (q)
    return html`No ${preceding ? 'further' : ''} matching records. A record must contain every word, and numbers match
      in full: use <code>18*</code> to find 1884. Write a field as <code>items.sku:A7</code>, without array indexes.`;
  if (preceding) return 'No records from here on.';
  const none = partition ? `No records in partition ${partition}.` : 'No records.';
  return scanned ? `${none} The offsets hold only transaction markers, or records that compaction has removed.` : none;
}

/** @type {(scan: Scan, isNewestFirst: boolean) => unknown} */
function pager({ page, selection }, isNewestFirst) {
  if (!page || !(page.remaining || page.preceding)) return null;
  const buttons = (isNewestFirst ? ['Newer', 'Older'] : ['Older', 'Newer']).map((label) => {
    const direction = label.toLowerCase();
    const [cursor, offsets] =
      direction === selection.direction ? [page.next, page.remaining] : [page.start, page.preceding];
    const turnPage = () => {
      restart({ cursor, direction });
      document.querySelector('.browser')?.scrollIntoView();
    };
    return html`<button disabled=${!offsets} onClick=${turnPage}>${label}</button>`;
  });
  return html`<footer>
    <span>${count(page.records.length, 'record')}, ${isNewestFirst ? 'newest' : 'oldest'} first</span>${buttons}
  </footer>`;
}

// Polls the JSON API, one request at a time. Polling stops while the tab is hidden or the user has paused it.

import { useLayoutEffect, useState } from 'preact/hooks';
import { html } from './html.js';
import { time } from './format.js';
import { query } from './route.js';
/** @import { Responses } from './api' */
/** @import { Parameters } from './route.js' */

const INTERVAL_MS = 1000;
const POLL_TIMEOUT_MS = 10000;
/** The timeout of a request that is not repeated. A read of records may wait a minute for other users' searches. */
const TIMEOUT_MS = 70000;

/** Polling state, shared with the status button in the header. */
export const polling = { isPaused: false, onResult: /** @type {(isFresh: boolean) => void} */ (() => {}) };

/** The requests of the current view whose last attempt failed. @type {Set<symbol>} */
const failing = new Set();

/** @type {(request: symbol, hasFailed: boolean) => void} */
function report(request, hasFailed) {
  if (hasFailed) failing.add(request);
  else failing.delete(request);
  polling.onResult(!failing.size);
}

/** A failure that is not caused by the request, so that the same request can succeed later. */
export class Outage extends Error {}

/** @type {(path: string, options?: RequestInit) => Promise<any>} */
export async function fetchJson(path, options) {
  // Do not resolve against the document URL: fetch rejects URLs that contain credentials.
  const url = new URL(path, location.origin + location.pathname);
  const signal = AbortSignal.any([AbortSignal.timeout(TIMEOUT_MS), ...(options?.signal ? [options.signal] : [])]);
  const fail = () => {
    throw new Outage('the server is not responding');
  };
  const response = await fetch(url, { ...options, signal }).catch(fail);
  if (response.ok) return response.json().catch(fail);
  const message = (await response.json().catch(() => ({}))).error ?? `the server returned HTTP ${response.status}`;
  throw response.status >= 500 ? new Outage(message) : new Error(message);
}

/**
 * Calls `refresh` now, and then after each interval until it returns true. Returns a function that stops polling.
 * @type {(refresh: () => Promise<boolean | void>) => () => void}
 */
export function poll(refresh) {
  let isActive = true;
  let timer = 0;
  const schedule = () => {
    timer = window.setTimeout(() => (document.hidden || polling.isPaused ? schedule() : run()), INTERVAL_MS);
  };
  const run = async () => {
    if (!(await refresh()) && isActive) schedule();
  };
  run();
  return () => {
    isActive = false;
    clearTimeout(timer);
  };
}

/**
 * Returns the latest response, and a notice to display while loading or after a failed request.
 * @template {keyof Responses} View
 * @param {View} view
 * @param {Parameters} parameters
 * @param {{ isOnce?: boolean }} options With `isOnce`, the request is repeated only during an outage.
 */
export function useLive(view, parameters = {}, { isOnce = false } = {}) {
  const path = `api/${view}${query(parameters)}`;
  const [{ data, at, error }, setState] = useState(
    /** @type {{ data?: Responses[View], at?: number, error?: string }} */ ({}),
  );
  useLayoutEffect(() => {
    let isActive = true;
    const request = Symbol();
    const stop = poll(async () => {
      let isOutage = false;
      const result = await fetchJson(path, isOnce ? {} : { signal: AbortSignal.timeout(POLL_TIMEOUT_MS) }).then(
        (data) => ({ data, at: Date.now(), error: undefined }),
        (error) => {
          isOutage = error instanceof Outage;
          return { error: String(error.message) };
        },
      );
      if (!isActive) return true;
      setState((previous) => ({ ...previous, ...result }));
      report(request, isOnce ? isOutage : !!result.error);
      return isOnce && !isOutage;
    });
    return () => {
      isActive = false;
      stop();
      report(request, false);
    };
  }, [path]);
  const lastUpdate = at && ` Last updated at ${time(at).slice(11, 19)}.`;
  const notice = error
    ? html`<p class="notice bad" role="alert">${error}.${lastUpdate}</p>`
    : !data && html`<p class="placeholder">Loading…</p>`;
  return { data, notice };
}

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

/** @type {(path: string, options?: RequestInit) => Promise<any>} */
export async function fetchJson(path, options) {
  // Do not resolve against the document URL: fetch rejects URLs that contain credentials.
  const url = new URL(path, location.origin + location.pathname);
  const signal = AbortSignal.any([AbortSignal.timeout(TIMEOUT_MS), ...(options?.signal ? [options.signal] : [])]);
  const response = await fetch(url, { ...options, signal }).catch(() => {
    throw new Error('the server is not responding');
  });
  if (response.ok) return response.json();
  throw new Error((await response.json().catch(() => ({}))).error ?? `the server returned HTTP ${response.status}`);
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
 * @param {{ isOnce?: boolean, isRetried?: boolean }} options `isRetried` repeats a single request until it succeeds.
 */
export function useLive(view, parameters = {}, { isOnce = false, isRetried = false } = {}) {
  const path = `api/${view}${query(parameters)}`;
  const [{ data, at, error }, setState] = useState(
    /** @type {{ data?: Responses[View], at?: number, error?: string }} */ ({}),
  );
  useLayoutEffect(() => {
    let isActive = true;
    const stop = poll(async () => {
      const result = await fetchJson(path, isOnce ? {} : { signal: AbortSignal.timeout(POLL_TIMEOUT_MS) }).then(
        (data) => ({ data, at: Date.now(), error: undefined }),
        (error) => ({ error: String(error.message) }),
      );
      if (!isActive) return true;
      setState((previous) => ({ ...previous, ...result }));
      if (!isOnce) polling.onResult(!result.error);
      return isOnce && !(isRetried && result.error);
    });
    return () => {
      isActive = false;
      stop();
    };
  }, [path]);
  const lastUpdate = at && ` Last updated at ${time(at).slice(11, 19)}.`;
  const notice = error
    ? html`<p class="notice bad" role="alert">${error}.${lastUpdate}</p>`
    : !data && html`<p class="placeholder">Loading…</p>`;
  return { data, notice };
}

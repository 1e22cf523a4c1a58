// Asks the server: one request at a time, and none while the page is hidden or paused.

import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { html } from './html.js';
import { time } from './format.js';
import { query } from './route.js';
/** @import { Answers } from './api' */
/** @import { Parameters } from './route.js' */

const INTERVAL_MS = 1000;
const TIMEOUT_MS = 10000;

/** What the header shows and sets. */
export const pulse = { isPaused: false, onAnswer: /** @type {(isFresh: boolean) => void} */ (() => {}) };

/** @type {(path: string) => Promise<any>} */
async function ask(path) {
  // Not relative to the document: its address may have a password in it, which fetch refuses.
  const url = new URL(path, location.origin + location.pathname);
  const answer = await fetch(url, { signal: AbortSignal.timeout(TIMEOUT_MS) }).catch(() => {
    throw new Error('the server does not answer');
  });
  if (answer.ok) return answer.json();
  throw new Error((await answer.json().catch(() => ({}))).error ?? `the server answers ${answer.status}`);
}

/** The list of groups comes with the document, for the first view if that is the list. @type {(path: string) => any} */
function takeFirst(path) {
  const json = document.body.dataset.groups;
  delete document.body.dataset.groups;
  return json && path === 'api/groups?sort=state' ? { data: JSON.parse(json), at: Date.now() } : {};
}

/**
 * The newest answer, and a notice while there is none or it is out of date.
 * @template {keyof Answers} View
 * @param {View} view
 * @param {Parameters} parameters
 * @param {{ isOnce?: boolean }} options
 */
export function useLive(view, parameters = {}, { isOnce = false } = {}) {
  const path = `api/${view}${query(parameters)}`;
  const [{ data, at, error }, set] = useState(
    () => /** @type {{ data?: Answers[View], at?: number, error?: string }} */ (takeFirst(path)),
  );
  const isAnswered = useRef(Boolean(data));
  useLayoutEffect(() => {
    let isWanted = true;
    let timer = 0;
    const later = () => {
      timer = window.setTimeout(() => (document.hidden || pulse.isPaused ? later() : refresh()), INTERVAL_MS);
    };
    const refresh = async () => {
      const news = await ask(path).then(
        (data) => ({ data, at: Date.now(), error: undefined }),
        (error) => ({ error: String(error.message) }),
      );
      if (!isWanted) return;
      set((before) => ({ ...before, ...news }));
      if (isOnce) return;
      pulse.onAnswer(!news.error);
      later();
    };
    if (isAnswered.current) later();
    else refresh();
    isAnswered.current = false;
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [path]);
  const age = at && ` What you see is from ${time(at).slice(11, 19)}.`;
  const notice = error
    ? html`<p class="notice bad" role="alert">${error}.${age}</p>`
    : !data && html`<p class="nothing">Loading…</p>`;
  return { data, notice };
}

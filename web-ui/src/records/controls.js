// The search box and the other controls of the record browser. They keep their state in the URL.

import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { html } from '../html.js';
import { time } from '../format.js';
import { labelled, select } from '../components.js';
import { change } from '../route.js';
/** @import { ViewProps } from '../components.js' */
/** @import { Parameters } from '../route.js' */

const TYPING_PAUSE_MS = 400;
const SCOPES = { '': 'Anywhere', key: 'In keys', value: 'In values', headers: 'In headers' };
const STARTS = { '': 'Newest', oldest: 'Oldest', offset: 'Offset', time: 'Time' };
const FORMATS = {
  '': 'Detect',
  schema: 'Schema',
  text: 'Text',
  hex: 'Hex',
  int32: 'int32',
  int64: 'int64',
  float: 'float',
  double: 'double',
};
const KEY_LAYOUTS = {
  '': 'Detect',
  plain: 'No window',
  time: 'Time window',
  session: 'Session window',
  store: 'Window store changelog',
};
const VALUE_LAYOUTS = { '': 'Detect', plain: 'No timestamp', timestamped: 'Timestamped' };

/** Changes parameters and returns to the first page. @param {Parameters} changes */
export const restart = (changes) => change({ cursor: null, direction: null, ...changes });

/**
 * An input that reports its value when the user pauses or presses Enter.
 * @param {{ value: string, onCommit: (value: string) => void }} props
 */
function DelayedInput({ value, onCommit, ...attributes }) {
  const input = useRef(/** @type {HTMLInputElement | null} */ (null));
  const timer = useRef(0);
  useLayoutEffect(() => {
    // Do not replace a half-entered offset or time with its normalized form.
    const isEditing = input.current?.type !== 'search' && document.activeElement === input.current;
    if (input.current && !isEditing) input.current.value = value;
  }, [value]);
  useEffect(() => () => clearTimeout(timer.current), []);
  /** @param {number} delay */
  const commit = (delay) => {
    clearTimeout(timer.current);
    timer.current = window.setTimeout(() => input.current && onCommit(input.current.value), delay);
  };
  return html`<input
    ref=${input}
    ...${attributes}
    onInput=${() => commit(TYPING_PAUSE_MS)}
    onKeyDown=${(/** @type {KeyboardEvent} */ event) => event.key === 'Enter' && commit(0)}
  />`;
}

/** @type {(from?: string, at?: string) => unknown} */
function startInput(from, at = '') {
  if (from === 'offset')
    return labelled(
      'Offset',
      html`<${DelayedInput}
        key="offset"
        inputmode="numeric"
        class="short"
        value=${at}
        onCommit=${(/** @type {string} */ text) => restart({ at: text.replace(/[,\s]/g, '') || null })}
      />`,
    );
  /** @param {string} text */
  const onCommit = (text) => text && restart({ at: Math.max(0, new Date(text).getTime()) });
  const value = at && time(Number(at)).slice(0, 19).replace(' ', 'T');
  return (
    from === 'time' &&
    labelled(
      'Local time',
      html`<${DelayedInput} key="time" type="datetime-local" step="1" value=${value} onCommit=${onCommit} />`,
    )
  );
}

/** @param {ViewProps & { partitionCount: number, tools: unknown }} props */
export function Controls({ parameters, partitionCount, tools }) {
  const { q = '', from, at, key, value, key_layout, value_layout } = parameters;
  const [hasFormats, setHasFormats] = useState(!!(key || value || key_layout || value_layout));
  /** @type {(label: string, name: string, choices: [string, string][], apply?: typeof change) => unknown} */
  const choice = (label, name, choices, apply = restart) =>
    labelled(
      label,
      select(choices, parameters[name] ?? '', (value) => apply({ [name]: value || null })),
    );
  /** @type {[string, string][]} */
  const partitions = Array.from({ length: partitionCount }, (_, index) => [`${index}`, `${index}`]);
  /** @param {Parameters} changes */
  const setStart = ({ from }) =>
    restart({ from, tail: null, at: from === 'time' ? Math.floor(Date.now() / 1000 - 3600) * 1000 : null });
  return html`<div class="controls">
      <${DelayedInput}
        type="search"
        class="query"
        aria-label="Search records"
        value=${q}
        placeholder="Search, such as 1884 or status:paid"
        onCommit=${(/** @type {string} */ text) => text !== q && restart({ q: text || null })}
      />
      ${select(Object.entries(SCOPES), parameters.in ?? '', (value) => restart({ in: value || null }), 'Search in')}
    </div>
    <div class="controls">
      ${choice('Partition', 'partition', [['', 'All'], ...partitions])}
      ${choice('Start at', 'from', Object.entries(STARTS), setStart)} ${startInput(from, at)}
      <div class="button-group end">
        <button aria-pressed=${hasFormats} onClick=${() => setHasFormats(!hasFormats)}>Formats</button>
        ${tools}
      </div>
    </div>
    ${
      hasFormats &&
      html`<div class="controls">
        ${choice('Key format', 'key', Object.entries(FORMATS), change)}
        ${choice('Key layout', 'key_layout', Object.entries(KEY_LAYOUTS), change)}
        ${choice('Value format', 'value', Object.entries(FORMATS), change)}
        ${choice('Value layout', 'value_layout', Object.entries(VALUE_LAYOUTS), change)}
      </div>`
    }`;
}

// UI components shared by the views.

import { Fragment } from 'preact';
import { useState } from 'preact/hooks';
import { html } from './html.js';
import { number, readableSetting, short } from './format.js';
import { change, link, route } from './route.js';
/** @import { Features, Listing } from './api' */

/** @typedef {{ parameters: Record<string, string | undefined>, features?: Features }} ViewProps */
/**
 * A table column. `kind` holds the CSS classes of its cells, such as `number`, or `wide` to hide it on narrow screens.
 * @template Row
 * @typedef {{ title: string, cell: (row: Row) => unknown, kind?: string, sort?: string }} Column
 */

const PAGE_SIZE = 50;

/** @type {(title: unknown, body: unknown, tools?: unknown) => unknown} */
export const card = (title, body, tools) =>
  html`<section class="card">
    <header>
      <h2>${title}</h2>
      ${tools}
    </header>
    ${body}
  </section>`;

/** @type {(title: string, value: unknown, note?: unknown, tone?: string) => unknown} */
export const tile = (title, value, note, tone = '') =>
  html`<div class="tile ${tone}"><span>${title}</span><strong>${value}</strong><small>${note}</small></div>`;

/** @type {(name: string, isTroubled?: boolean) => unknown} */
export function state(name, isTroubled) {
  const tone = { Stable: isTroubled ? 'warn' : 'good', Empty: 'idle', NotReady: 'bad' }[name] ?? 'warn';
  return html`<span class="state ${tone}">${name}</span>`;
}

/** @param {string} id */
export const groupLink = (id) => html`<a class="name" href=${link('group', { id })}>${id || html`<i>empty id</i>`}</a>`;

/** @type {(name: string, text?: string) => unknown} */
export const topicLink = (name, text = name) =>
  html`<a class="name" href=${link('topic', { name })} title=${name}>${text}</a>`;

/** @param {string | null} reason */
export const lowDiskNotice = (reason) =>
  reason && html`<p class="notice bad" role="alert">Records, commits and new topics are being rejected: ${reason}</p>`;

/** The change in lag per second. @param {number | null} rate */
export function trend(rate) {
  if (!rate) return rate === 0 && html`<span class="trend idle">steady</span>`;
  return html`<span class="trend ${rate > 0 ? 'warn' : 'good'}" title="Over the last minute"
    >${rate > 0 ? '↑' : '↓'} ${short(Math.abs(rate))}/s</span
  >`;
}

/** A sparkline, scaled from 0 to the largest value. @param {number[]} values */
export function spark(values) {
  if (values.length < 2) return html`<span class="spark" />`;
  const max = Math.max(...values);
  const points = values.map(
    (value, index) => `${(96 * index) / (values.length - 1)},${21 - (19 * value) / (max || 1)}`,
  );
  return html`<svg class="spark ${max ? '' : 'flat'}" viewBox="0 0 96 22" role="img">
    <title>From ${number(values[0])} to ${number(values.at(-1))}, maximum ${number(max)}</title>
    <path class="area" d="M0,22L${points.join('L')}V22" />
    <path d="M${points.join('L')}" />
  </svg>`;
}

/** A search box bound to a URL parameter. @type {(label: string, name?: string, skip?: string) => unknown} */
export function search(label, name = 'q', skip = 'skip') {
  /** @param {{ target: HTMLInputElement }} event */
  const onInput = ({ target }) => change({ [name]: target.value || null, [skip]: null });
  return html`<input
    type="search"
    aria-label=${label}
    placeholder=${label}
    value=${route().parameters[name] ?? ''}
    onInput=${onInput}
  />`;
}

/** @type {(label: string, control: unknown) => unknown} */
export const labelled = (label, control) => html`<label><span>${label}</span>${control}</label>`;

/** @type {(choices: [string, string][], value: string, onChange: (value: string) => void, label?: string) => unknown} */
export const select = (choices, value, onChange, label) =>
  html`<select
    aria-label=${label}
    onChange=${(/** @type {{ target: HTMLSelectElement }} */ { target }) => onChange(target.value)}
  >
    ${choices.map(([choice, text]) => html`<option value=${choice} selected=${choice === value}>${text}</option>`)}
  </select>`;

/**
 * `detail` returns what to show below a row. `onClick` handles clicks on a row, except on its links and buttons.
 * @template Row
 * @param {Row[]} rows
 * @param {Column<Row>[]} columns
 * @param {{ label: string, empty: unknown, sort?: string, key?: (row: Row) => unknown, detail?: (row: Row) => unknown, onClick?: (row: Row) => void }} options
 */
export function table(rows, columns, { label, empty, sort, key, detail, onClick }) {
  if (!rows.length) return html`<p class="placeholder">${empty}</p>`;
  const headers = columns.map(({ title, kind, sort: by }) => {
    const order = by && by === sort ? (by === 'name' ? 'ascending' : 'descending') : null;
    const button = by && html`<button onClick=${() => change({ sort: by, skip: null })}>${title}</button>`;
    return html`<th class=${kind} aria-sort=${order}>${button ?? title}</th>`;
  });
  /** @param {Row} row */
  const cells = (row) => columns.map(({ kind, cell }) => html`<td class=${kind}>${cell(row)}</td>`);
  /** @param {Row} row */
  const tableRows = (row) => {
    /** @param {{ target: Element }} event */
    const click = ({ target }) => !target.closest('a, button') && getSelection()?.type !== 'Range' && onClick?.(row);
    const below = detail?.(row);
    return html`<${Fragment} key=${key?.(row)}>
      <tr onClick=${onClick && click}>
        ${cells(row)}
      </tr>
      ${
        below &&
        html`<tr class="detail">
          <td colspan=${columns.length}>${below}</td>
        </tr>`
      }
    <//>`;
  };
  return html`<div class="scroll" tabindex="0">
    <table aria-label=${label}>
      <thead>
        <tr>
          ${headers}
        </tr>
      </thead>
      <tbody>
        ${rows.map(tableRows)}
      </tbody>
    </table>
  </div>`;
}

/** Pagination controls bound to a URL parameter. @type {(listing: Listing<unknown>, name?: string) => unknown} */
export function pager({ total, skip, rows }, name = 'skip') {
  const end = skip + rows.length;
  return (
    rows.length < total &&
    html`<footer>
      <span>${number(skip + 1)}–${number(end)} of ${number(total)}</span>
      <button disabled=${!skip} onClick=${() => change({ [name]: Math.max(0, skip - PAGE_SIZE) || null })}>
        Previous
      </button>
      <button disabled=${end >= total} onClick=${() => change({ [name]: end })}>Next</button>
    </footer>`
  );
}

/** Returns the page of `rows` selected by the URL parameter `name`. @type {<Row>(rows: Row[], name: string) => Listing<Row>} */
export function paged(rows, name) {
  const requested = Number(route().parameters[name]);
  const skip = requested > 0 && requested < rows.length ? requested : 0;
  return { total: rows.length, skip, rows: rows.slice(skip, skip + PAGE_SIZE) };
}

/** Browsers provide the clipboard only on HTTPS and loopback addresses. @param {{ label: string, text: () => string }} props */
export function CopyButton({ label, text }) {
  const [result, setResult] = useState('');
  const copy = () =>
    navigator.clipboard.writeText(text()).then(
      () => setResult('Copied'),
      () => setResult('Not copied'),
    );
  return isSecureContext && html`<button onClick=${copy} onBlur=${() => setResult('')}>${result || label}</button>`;
}

/** A command that the user can copy. It wraps between words, not at hyphens. @param {string} text */
export const commandLine = (text) =>
  html`<div class="command">
    <code>${text.split(/(\s+)/).map((part, index) => (index % 2 ? part : html`<span>${part}</span>`))}</code
    ><${CopyButton} label="Copy" text=${() => text} />
  </div>`;

/** An identifier that wraps between its words. @param {string} name */
export const wrappable = (name) => name.split(/(?<=[._:=,])|(?<=[a-z])(?=[A-Z])/).map((part) => html`${part}<wbr />`);

/** A setting's value. A duration or a size is followed by the exact value. @type {(name: string, value: string | null) => unknown} */
export function settingValue(name, value) {
  if (!value) return html`<i class="muted">${value == null ? 'not set' : 'empty'}</i>`;
  const readable = readableSetting(name, value);
  return readable ? html`${readable} <small>(${value})</small>` : value;
}

/** A sum of lags, which cannot include offsets beyond the log end. @param {{ lag: number | null, beyond_end: number }} row */
export const totalLag = ({ lag, beyond_end }) =>
  beyond_end ? html`${lag ? number(lag) : '–'}<small class="line beyond">offset beyond log end</small>` : number(lag);

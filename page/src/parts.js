// What the views are put together from.

import { html } from './html.js';
import { number, short } from './format.js';
import { change, link, route } from './route.js';
/** @import { Listing } from './api' */

/** @typedef {{ parameters: Record<string, string | undefined> }} ViewProps */
/**
 * `kind` are classes of its cells: `number`, or `wide` for what a narrow window leaves out.
 * @template Row
 * @typedef {{ title: string, cell: (row: Row) => unknown, kind?: string, sort?: string }} Column
 */

const ROWS = 50;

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

/** @param {string} name */
export function state(name) {
  const tone = { Stable: 'good', Empty: 'idle', NotReady: 'bad' }[name] ?? 'warn';
  return html`<span class="state ${tone}">${name}</span>`;
}

/** @param {string} id */
export const groupLink = (id) => html`<a class="name" href=${link('group', { id })}>${id || html`<i>no name</i>`}</a>`;

/** @type {(name: string, text?: string) => unknown} */
export const topicLink = (name, text = name) =>
  html`<a class="name" href=${link('topic', { name })} title=${name}>${text}</a>`;

/** @param {string | null} why */
export const shortage = (why) =>
  why && html`<p class="notice bad" role="alert">Records, commits and new topics are refused: ${why}</p>`;

/** How a lag changes in a second. @param {number | null} rate */
export function trend(rate) {
  if (!rate) return rate === 0 && html`<span class="trend idle">steady</span>`;
  return html`<span class="trend ${rate > 0 ? 'warn' : 'good'}" title="Over the last minute"
    >${rate > 0 ? '↑' : '↓'} ${short(Math.abs(rate))}/s</span
  >`;
}

/** A plot of the size of a word, from 0 to its largest value. @param {number[]} values */
export function spark(values) {
  if (values.length < 2) return html`<span class="spark" />`;
  const most = Math.max(...values);
  const points = values.map(
    (value, index) => `${(96 * index) / (values.length - 1)},${21 - (19 * value) / (most || 1)}`,
  );
  return html`<svg class="spark ${most ? '' : 'flat'}" viewBox="0 0 96 22" role="img">
    <title>From ${number(values[0])} to ${number(values.at(-1))}, at most ${number(most)}</title>
    <path class="area" d="M0,22L${points.join('L')}V22" />
    <path d="M${points.join('L')}" />
  </svg>`;
}

/** A field for a parameter of the address. @type {(label: string, name?: string, skip?: string) => unknown} */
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

/**
 * @template Row
 * @param {Row[]} rows
 * @param {Column<Row>[]} columns
 * @param {{ label: string, empty: unknown, sort?: string, key?: (row: Row) => unknown }} options
 */
export function table(rows, columns, { label, empty, sort, key }) {
  if (!rows.length) return html`<p class="nothing">${empty}</p>`;
  const heads = columns.map(({ title, kind, sort: by }) => {
    const order = by && by === sort ? (by === 'name' ? 'ascending' : 'descending') : null;
    const button = by && html`<button onClick=${() => change({ sort: by, skip: null })}>${title}</button>`;
    return html`<th class=${kind} aria-sort=${order}>${button ?? title}</th>`;
  });
  /** @param {Row} row */
  const cells = (row) => columns.map(({ kind, cell }) => html`<td class=${kind}>${cell(row)}</td>`);
  return html`<div class="scroll" tabindex="0">
    <table aria-label=${label}>
      <thead>
        <tr>
          ${heads}
        </tr>
      </thead>
      <tbody>
        ${rows.map(
          (row) =>
            html`<tr key=${key?.(row)}>
              ${cells(row)}
            </tr>`,
        )}
      </tbody>
    </table>
  </div>`;
}

/** Leafs through a list by a parameter of the address. @type {(listing: Listing<unknown>, name?: string) => unknown} */
export function pager({ total, skip, rows }, name = 'skip') {
  const end = skip + rows.length;
  return (
    rows.length < total &&
    html`<footer>
      <span>${number(skip + 1)}–${number(end)} of ${number(total)}</span>
      <button disabled=${!skip} onClick=${() => change({ [name]: Math.max(0, skip - ROWS) || null })}>Previous</button>
      <button disabled=${end >= total} onClick=${() => change({ [name]: end })}>Next</button>
    </footer>`
  );
}

/** The part of a list that a `pager` of this name has come to. @type {<Row>(rows: Row[], name: string) => Listing<Row>} */
export function paged(rows, name) {
  const wanted = Number(route().parameters[name]);
  const skip = wanted > 0 && wanted < rows.length ? wanted : 0;
  return { total: rows.length, skip, rows: rows.slice(skip, skip + ROWS) };
}

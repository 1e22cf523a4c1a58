// Renders the keys, values and headers of records.

import { html } from '../html.js';
import { bytes, time } from '../format.js';
import { indent, indentedTokens, isJson } from '../json.js';
import { link } from '../route.js';
/** @import * as api from '../api' */

const PREVIEW_CHARS = 300;
/** Longer text is shown without colours and highlights, which would take too many elements. */
const STYLED_CHARS_MAX = 100000;
/** @type {Record<string, string | undefined>} */
const FORMAT_NAMES = { avro: 'Avro', protobuf: 'Protobuf', json: 'JSON Schema' };

/** The URL parameters that choose how keys and values are shown. @param {Record<string, string | undefined>} parameters */
export const formatsOf = ({ key, value, key_layout, value_layout }) => ({ key, value, key_layout, value_layout });

/** A regex that finds the words of a search, for highlighting. @type {(search?: string) => RegExp | undefined} */
export function highlighter(search = '') {
  // Of a field's path, only the last name is highlighted.
  const words = search
    .replace(/[^\s:]*\.(?=[^\s:.]*:)/g, '')
    .split(/[\s":*]+/)
    .filter(Boolean);
  const patterns = words.map(
    (word) =>
      (/^\d/.test(word) && !search.includes(`*${word}`) ? '(?<!\\d)' : '') +
      word.replace(/[^\w\u0080-\uffff]/g, '\\$&') +
      (/\d$/.test(word) && !search.includes(`${word}*`) ? '(?!\\d)' : ''),
  );
  return words.length ? new RegExp(`(${patterns.join('|')})`, 'i') : undefined;
}

/** @type {(text: string, words?: RegExp) => unknown} */
const highlight = (text, words) =>
  words ? text.split(words).map((part, index) => (index % 2 ? html`<mark>${part}</mark>` : part)) : text;

/** Text in full. JSON is indented and coloured. @type {(text: string, words?: RegExp) => unknown} */
export function formatted(text, words) {
  if (text.length > STYLED_CHARS_MAX) return indent(text);
  if (!isJson(text)) return highlight(text, words);
  return indentedTokens(text).map((token, index, tokens) => {
    const kind =
      tokens[index + 1] === ': ' ? 'property' : token[0] === '"' ? 'string' : /^[-\w]/.test(token) && 'literal';
    return kind ? html`<span class=${kind}>${highlight(token, words)}</span>` : token;
  });
}

/** @param {api.RecordRow} record */
export function transactionMark({ withheld }) {
  if (withheld === 'aborted')
    return html`<span class="state bad" title="read_committed consumers skip this record">aborted</span>`;
  const reason = 'read_committed consumers wait for a transaction that began at or before this record';
  return withheld && html`<span class="state warn" title=${reason}>open transaction</span>`;
}

/** @param {api.Field} field */
export function windowNote({ window }) {
  if (!window) return null;
  const { layout, start_ms, end_ms, sequence } = window;
  const name = { session: 'session', store: 'window', time: 'window', timestamped: 'timestamp' }[layout];
  const end = end_ms == null ? '' : ` to ${time(end_ms)}`;
  return html`<small class="line">${name} ${time(start_ms)}${end}${sequence ? `, sequence ${sequence}` : ''}</small>`;
}

/** The field's format, with a link to its schema. @param {api.Field} field */
export const formatNote = ({ format, schema }) =>
  html`${FORMAT_NAMES[format] ?? format}${schema != null && html` <a href=${link('schema', { id: schema })}>#${schema}</a>`}`;

/** @param {api.Field} field */
export const truncationNote = (field) =>
  field.is_cut && html`<small> … (truncated, ${bytes(field.bytes)} in total)</small>`;

/** A part of a JSON text on one line. Property names are coloured, and it wraps before them. @type {(text: string, words?: RegExp) => unknown} */
const jsonExcerpt = (text, words) =>
  text
    .split(/("[^"\\]*":)/)
    .map((part, index) =>
      index % 2 ? html`<wbr /><span class="property">${highlight(part, words)}</span>` : highlight(part, words),
    );

/** The start of a field, or the part around the first search match. @type {(field: api.Field | null, words?: RegExp) => unknown} */
export function preview(field, words) {
  if (!field?.bytes) return html`<i class="muted">${field ? 'empty' : 'null'}</i>`;
  const match = words ? field.text.search(words) : 0;
  const start = match > PREVIEW_CHARS / 3 ? match - 30 : 0;
  const end = start + PREVIEW_CHARS;
  const text = `${start ? '…' : ''}${field.text.slice(start, end)}${end < field.text.length || field.is_cut ? '…' : ''}`;
  const body = /^\s*[{[]/.test(field.text) ? jsonExcerpt(text, words) : highlight(text, words);
  const tag = field.format !== 'text' && html`<small class="tag" title=${field.problem}>${formatNote(field)}</small> `;
  return html`<div class="preview">${tag}${tag && ' '}<samp>${body}</samp></div>
    ${windowNote(field)}`;
}

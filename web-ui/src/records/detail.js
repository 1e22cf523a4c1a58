// One record in full: below its row in the record browser, or as a view of its own.

import { useMemo } from 'preact/hooks';
import { html } from '../html.js';
import { bytes, number, time } from '../format.js';
import { indent } from '../json.js';
import { useLive } from '../live.js';
import { CopyButton, topicLink } from '../components.js';
import { link } from '../route.js';
import { ProduceButton } from '../actions/produce.js';
import { formatNote, formatsOf, formatted, transactionMark, truncationNote, windowNote } from './fields.js';
/** @import * as api from '../api' */
/** @import { ViewProps } from '../components.js' */

/** @typedef {{ topic: string, partition: number | string, offset: number | string } & ViewProps} RecordProps */

/** @param {ViewProps} props */
export function RecordView(props) {
  const { name = '', partition = '', offset = '' } = props.parameters;
  const context = link('topic', { name, partition, from: 'offset', at: offset, ...formatsOf(props.parameters) });
  return html`<div class="title">
      <h1>${topicLink(name)}</h1>
      <span class="muted">partition ${partition}, offset ${offset}</span>
      <a class="name end" href=${context}>Browse from this record</a>
    </div>
    <section class="card">
      <${RecordDetail}
        key=${`${partition}/${offset}`}
        ...${props}
        topic=${name}
        partition=${partition}
        offset=${offset}
      />
    </section>`;
}

/** @param {RecordProps & { words?: RegExp }} props */
export function RecordDetail({ topic, partition, offset, parameters, features, words }) {
  const formats = formatsOf(parameters);
  const { data, notice } = useLive('record', { topic, partition, offset, ...formats }, { isOnce: true });
  if (!data) return html`<div class="record">${notice}</div>`;
  const url = location.origin + location.pathname + link('record', { name: topic, partition, offset, ...formats });
  return html`<div class="record">
    ${notice}
    <header>
      <span class="muted">${time(data.timestamp_ms)} · ${data.timestamp_ms} ms</span> ${transactionMark(data)}
      <div class="button-group end">
        <${CopyButton} label="Copy link" text=${() => url} />
        ${features && html`<${ProduceButton} topic=${topic} features=${features} record=${data} />`}
      </div>
    </header>
    <${FieldDetail} name="Key" field=${data.key} words=${words} />
    <${FieldDetail} name="Value" field=${data.value} words=${words} />
    ${data.header_count > 0 && headers(data)}
  </div>`;
}

/** @param {{ name: string, field: api.Field | null, words?: RegExp }} props */
function FieldDetail({ name, field, words }) {
  const body = useMemo(() => field && formatted(field.text, words), [field, words]);
  const note = field
    ? html`${formatNote(field)} · ${bytes(field.bytes)}`
    : name === 'Key'
      ? 'null'
      : 'null (tombstone)';
  const copy =
    field?.text && html`<${CopyButton} label="Copy ${name.toLowerCase()}" text=${() => indent(field.text)} />`;
  return html`<section aria-label=${name}>
    <header><b>${name}</b> <small>${note}</small> <span class="end">${copy}</span></header>
    ${field?.problem && html`<p class="notice warn">Shown in hex: ${field.problem}.</p>`} ${field && windowNote(field)}
    ${field?.text && html`<pre tabindex="0"><samp>${body}</samp>${truncationNote(field)}</pre>`}
  </section>`;
}

/** @param {api.RecordRow} record */
function headers({ headers, header_count }) {
  /** @param {api.Field | null} field */
  const text = (field) =>
    field?.bytes
      ? html`${field.format !== 'text' && html`<small class="tag">${field.format}</small>`}
          <samp>${field.text}</samp>${truncationNote(field)}`
      : html`<i class="muted">${field ? 'empty' : 'null'}</i>`;
  const omitted = header_count - headers.length;
  return html`<section aria-label="Headers">
    <header><b>Headers</b> ${omitted > 0 && html`<small>${number(omitted)} more are not shown</small>`}</header>
    <dl>
      ${headers.map(
        ([name, value]) =>
          html`<div>
            <dt>${text(name)}</dt>
            <dd>${text(value)}</dd>
          </div>`,
      )}
    </dl>
  </section>`;
}

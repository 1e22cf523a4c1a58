// The dialog that produces a new record, or resends an existing one with or without changes.

import { useId, useState } from 'preact/hooks';
import { html } from '../html.js';
import { number } from '../format.js';
import { indent } from '../json.js';
import { fetchJson, useLive } from '../live.js';
import { labelled, select } from '../components.js';
import { link, query } from '../route.js';
import { ActionButton, Dialog, bind, post, wholeNumber } from './dialog.js';
/** @import * as api from '../api' */

/**
 * A key or value being edited. `original` is sent until the user changes it, so a resent field keeps its exact bytes.
 * `followsTopic` is set until the user chooses a format or a subject. `isNullIfEmpty` makes the field null when its
 * text is deleted, and is also set only until then.
 * @typedef {{ format: string, text: string, subject?: string, message?: string, id?: number, isProtobuf?: boolean, original?: string, followsTopic?: boolean, isNullIfEmpty?: boolean }} Draft
 */
/** @typedef {{ topic: string, features: api.Features, record?: api.RecordRow, onDone?: () => void }} ProduceProps */

const FORMATS = {
  text: 'Text',
  null: 'Null',
  hex: 'Hex',
  int32: 'int32',
  int64: 'int64',
  float: 'float',
  double: 'double',
};

/** @type {(field: api.Field | null) => Draft} */
function draftOf(field) {
  if (!field) return { format: 'null', text: '', followsTopic: true };
  const { format, text, schema, base64: original = '' } = field;
  if (field.window || field.is_hex || field.is_cut) {
    const hex = Array.from(atob(original), (byte) => byte.charCodeAt(0).toString(16).padStart(2, '0'));
    return { format: 'hex', text: hex.join(''), original };
  }
  return schema == null
    ? { format, text, original }
    : { format: 'id', id: schema, isProtobuf: format === 'protobuf', text: indent(text), original };
}

/**
 * An empty key would send all such records to one partition, and compaction would keep only one of them.
 * @type {(field: api.Field | null) => Draft}
 */
function keyDraftOf(field) {
  const draft = draftOf(field);
  return { ...draft, isNullIfEmpty: draft.format === 'text' };
}

/**
 * Applies the default format: the topic's subject if it has one, or else text.
 * @type {(draft: Draft, subject?: string | null) => Draft}
 */
function withDefaultFormat(draft, subject) {
  if (!draft.followsTopic || draft.format === 'null') return draft;
  return { ...draft, format: subject ? 'subject' : 'text', subject: subject ?? undefined };
}

/** @param {Draft} draft */
function toInput({ format, text, subject, message, id, original }) {
  if (original != null) return { base64: original };
  if (format !== 'subject' && format !== 'id') return format === 'null' ? null : { [format]: text };
  return { schema: { ...(format === 'id' ? { id } : { subject }), message: message || null, json: text } };
}

/** @param {api.RecordRow} record */
function resendProblem({ key, value, headers, header_count }) {
  const isTruncated = [key, value, ...headers.flat()].some((field) => field && field.base64 == null);
  if (isTruncated || headers.length < header_count) return 'This record is too large to resend';
  return headers.some(([name]) => name.is_hex) && 'A header name of this record is not text';
}

/** @param {ProduceProps} props */
export const ProduceButton = (props) =>
  html`<${ActionButton}
    features=${props.features}
    label=${props.record ? 'Resend' : 'Produce'}
    disabledReason=${props.record && resendProblem(props.record)}
    form=${(/** @type {() => void} */ onClose) => html`<${ProduceForm} ...${props} onClose=${onClose} />`}
  />`;

/** @param {ProduceProps & { onClose: () => void }} props */
function ProduceForm({ record, features, onDone, onClose, ...props }) {
  const [topic, setTopic] = useState(props.topic);
  const [partition, setPartition] = useState(record ? String(record.partition) : '');
  const [key, setKey] = useState(() => keyDraftOf(record?.key ?? null));
  const [value, setValue] = useState(() =>
    record ? draftOf(record.value) : { format: 'text', text: '', followsTopic: true },
  );
  const subjects = useLive('topic-subjects', { topic }, { isOnce: true }).data;
  const [headers, setHeaders] = useState(
    () => record?.headers.map(([name, value]) => ({ name: name.text, value: draftOf(value) })) ?? [],
  );
  const onSubmit = async () => {
    // The subjects that are shown may still be those of the topic that was entered before.
    const current = await fetchJson(`api/topic-subjects${query({ topic })}`);
    const position = await post('produce', {
      topic,
      partition: wholeNumber('Partition', partition),
      key: toInput(withDefaultFormat(key, current.key)),
      value: toInput(withDefaultFormat(value, current.value)),
      headers: headers.map(({ name, value }) => [name, toInput(value)]),
    });
    onDone?.();
    return html`Produced to partition ${position.partition} at
      <a href=${link('record', { name: topic, ...position })} onClick=${onClose}>offset ${number(position.offset)}</a
      >.`;
  };
  const headerRows = headers.map(({ name, value }, index) => {
    /** @param {Draft} value */
    const setValue = (value) => setHeaders(headers.with(index, { name, value }));
    return html`<div class="controls">
      ${labelled('Header name', html`<input required ...${bind(name, (name) => setHeaders(headers.with(index, { name, value })))} />`)}
      ${labelled('Header value', html`<input ...${bindText(value, setValue)} />`)}
      ${labelled(
        'Header format',
        select(Object.entries(FORMATS), value.format, (format) =>
          setValue(edit(value, { format, isNullIfEmpty: false })),
        ),
      )}
      <button type="button" onClick=${() => setHeaders(headers.toSpliced(index, 1))}>Remove</button>
    </div>`;
  });
  const addHeader = () => setHeaders([...headers, { name: '', value: { format: 'text', text: '' } }]);
  const shared = { topic, features };
  return html`<${Dialog}
    title=${record ? 'Resend a record' : 'Produce a record'}
    action="Send"
    onSubmit=${onSubmit}
    onClose=${onClose}
  >
    <div class="controls">
      ${labelled('Topic', html`<input required ...${bind(topic, setTopic)} />`)}
      ${labelled('Partition', html`<input class="short" inputmode="numeric" placeholder="By key" ...${bind(partition, setPartition)} />`)}
    </div>
    <${DraftEditor} ...${shared} name="Key" rows="2" topicSubject=${subjects?.key} draft=${key} set=${setKey} />
    <${DraftEditor} ...${shared} name="Value" rows="9" topicSubject=${subjects?.value} draft=${value} set=${setValue} />
    ${headerRows}
    <div><button type="button" onClick=${addHeader}>Add header</button></div>
  <//>`;
}

/** @type {(draft: Draft, changes: Partial<Draft>) => Draft} */
const edit = (draft, changes) => ({ ...draft, ...changes, original: undefined });

/**
 * Typing into a null field turns it into text, and deleting that text turns it back.
 * @type {(draft: Draft, set: (draft: Draft) => void) => object}
 */
const bindText = (draft, set) =>
  bind(draft.format === 'null' ? '' : draft.text, (text) => {
    if (draft.format === 'null') set(edit(draft, { text, format: 'text', isNullIfEmpty: true }));
    else set(edit(draft, { text, format: !text && draft.isNullIfEmpty ? 'null' : draft.format }));
  });

/** @typedef {{ name: string, draft: Draft, set: (draft: Draft) => void }} DraftProps */

/** @param {DraftProps & { rows: string, topic: string, topicSubject?: string | null, features: api.Features }} props */
function DraftEditor({ rows, topic, topicSubject, features, name, draft: edited, set }) {
  const draft = withDefaultFormat(edited, topicSubject);
  const props = { name, draft, set };
  const { format, id, subject = `${topic}-${name.toLowerCase()}` } = draft;
  const formats = Object.entries({
    ...(id != null && { id: `Schema ${id}` }),
    ...(features.has_registry && { subject: 'Subject’s latest schema' }),
    ...FORMATS,
  });
  const placeholder = { null: 'null', text: 'Empty string', id: 'JSON', subject: 'JSON' }[format];
  const lacksSchemaId = !['id', 'subject', 'null', 'hex'].includes(format);
  return html`<div class="controls">
      ${labelled(
        `${name} format`,
        select(formats, format, (format) =>
          set(edit(draft, { format, subject, message: '', followsTopic: false, isNullIfEmpty: false })),
        ),
      )}
      ${format === 'subject' && html`<${SubjectInput} ...${props} />`}
      ${format === 'id' && draft.isProtobuf && messageInput(props)}
    </div>
    ${labelled(name, html`<textarea rows=${rows} placeholder=${placeholder} ...${bindText(draft, set)} />`)}
    ${
      topicSubject &&
      lacksSchemaId &&
      html`<p class="notice warn">Deserializers of the subject ${topicSubject} cannot read this format.</p>`
    }`;
}

/** @param {DraftProps} props */
const messageInput = ({ name, draft, set }) =>
  labelled(
    `${name} message`,
    html`<input placeholder="The first" ...${bind(draft.message ?? '', (message) => set(edit(draft, { message })))} />`,
  );

/** @param {DraftProps} props */
function SubjectInput(props) {
  const { name, draft, set } = props;
  const list = useId();
  const subjects = useLive('subjects', { q: draft.subject }, { isOnce: true }).data?.subjects.rows ?? [];
  const binding = bind(draft.subject ?? '', (subject) =>
    set(edit(draft, { subject, message: '', followsTopic: false, isNullIfEmpty: false })),
  );
  return html`${labelled(`${name} subject`, html`<input list=${list} required ...${binding} />`)}
    <datalist id=${list}>${subjects.map((row) => html`<option value=${row.name} />`)}</datalist>
    ${subjects.some((row) => row.name === draft.subject && row.type === 'PROTOBUF') && messageInput(props)}`;
}

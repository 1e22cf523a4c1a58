// The subject list, a subject with its versions, and a schema by id.

import { useMemo } from 'preact/hooks';
import { html } from '../html.js';
import { number } from '../format.js';
import { indent } from '../json.js';
import { useLive } from '../live.js';
import { card, labelled, paged, pager, search, select, table, tile, topicLink } from '../components.js';
import { change, link } from '../route.js';
import { formatted } from '../records/fields.js';
import { diff } from '../schemas/diff.js';
/** @import * as api from '../api' */
/** @import { ViewProps } from '../components.js' */

const TYPES = { AVRO: 'Avro', PROTOBUF: 'Protobuf', JSON: 'JSON Schema' };
const SIGNS = { same: '  ', removed: '- ', added: '+ ', skipped: '  ' };

/** @param {{ is_deleted: boolean }} row */
const deletedMark = ({ is_deleted }) => is_deleted && html`<span class="state idle">deleted</span>`;

/** @param {api.SubjectVersion} version */
const versionLink = ({ subject, version }) =>
  html`<a class="name" href=${link('subject', { name: subject, version })}>${subject}, version ${version}</a>`;

/** @param {ViewProps} props */
export function Subjects({ parameters: { q, skip } }) {
  const { data, notice } = useLive('subjects', { q, skip });
  if (!data) return notice;
  const empty = q
    ? 'No matching subjects.'
    : 'No subjects yet. A serializer registers its schema when it first sends a record.';
  const rows = table(
    data.subjects.rows,
    [
      {
        title: 'Subject',
        cell: (row) =>
          html`<a class="name" href=${link('subject', { name: row.name })}>${row.name}</a> ${deletedMark(row)}`,
      },
      { title: 'Type', cell: (row) => TYPES[row.type] },
      { title: 'Compatibility', kind: 'wide', cell: (row) => row.compatibility },
      { title: 'Latest version', kind: 'number', cell: (row) => row.version },
      { title: 'Schema ID', kind: 'number wide', cell: (row) => row.id },
    ],
    { label: 'Subjects', empty, key: (row) => row.name },
  );
  return html`<div class="title"><h1>Subjects</h1></div>
    ${notice}
    ${card(`${number(data.subjects.total)} ${q ? 'found' : 'total'}`, [rows, pager(data.subjects)], search('Search subjects'))}`;
}

/** @param {ViewProps} props */
export function Subject({ parameters: { name = '', version, compare } }) {
  const { data, notice } = useLive('subject', { name });
  const title = html`<div class="title">
    <h1>${name}</h1>
    <span class="muted">subject</span> ${data && deletedMark(data.summary)}
  </div>`;
  if (!data) return [title, notice];
  const { summary, versions } = data;
  const wanted = version ?? String(summary.version);
  const [shown, other] = [wanted, compare].map((number) => versions.find((row) => String(row.version) === number));
  /** @type {[string, string][]} */
  const others = versions.filter((row) => row !== shown).map((row) => [String(row.version), `Version ${row.version}`]);
  const tools =
    others.length > 0 &&
    labelled(
      'Compare with',
      select([['', 'Nothing'], ...others], compare ?? '', (compare) => change({ compare: compare || null })),
    );
  const side = versionList(name, versions, shown);
  return html`${title} ${notice}
    <div class="tiles">
      ${tile('Type', TYPES[summary.type], data.topic && html`topic ${topicLink(data.topic)}`, 'text')}
      ${tile('Latest version', summary.version, `schema ID ${summary.id}`, 'text')}
      ${tile('Compatibility', summary.compatibility, data.has_own_compatibility ? 'set for this subject' : 'the global level', 'text')}
      ${tile('Mode', data.mode, null, 'text')}
    </div>
    ${
      shown
        ? html`<${SchemaColumns}
            key=${shown.id}
            id=${shown.id}
            title=${other ? `Changes from version ${other.version} to ${shown.version}` : `Version ${shown.version}`}
            tools=${tools}
            side=${side}
            otherId=${other?.id}
          />`
        : [html`<p class="notice bad" role="alert">This subject has no version ${wanted}.</p>`, side]
    }`;
}

/** @type {(name: string, versions: api.Subject['versions'], shown: unknown) => unknown} */
function versionList(name, versions, shown) {
  const listing = paged(versions, 'versions');
  /** @param {api.Subject['versions'][number]} row */
  const changes = (row) => {
    const previous = versions[versions.indexOf(row) + 1];
    return (
      previous &&
      html`<a
        class="name"
        href=${link('subject', { name, version: row.version, compare: previous.version, versions: listing.skip || null })}
        >Changes</a
      >`
    );
  };
  const rows = table(
    listing.rows,
    [
      {
        title: 'Version',
        cell: (row) =>
          html`<a
              class="name"
              aria-current=${row === shown}
              href=${link('subject', { name, version: row.version, versions: listing.skip || null })}
              >Version ${row.version}</a
            >
            ${deletedMark(row)}`,
      },
      { title: 'Schema ID', kind: 'number', cell: (row) => row.id },
      { title: 'Difference', kind: 'number', cell: changes },
    ],
    { label: 'Versions', empty: 'No versions.' },
  );
  return card('Versions', [rows, pager(listing, 'versions')]);
}

/** @param {ViewProps} props */
export const Schema = ({ parameters: { id = '' } }) =>
  html`<div class="title"><h1>Schema ${id}</h1></div>
    <${SchemaColumns} id=${id} />`;

/**
 * A schema's text, or its differences from the schema `otherId`, next to the subjects that are related to it.
 * @param {{ id: number | string, title?: string, tools?: unknown, side?: unknown, otherId?: number }} props
 */
function SchemaColumns({ id, title, tools, side, otherId }) {
  const { data, notice } = useLive('schema', { id }, { isOnce: true });
  const text = useMemo(() => data && formatted(data.text), [data]);
  if (!data) return notice;
  const body =
    otherId == null
      ? html`<pre tabindex="0"><samp>${text}</samp></pre>`
      : html`<${Difference} key=${otherId} schema=${data} otherId=${otherId} />`;
  /** @type {(title: string, items: unknown[]) => unknown} */
  const list = (title, items) =>
    items.length > 0 &&
    card(
      title,
      html`<ul class="instances">
        ${items.map((item) => html`<li>${item}</li>`)}
      </ul>`,
    );
  return html`<div class="columns">
    <div>
      ${card(title ?? TYPES[data.type], [body, html`<footer><span>ID ${data.id} · GUID ${data.guid}</span></footer>`], tools)}
    </div>
    <div>
      ${side}
      ${list(
        'References',
        data.references.map(
          (reference) => html`${versionLink(reference)}<small class="line">${reference.name}</small>`,
        ),
      )}
      ${list('Referenced by', data.referenced_by.map(versionLink))}
      ${(!side || data.used_by.length > 1) && list('Registered as', data.used_by.map(versionLink))}
    </div>
  </div>`;
}

/** A schema's text with its references, because a version may differ only in those. @param {api.Schema} schema */
const comparable = ({ text, references }) =>
  [
    indent(text).trimEnd(),
    ...references.map(({ name, subject, version }) => `reference ${name}: ${subject}, version ${version}`),
  ].join('\n');

/** @param {{ schema: api.Schema, otherId: number }} props */
function Difference({ schema, otherId }) {
  const { data, notice } = useLive('schema', { id: otherId }, { isOnce: true });
  const lines = useMemo(
    () =>
      data &&
      diff(comparable(data), comparable(schema)).map(
        ({ kind, text }) => html`<samp class=${kind}>${SIGNS[kind]}${text}</samp>`,
      ),
    [data, schema],
  );
  if (!lines) return notice;
  return lines.length
    ? html`<pre class="diff" tabindex="0">${lines}</pre>`
    : html`<p class="placeholder">No differences.</p>`;
}

// The topic list and the detail view of a topic.

import { useRef } from 'preact/hooks';
import { html } from '../html.js';
import { ago, bytes, number, short } from '../format.js';
import { useLive } from '../live.js';
import {
  card,
  groupLink,
  pager,
  search,
  settingValue,
  spark,
  state,
  table,
  tile,
  topicLink,
  totalLag,
  wrappable,
} from '../components.js';
import { bootstrapAddress, getStarted } from '../connect.js';
import { Plot } from '../plots.js';
import { change, link } from '../route.js';
import { CreateTopicButton } from '../actions/topic.js';
import { RecordBrowser } from '../records/browser.js';
/** @import * as api from '../api' */
/** @import { ViewProps } from '../components.js' */

/** Configs that are shown even if the topic does not override them. */
const MAIN_CONFIGS = ['cleanup.policy', 'retention.ms', 'retention.bytes'];

/** @param {ViewProps} props */
export function Topics({ parameters: { q, skip, sort = 'name' }, features }) {
  const { data, notice } = useLive('topics', { q, skip, sort });
  // The first command creates a topic, and the other commands must stay visible.
  const wasEmpty = useRef(/** @type {boolean | undefined} */ (undefined));
  if (!data) return notice;
  wasEmpty.current ??= !q && !data.topics.total;
  const empty = q ? 'No matching topics.' : 'No topics yet.';
  const rows = table(
    data.topics.rows,
    [
      { title: 'Topic', sort: 'name', cell: (row) => topicLink(row.name) },
      { title: 'Partitions', kind: 'number wide', cell: (row) => number(row.partitions) },
      { title: 'Groups', kind: 'number wide', cell: (row) => number(row.groups) },
      { title: 'Offsets', kind: 'number wide', cell: (row) => number(row.offsets) },
      { title: 'Size', sort: 'size', kind: 'number', cell: (row) => bytes(row.bytes) },
      {
        title: 'Records/s',
        sort: 'rate',
        kind: 'number',
        cell: ({ trail }) => (trail.length ? short(trail[trail.length - 1]) : '–'),
      },
      { title: 'Trend', kind: 'wide tight', cell: (row) => spark(row.trail) },
    ],
    { label: 'Topics', empty, sort, key: (row) => row.name },
  );
  return html`<div class="title">
      <h1>Topics</h1>
      <${CreateTopicButton} features=${features} /> ${bootstrapAddress(features)}
    </div>
    ${notice} ${wasEmpty.current && getStarted(features)}
    ${card(`${number(data.topics.total)} ${q ? 'found' : 'total'}`, [rows, pager(data.topics)], search('Search topics'))}`;
}

/** @param {ViewProps} props */
export function Topic({ parameters, features }) {
  const { name = '', skip, tab, configs } = parameters;
  const { data, notice } = useLive('topic', { name, skip });
  const hasRecords = !!data && !data.no_records;
  const isBrowsing = hasRecords && tab !== 'details';
  const title = html`<div class="title">
    <h1>${name}</h1>
    <span class="muted">topic ${data?.id}</span>
  </div>`;
  if (!data) return [title, notice];
  const { summary } = data;
  const tabs = html`<nav class="tabs" aria-label="Topic">
    <a href=${link('topic', { ...parameters, tab: null })} aria-current=${isBrowsing ? 'page' : null}>Records</a>
    <a href=${link('topic', { ...parameters, tab: 'details' })} aria-current=${isBrowsing ? null : 'page'}
      >Partitions, clients and configs</a
    >
  </nav>`;
  return html`
    ${title} ${notice}
    <div class="tiles">
      ${tile('Partitions', number(summary.partitions))} ${tile('Size', bytes(summary.bytes))}
      ${tile('Offsets', number(summary.offsets), 'between log start and log end')}
      ${tile('Groups', number(summary.groups), 'with assignments or commits')}
    </div>
    ${hasRecords && tabs}
    ${
      isBrowsing
        ? html`<${RecordBrowser}
            key=${data.id}
            topic=${name}
            parameters=${parameters}
            features=${features}
            partitionCount=${summary.partitions}
            endOffsetSum=${endOffsetSum(data, parameters.partition)}
          />`
        : html`<div class="columns">
            <div>${partitions(data)} ${consumers(data)} ${producers(data)}</div>
            <div>
              <${Plot} label="Records per second" values=${summary.trail} /> ${settings(data, configs === 'all')}
            </div>
          </div>`
    }
  `;
}

/** The sum of the end offsets of one partition or of all, if it is known. @type {(topic: api.Topic, partition?: string) => number | undefined} */
const endOffsetSum = ({ end_offset_sum, partitions }, partition) =>
  partition ? partitions.rows.find((row) => row.partition === Number(partition))?.end : end_offset_sum;

/** @param {api.Topic} topic */
function partitions({ summary: { name }, partitions, no_records }) {
  /** @param {{ partition: number }} row */
  const show = ({ partition }) =>
    no_records ? '–' : html`<a class="name" href=${link('topic', { name, partition })}>Show newest</a>`;
  const rows = table(
    partitions.rows,
    [
      { title: 'Partition', cell: (row) => row.partition },
      { title: 'Start offset', kind: 'number wide', cell: (row) => number(row.start) },
      { title: 'Last stable offset', kind: 'number wide', cell: (row) => number(row.last_stable) },
      { title: 'End offset', kind: 'number', cell: (row) => number(row.end) },
      { title: 'Size', kind: 'number', cell: (row) => bytes(row.bytes) },
      { title: 'Records', kind: 'number', cell: show },
    ],
    { label: 'Partitions', empty: 'No partitions.' },
  );
  return card('Partitions', [
    rows,
    pager(partitions),
    no_records && html`<footer><span>The ${no_records}.</span></footer>`,
  ]);
}

/** @param {api.Listing<unknown>} listing */
const omittedRows = ({ total, rows }) =>
  total > rows.length && html`<footer><span>and ${number(total - rows.length)} more</span></footer>`;

/** @param {api.Topic} topic */
function consumers({ readers }) {
  const rows = table(
    readers.rows,
    [
      { title: 'Group', cell: (row) => groupLink(row.id) },
      { title: 'State', cell: (row) => state(row.state) },
      {
        title: 'Lag',
        kind: 'number',
        cell: (row) => (row.lag == null ? html`<span class="muted">no commit</span>` : totalLag(row)),
      },
    ],
    {
      label: 'Consumers',
      empty: 'No group has assigned partitions or committed offsets in this topic.',
      key: (row) => row.id,
    },
  );
  return card('Consumer groups', [rows, omittedRows(readers)]);
}

/** @param {api.Topic} topic */
function producers({ writers, now_ms }) {
  const rows = table(
    writers.rows.toSorted((a, b) => a.client_id.localeCompare(b.client_id)),
    [
      { title: 'Client ID', cell: (row) => row.client_id },
      { title: 'Host', cell: (row) => row.host },
      { title: 'Last produced', kind: 'number', cell: (row) => ago(now_ms - row.at_ms) },
    ],
    { label: 'Producers', empty: 'No producers since the server started.' },
  );
  return card('Producers', [rows, omittedRows(writers)]);
}

/** @type {(topic: api.Topic, isAll: boolean) => unknown} */
function settings({ configs }, isAll) {
  const shown = configs.filter(({ name, is_own }) => isAll || is_own || MAIN_CONFIGS.includes(name));
  const items = shown.map(
    ({ name, value, is_own }) =>
      html`<div>
        <dt>${wrappable(name)}</dt>
        <dd>${settingValue(name, value)} ${!is_own && html`<small class="tag">default</small>`}</dd>
      </div>`,
  );
  const all = html`<button aria-pressed=${isAll} onClick=${() => change({ configs: isAll ? null : 'all' })}>
    Show all
  </button>`;
  return card('Configs', html`<dl>${items}</dl>`, all);
}

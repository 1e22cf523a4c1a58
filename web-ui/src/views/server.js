// The server view: resource usage, requests, errors, journal and checkpoints, and the tabs of admin.js.

import { html } from '../html.js';
import { bytes, duration, latency, number, short } from '../format.js';
import { useLive } from '../live.js';
import { card, lowDiskNotice, table, tile, wrappable } from '../components.js';
import { Plot } from '../plots.js';
import { bootstrapAddress } from '../connect.js';
import { link } from '../route.js';
import { Acls, Settings, Users } from './admin.js';
/** @import * as api from '../api' */
/** @import { ViewProps } from '../components.js' */

/** @type {[string, string, (value: number) => string][]} */
const PLOTS = [
  ['requests', 'Requests per second', short],
  ['errors', 'Errors per second', short],
  ['cpu_seconds', 'CPU (% of one core)', (share) => `${short(share * 100)} %`],
  ['received_bytes', 'Bytes in per second', bytes],
  ['sent_bytes', 'Bytes out per second', bytes],
  ['journal_bytes', 'Journal bytes written per second', bytes],
];

/** @param {api.Durations} durations */
const mean = ({ count, seconds }) => (count ? latency(seconds / count) : '–');
/** @param {api.Durations} durations */
const p99 = ({ count, p99_seconds }) => (!count ? '–' : p99_seconds ? `≤ ${latency(p99_seconds)}` : '> 5 s');

/** @param {Record<string, string>} entries */
const list = (entries) =>
  html`<dl>
    ${Object.entries(entries).map(
      ([name, value]) =>
        html`<div>
          <dt>${name}</dt>
          <dd>${value}</dd>
        </div>`,
    )}
  </dl>`;

const TABS = [
  { title: 'Health', view: Health },
  { title: 'Settings', view: Settings, name: 'settings' },
  { title: 'ACLs', view: Acls, name: 'acls' },
  { title: 'Users', view: Users, name: 'users' },
];

/** @param {ViewProps} props */
export function Server({ parameters, features }) {
  const current = TABS.find(({ name }) => name === parameters.tab) ?? TABS[0];
  const tabs = TABS.map(
    (tab) =>
      html`<a href=${link('server', { tab: tab.name })} aria-current=${tab === current ? 'page' : null}
        >${tab.title}</a
      >`,
  );
  const isShown = current.view === Health || (features && !features.no_records);
  const body = isShown
    ? html`<${current.view} parameters=${parameters} />`
    : features
      ? html`<p class="notice neutral">
          Settings, ACLs and users require access to records, and ${features.no_records}.
        </p>`
      : html`<p class="placeholder">Loading…</p>`;
  return html`<div class="title">
      <h1>Server</h1>
      ${bootstrapAddress(features)}
    </div>
    ${!features?.is_gateway && html`<nav class="tabs" aria-label="Server">${tabs}</nav>`} ${body}`;
}

function Health() {
  const { data, notice } = useLive('server');
  if (!data) return notice;
  const { values, memory } = data.figures;
  /** @param {'used_bytes' | 'limit_bytes'} field */
  const total = (field) => memory.reduce((sum, pool) => sum + pool[field], 0);
  return html`
    <p class="muted">Version ${data.version} · node ${data.node_id} of cluster ${data.cluster_id}</p>
    ${notice} ${lowDiskNotice(data.shortage)}
    ${values.streamkeeper_dump_failed > 0 && html`<p class="notice warn">The last state dump failed. See the server log for the cause.</p>`}
    <div class="tiles">
      ${tile('Uptime', duration(Date.now() - values.process_start_time_seconds * 1000), `loaded in ${latency(values.streamkeeper_load_duration_seconds)}`)}
      ${tile('Free disk space', bytes(values.streamkeeper_disk_free_bytes), `writes stop at ${bytes(values.streamkeeper_disk_floor_bytes)}`, data.shortage ? 'bad' : '')}
      ${tile('Memory', bytes(values.process_resident_memory_bytes), `${bytes(total('used_bytes'))} of a ${bytes(total('limit_bytes'))} budget in use`)}
      ${tile('Connections', number(values.streamkeeper_connections), `${number(values.process_open_fds)} of ${number(values.process_max_fds)} files open`)}
    </div>
    <div class="plots">
      ${PLOTS.map(([name, label, format]) => html`<${Plot} label=${label} format=${format} values=${data.rates[name] ?? []} />`)}
    </div>
    <div class="columns">
      <div>${pools(memory)}${requests(data.figures)}</div>
      <div>${storage(data.figures)}</div>
    </div>
  `;
}

/** @param {api.Server['figures']} figures */
function requests({ requests, errors }) {
  const requestTable = table(
    Object.entries(requests),
    [
      { title: 'API', cell: ([name]) => wrappable(name) },
      { title: 'Count', kind: 'number', cell: ([, durations]) => number(durations.count) },
      { title: 'Mean', kind: 'number wide', cell: ([, durations]) => mean(durations) },
      { title: 'p99', kind: 'number', cell: ([, durations]) => p99(durations) },
    ],
    { label: 'Requests', empty: 'No requests.' },
  );
  const errorTable = table(
    errors,
    [
      { title: 'API', kind: 'words', cell: (row) => wrappable(row.api) },
      { title: 'Error', kind: 'words', cell: (row) => html`<samp>${wrappable(row.error)}</samp>` },
      { title: 'Count', kind: 'number', cell: (row) => number(row.count) },
    ],
    { label: 'Errors', empty: 'No errors.' },
  );
  return [card('Errors since startup', errorTable), card('Requests since startup', requestTable)];
}

/** @param {api.Server['figures']['memory']} memory */
function pools(memory) {
  const usage = table(
    memory,
    [
      { title: 'Pool', kind: 'words', cell: (row) => row.pool.replaceAll('_', ' ') },
      { title: 'Used', kind: 'number', cell: (row) => bytes(row.used_bytes) },
      { title: 'Limit', kind: 'number', cell: (row) => bytes(row.limit_bytes) },
      { title: 'Waiting', kind: 'number', cell: (row) => number(row.waiting) },
      { title: 'Waits', kind: 'number wide', cell: (row) => number(row.waits) },
      { title: 'Wait time', kind: 'number wide', cell: (row) => (row.waits ? latency(row.wait_seconds) : '–') },
    ],
    { label: 'Memory budget', empty: 'No memory pools.' },
  );
  return card('Memory budget', usage);
}

/** @param {api.Server['figures']} figures */
function storage({ values, durations }) {
  const syncs = durations.streamkeeper_journal_sync_duration_seconds;
  const checkpoints = durations.streamkeeper_checkpoint_duration_seconds;
  return [
    card(
      'Journal',
      list({
        'To replay on restart': bytes(values.streamkeeper_journal_live_bytes),
        Written: bytes(values.streamkeeper_journal_written_bytes_total),
        Entries: number(values.streamkeeper_journal_entries_total),
        Fsyncs: number(syncs.count),
        'Mean fsync time': mean(syncs),
        'p99 fsync time': p99(syncs),
        'Fsync in progress': values.streamkeeper_journal_sync_running ? 'yes' : 'no',
      }),
    ),
    card(
      'Checkpoints',
      list({
        Completed: number(checkpoints.count),
        'Mean duration': mean(checkpoints),
        'p99 duration': p99(checkpoints),
        'In progress': values.streamkeeper_checkpoint_running ? 'yes' : 'no',
      }),
    ),
  ];
}

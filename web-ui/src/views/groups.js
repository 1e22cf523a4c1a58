// The group list.

import { html } from '../html.js';
import { ago, count, duration, number } from '../format.js';
import { useLive } from '../live.js';
import {
  groupLink,
  pager,
  search,
  lowDiskNotice,
  spark,
  state,
  table,
  tile,
  topicLink,
  totalLag,
  trend,
} from '../components.js';
import { bootstrapAddress, getStarted } from '../connect.js';
import { change } from '../route.js';
/** @import { Column, ViewProps } from '../components.js' */
/** @import { GroupRow } from '../api' */

const STALE_MS = 10000;

/** @type {Column<GroupRow>[]} */
const COLUMNS = [
  { title: 'Group', sort: 'name', cell: (row) => html`${groupLink(row.id)}<small class="line">${row.type}</small>` },
  {
    title: 'State',
    sort: 'state',
    cell: (row) =>
      html`<div class="reason">
        ${state(row.state, row.is_troubled)}<span class=${row.is_troubled ? '' : 'muted wide'}>${row.why}</span>
      </div>`,
  },
  { title: 'Members', sort: 'members', kind: 'number wide', cell: (row) => number(row.members) },
  { title: 'Lag', sort: 'lag', kind: 'number', cell: totalLag },
  { title: 'Oldest unread', kind: 'number wide', cell: (row) => ago(row.lag_ms || null) },
  { title: 'Trend', kind: 'wide tight', cell: (row) => [spark(row.trail), trend(row.trend)] },
  { title: 'Last rebalance', sort: 'rebalance', kind: 'number wide muted', cell: (row) => ago(row.rebalanced_ms_ago) },
];

/** @param {ViewProps} props */
export function Groups({ parameters: { q, type, skip, sort = 'state' }, features }) {
  const { data, notice } = useLive('groups', { q, type, skip, sort });
  if (!data) return notice;
  const { worst, troubled } = data;
  const total = Object.values(data.by_type).reduce((sum, count) => sum + count, 0);
  const types = [undefined, ...Object.keys(data.by_type)].map(
    (name) =>
      html`<button aria-pressed=${name === type} onClick=${() => change({ type: name, skip: null })}>
        ${name ?? 'all'} <small>${number(name ? data.by_type[name] : total)}</small>
      </button>`,
  );
  const empty = total ? 'No matching groups.' : 'No groups yet.';
  return html`
    <div class="title">
      <h1>Groups</h1>
      ${bootstrapAddress(features)}
    </div>
    ${notice} ${lowDiskNotice(data.shortage)} ${data.hints.map((hint) => html`<p class="notice neutral">${hint}</p>`)}
    ${data.sample_age_ms > STALE_MS && html`<p class="notice warn">This data is ${duration(data.sample_age_ms)} old.</p>`}
    ${!total && getStarted(features)}
    <div class="tiles">
      ${tile('Groups', number(total), count(data.members, 'member'))}
      ${tile('Need attention', number(troubled), troubled ? 'see the State column for the reason' : 'all groups are stable or empty', troubled ? 'warn' : '')}
      ${tile('Total lag', number(data.lag))}
      ${tile('Partition with highest lag', worst ? topicLink(worst.topic, `${worst.topic}-${worst.partition}`) : '–', worst ? html`lag ${number(worst.lag)} in group ${groupLink(worst.group)}` : 'no lag', 'text')}
    </div>
    <section class="card">
      <header>
        <div class="button-group">${types}</div>
        ${search('Search by group or topic')}
      </header>
      ${table(data.groups.rows, COLUMNS, { label: 'Groups', empty, sort, key: (row) => row.id })} ${pager(data.groups)}
    </section>
  `;
}

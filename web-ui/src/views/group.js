// The detail view of a group of any type.

import { useMemo } from 'preact/hooks';
import { html } from '../html.js';
import { ago, count, duration, number, ranges, time } from '../format.js';
import { useLive } from '../live.js';
import { card, paged, pager, search, spark, state, table, tile, topicLink, totalLag, trend } from '../components.js';
import { ResetOffsetsButton } from '../actions/offsets.js';
import { Plot } from '../plots.js';
import { diagnosis } from '../streams/diagnoses.js';
import { Topology } from '../streams/graph.js';
import { Tracker, shortTopicName } from '../streams/model.js';
import { instanceName, instances, tasks } from '../streams/tables.js';
/** @import * as api from '../api' */
/** @import { ViewProps } from '../components.js' */
/** @import { Application } from '../streams/model.js' */

const WAITS_MAX = 8;

/** @param {ViewProps} props */
export function Group({ parameters, features }) {
  const { id = '', q, skip, events, sort = 'lag' } = parameters;
  const { data, notice } = useLive('group', { id, q, skip, events, sort });
  const tracker = useMemo(() => new Tracker(), []);
  const app = useMemo(() => data && tracker.update(data), [data]);
  const title = html`<div class="title">
    <h1>${id}</h1>
    ${data && [state(data.summary.state, data.summary.is_troubled), html`<span class="muted">${data.summary.type} group</span>`]}
    ${data && hasOffsets(data) && html`<div class="end"><${ResetOffsetsButton} group=${data} features=${features} /></div>`}
  </div>`;
  if (!data) return [title, notice];
  return html`
    ${title} ${notice} ${explanationNotice(data, tracker)}
    ${data.explanation.diagnoses?.map((found) => diagnosis(found, tracker))} ${tiles(data, app)}
    ${!!app?.subtopologies.length && html`<${Topology} app=${app} parameters=${parameters} />`}
    <div class="columns">
      <div>${app && tasks(app, parameters.task)} ${partitions(data, app, sort)} ${!app && members(data)}</div>
      <div>
        ${app && instances(app)}
        ${hasLagChart(data.summary) && html`<${Plot} label="Lag" values=${data.summary.trail} />`}
        ${timeline(data, tracker)} ${eventList('Recent changes', 'changes', data.explanation.changes)}
        ${eventList('History', 'events', data.events.rows, historyFooter(data))}
      </div>
    </div>
  `;
}

/** @param {api.Group} group */
const hasOffsets = (group) => group.summary.type !== 'share' && Object.keys(group.lag_by_topic).length > 0;

/** Offsets beyond the log end must not look like a lag of 0. @param {api.GroupRow} summary */
const hasLagChart = ({ trail, lag, beyond_end }) => trail.length > 0 && !(beyond_end && !lag);

/** Renders the same explanation as `streamkeeper explain`. @type {(group: api.Group, tracker: Tracker) => unknown} */
function explanationNotice({ summary, explanation: { why, warnings = [], waits, lag = [], refused_join } }, tracker) {
  const hasFindings = warnings.length > 0 || waits.length > 0 || summary.beyond_end > 0 || refused_join;
  const tone = summary.state === 'NotReady' ? 'bad' : summary.is_troubled || hasFindings ? 'warn' : 'neutral';
  const lines = [
    ...warnings,
    summary.beyond_end > 0 &&
      `The committed offset is beyond the log end in ${count(summary.beyond_end, 'partition')}. Consumers can skip records unless it is reset.`,
    ...waits.slice(0, WAITS_MAX).map((wait) => `Waiting for ${wait}`),
    waits.length > WAITS_MAX && `and ${waits.length - WAITS_MAX} more (run streamkeeper explain to list all)`,
    ...lag.map((cause) => `Lag in ${cause}`),
    refused_join,
  ].flatMap((line) => (line ? html`<li>${tracker.withNames(line)}</li>` : []));
  const problem = summary.is_troubled && summary.state === 'Stable' && `${summary.why}.`;
  return html`<div class="notice ${tone}">
    <b>${problem || why}</b> ${problem && why}${
      lines.length > 0 &&
      html`<ul>
        ${lines}
      </ul>`
    }
  </div>`;
}

/** @type {(group: api.Group, app?: Application) => unknown} */
function tiles({ summary, uncommitted_partitions }, app) {
  const { worst, unstable_ms } = summary;
  const excluded =
    uncommitted_partitions > 0 &&
    html`<div>excludes ${count(uncommitted_partitions, 'partition')} without a commit</div>`;
  return html`<div class="tiles">
    ${app ? tile('Instances', number(app.instances.length), count(summary.members, 'member')) : tile('Members', number(summary.members))}
    ${tile('Last rebalance', ago(summary.rebalanced_ms_ago), unstable_ms != null && `unstable for ${duration(unstable_ms)}`)}
    ${tile('Lag', totalLag(summary), summary.lag == null ? excluded || 'no known offsets' : [!summary.beyond_end && trend(summary.trend), excluded])}
    ${!!summary.lag_ms && tile('Oldest unread record', ago(summary.lag_ms))}
    ${tile('Partition with highest lag', worst ? `${shortTopicName(summary.id, worst.topic)}-${worst.partition}` : '–', worst && `lag ${number(worst.lag)}`, 'text')}
  </div>`;
}

/** @type {(group: api.Group, app: Application | undefined, sort: string) => unknown} */
function partitions({ summary, explanation, partitions }, app, sort) {
  /** @param {{ topic: string, partition: number }} row */
  const inFlight = (row) =>
    number(
      explanation.deliveries?.find(({ topic, partition }) => topic === row.topic && partition === row.partition)
        ?.in_flight,
    );
  /** @param {{ offset: number | null, lag: number | null, end: number | null }} row */
  const lag = (row) => {
    if (row.end == null) return number(null);
    if (row.offset != null && row.offset > row.end)
      return html`<span class="beyond">${number(row.offset - row.end)} beyond log end</span>`;
    return row.lag == null && row.end > 0
      ? html`<span class="muted">no commit</span>`
      : html`<b>${number(row.lag)}</b>`;
  };
  /** @param {number[]} indexes */
  const assignees = (indexes) =>
    app
      ? indexes.map((index) => instanceName(app.memberInstances[index]))
      : indexes.length > 3
        ? count(indexes.length, 'member')
        : indexes.map((index) => explanation.members[index].client_id).join(', ');
  const rows = table(
    partitions.rows,
    [
      {
        title: 'Partition',
        sort: 'name',
        cell: (row) => topicLink(row.topic, `${shortTopicName(summary.id, row.topic)}-${row.partition}`),
      },
      {
        title: 'Assigned to',
        cell: (row) => (row.members.length ? assignees(row.members) : html`<span class="muted">unassigned</span>`),
      },
      {
        title: summary.type === 'share' ? 'Start offset' : 'Committed offset',
        kind: 'number wide',
        cell: (row) => number(row.offset),
      },
      { title: 'End offset', kind: 'number wide', cell: (row) => number(row.end) },
      ...(explanation.deliveries ? [{ title: 'In flight', kind: 'number wide', cell: inFlight }] : []),
      { title: 'Lag', sort: 'lag', kind: 'number', cell: lag },
      { title: 'Trend', kind: 'wide tight', cell: (row) => spark(row.trail) },
    ],
    { label: 'Partitions', empty: 'No partitions.', sort, key: (row) => `${row.topic}-${row.partition}` },
  );
  return card('Offsets and lag', [rows, pager(partitions)], search('Search partitions'));
}

/** @param {api.Group} group */
function members({ summary, explanation }) {
  const listing = paged(explanation.members, 'members');
  /** @param {string} id */
  const assignment = (id) =>
    explanation.partitions
      ?.filter(({ member }) => member === id)
      .map(({ topic, partitions }) => html`<div>${topicLink(topic)} ${ranges(partitions)}</div>`);
  const rows = table(
    listing.rows,
    [
      { title: 'Client ID', cell: (member) => html`${member.client_id}<small class="line">${member.id}</small>` },
      { title: 'Host', kind: 'wide', cell: (member) => member.host },
      {
        title: summary.type === 'classic' ? 'Generation' : 'Epoch',
        kind: 'number wide',
        cell: (member) => member.epoch,
      },
      { title: 'Partitions', cell: (member) => assignment(member.id) },
    ],
    { label: 'Members', empty: 'No members.' },
  );
  return card('Members', [rows, pager(listing, 'members')]);
}

/** @type {(group: api.Group, tracker: Tracker) => unknown} */
function timeline({ summary, explanation: { decisions } }, tracker) {
  const epoch = summary.type === 'classic' ? 'generation' : 'epoch';
  const items = decisions.map(
    (decision) =>
      html`<li>
        <small class="line" title=${time(decision.at_ms)}>${decision.ago} ago · ${epoch} ${decision.epoch}</small
        >${tracker.withNames(decision.text)}
      </li>`,
  );
  return card(
    'Recent decisions',
    items.length
      ? html`<ol class="timeline" tabindex="0">
          ${items}
        </ol>`
      : html`<p class="placeholder">No decisions since the server started.</p>`,
  );
}

/** @param {api.Group} group */
const historyFooter = ({ events, has_older_events }) => [
  pager(events, 'events'),
  has_older_events &&
    html`<footer>
      <span>For older events, run <code>streamkeeper history --until</code>.</span>
    </footer>`,
];

/** Converts the times at the start of an event's line. @param {string} line */
const inLocalTime = (line) =>
  line.replace(/^\S+Z {2}(\d+ times until \S+Z)?/, (start) =>
    start.replace(/\S+Z/g, (utc) => time(Date.parse(utc)).slice(0, 19)),
  );

/** @type {(title: string, kind: string, lines: string[] | undefined, footer?: unknown) => unknown} */
function eventList(title, kind, lines, footer) {
  if (!lines?.length) return null;
  const items = lines.map((line) => html`<li>${inLocalTime(line)}</li>`);
  return card(title, [
    html`<ol class=${kind} tabindex="0">
      ${items}
    </ol>`,
    footer,
  ]);
}

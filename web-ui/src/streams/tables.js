// The task table and the instance list of a streams group.

import { html } from '../html.js';
import { count, duration, number } from '../format.js';
import { card, paged, pager, search, table } from '../components.js';
import { percent } from './model.js';
/** @import { Application, Replica, Instance, Task } from './model.js' */

export const ROLES = { active: 'active', standby: 'standby', warmup: 'warm-up' };

export const REVOKING = 'being revoked';

/** @type {(instance: Instance, replica?: Replica) => unknown} */
export const badge = (instance, replica) =>
  html`<span
    class="badge instance-color ${replica?.role ?? 'active'} ${replica?.phase ?? ''} ${instance.staleTopologyEpoch == null ? '' : 'stale'}"
    style=${{ '--hue': instance.hue }}
    >${instance.letter}</span
  >`;

/** @type {(instance: Instance, replica?: Replica) => unknown} */
export const instanceName = (instance, replica) =>
  html`<span class="instance" title=${instance.address}>${badge(instance, replica)}${instance.name}</span>`;

/** Describes a task's pending or recent move. Empty if there is none. @param {Task} task */
export function status({ next, from }) {
  if (next) return `moving to ${next.name}`;
  return from ? `moved from ${from.name}` : '';
}

/** @param {Replica} replica */
function replicaCell(replica) {
  const { instance, role, phase, restore } = replica;
  if (phase === 'revoking')
    return html`<div class="replica">
      ${instanceName(instance, replica)} <small>${ROLES[role]}, ${REVOKING}</small>
    </div>`;
  const label = { active: 'restoring', standby: 'standby', warmup: 'warm-up' }[role];
  const progress = restore?.lag
    ? html`<small class="restore"
        ><progress max="100" value=${percent(restore)} aria-label=${label} />${label} ${percent(restore)} % ·
        ${number(restore.lag)} remaining</small
      >`
    : role !== 'active' && html`<small>${label}${restore && ', no lag reported'}</small>`;
  return html`<div class="replica">${instanceName(instance, replica)} ${progress}</div>`;
}

/** Matches a search word: a task id such as `0_1`, a partition number, or part of a store or instance name. @type {(task: Task, word: string) => boolean} */
function matches(task, word) {
  if (task.id.toLowerCase() === word) return true;
  if (/^\d+$/.test(word)) return task.partition === Number(word);
  const names = [task.active, ...task.replicas].flatMap((replica) => replica?.instance.name ?? []);
  return [...task.stores, ...names].some((name) => name.toLowerCase().includes(word));
}

/** @type {(app: Application, searchText?: string) => unknown} */
export function tasks({ subtopologies, streams }, searchText = '') {
  const words = searchText.toLowerCase().split(' ').filter(Boolean);
  const found = subtopologies
    .flatMap((subtopology) => subtopology.tasks)
    .filter((task) => words.every((word) => matches(task, word)));
  const listing = paged(
    found.sort((a, b) => Number(!a.stores.length) - Number(!b.stores.length)),
    'tasks',
  );
  const none = html`<span class="muted">–</span>`;
  const rows = table(
    listing.rows,
    [
      { title: 'Task', kind: 'tight', cell: (task) => html`<b>${task.id}</b>` },
      {
        title: 'Stores',
        cell: ({ stores }) => (stores.length ? stores.map((store) => html`<div class="store">${store}</div>`) : none),
      },
      { title: 'Partition', kind: 'number tight wide', cell: (task) => task.partition },
      {
        title: 'Active on',
        cell: (task) => [
          task.active ? replicaCell(task.active) : 'unassigned',
          html`<small class="line move">${status(task)}</small>`,
        ],
      },
      { title: 'Replicas', cell: ({ replicas }) => (replicas.length ? replicas.map(replicaCell) : none) },
    ],
    { label: 'Tasks', empty: words.length ? 'No matching tasks.' : 'No tasks yet.', key: (task) => task.id },
  );
  const interval = streams.task_offset_interval_ms;
  const note =
    interval > 5000 &&
    found.some((task) => task.stores.length) &&
    html`<footer>
      <span
        >Instances report their restore progress every ${duration(interval)}
        (<code>streams.task.offset.interval.ms</code>), or more often while a move waits for it.</span
      >
    </footer>`;
  return card(
    'Tasks and stores',
    [rows, pager(listing, 'tasks'), note],
    search('Store, partition or instance', 'task', 'tasks'),
  );
}

/** @param {Application} app */
export function instances({ instances, streams }) {
  const listing = paged(
    instances.toSorted((a, b) => Number(a.staleTopologyEpoch == null) - Number(b.staleTopologyEpoch == null)),
    'members',
  );
  const items = listing.rows.map((instance) => {
    const { counts, members, staleTopologyEpoch } = instance;
    const taskCounts = [
      `${counts.active} active`,
      counts.standby && `${counts.standby} standby`,
      counts.warmup && `${counts.warmup} warm-up`,
      counts.revoking && `${counts.revoking} ${REVOKING}`,
    ];
    const mismatch =
      staleTopologyEpoch === -1
        ? 'unknown to the group'
        : `epoch ${staleTopologyEpoch}, the group has ${streams.topology_epoch}`;
    const tags = new Set(members.flatMap((member) => Object.entries(member.tags).map((tag) => tag.join('='))));
    return html`<li key=${instance.id}>
      <div>${instanceName(instance)}<small>${taskCounts.filter(Boolean).join(' · ')}</small></div>
      ${tags.size > 0 && html`<p class="tags">${[...tags].map((tag) => html`<code>${tag}</code>`)}</p>`}
      ${staleTopologyEpoch != null && html`<p class="state bad">Different topology: ${mismatch}</p>`}
      <details>
        <summary>${instance.address} · ${count(members.length, 'thread')}</summary>
        <p>process ${instance.id}</p>
        ${members.map((member) => html`<p>member ${member.id} ${member.instance_id && `(${member.instance_id})`}</p>`)}
      </details>
    </li>`;
  });
  return card(
    'Instances',
    items.length
      ? [
          html`<ul class="instances">
            ${items}
          </ul>`,
          pager(listing, 'members'),
        ]
      : html`<p class="placeholder">No running instances.</p>`,
  );
}

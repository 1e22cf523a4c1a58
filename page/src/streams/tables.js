// The tasks and the instances of a streams group.

import { html } from '../html.js';
import { count, number, span } from '../format.js';
import { card, paged, pager, search, table } from '../parts.js';
import { percent } from './model.js';
/** @import { Application, Copy, Instance, Task } from './model.js' */

export const ROLES = { active: 'active', standby: 'standby', warmup: 'warm-up' };

/** @type {(instance: Instance, role?: string) => unknown} */
export const mark = (instance, role = 'active') =>
  html`<span
    class="mark hued ${role} ${instance.otherTopology == null ? '' : 'stale'}"
    style=${{ '--hue': instance.hue }}
    >${instance.letter}</span
  >`;

/** @type {(instance: Instance, role?: string) => unknown} */
export const instanceName = (instance, role) =>
  html`<span class="instance" title=${instance.address}>${mark(instance, role)}${instance.name}</span>`;

/** What happens to a task, if anything does. @param {Task} task */
export function status({ active, next, from }) {
  if (next) return `moving to ${next.name}`;
  if (active?.phase === 'revoking') return 'being given up';
  return from ? `moved from ${from.name}` : '';
}

/** @param {Copy} copy */
function holder({ instance, role, restore }) {
  const verb = { active: 'restoring', standby: 'standby', warmup: 'warm-up' }[role];
  const progress = restore?.lag
    ? html`<small class="restore"
        ><progress max="100" value=${percent(restore)} aria-label=${verb} />${verb} ${percent(restore)} % ·
        ${number(restore.lag)} to go</small
      >`
    : role !== 'active' && html`<small>${verb}${restore && ', caught up'}</small>`;
  return html`<div class="holder">${instanceName(instance, role)} ${progress}</div>`;
}

/** A number finds a partition, `0_1` a task, any other word a store or instance. @type {(task: Task, word: string) => boolean} */
function matches(task, word) {
  if (task.id.toLowerCase() === word) return true;
  if (/^\d+$/.test(word)) return task.partition === Number(word);
  const names = [task.active, ...task.replicas].flatMap((copy) => copy?.instance.name ?? []);
  return [...task.stores, ...names].some((name) => name.toLowerCase().includes(word));
}

/** @type {(app: Application, searched?: string) => unknown} */
export function tasks({ parts, streams }, searched = '') {
  const words = searched.toLowerCase().split(' ').filter(Boolean);
  const found = parts.flatMap((part) => part.tasks).filter((task) => words.every((word) => matches(task, word)));
  const listing = paged(
    found.sort((one, other) => Number(!one.stores.length) - Number(!other.stores.length)),
    'tasks',
  );
  const none = html`<span class="quiet">–</span>`;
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
          task.active ? holder(task.active) : 'nobody',
          html`<small class="line move">${status(task)}</small>`,
        ],
      },
      { title: 'Copies on', cell: ({ replicas }) => (replicas.length ? replicas.map(holder) : none) },
    ],
    { label: 'Tasks', empty: words.length ? 'No task matches.' : 'No tasks yet.', key: (task) => task.id },
  );
  const interval = streams.task_offset_interval_ms;
  const note =
    interval > 5000 &&
    found.some((task) => task.stores.length) &&
    html`<footer>
      <span
        >Instances report their restore progress every ${span(interval)}
        (<code>streams.task.offset.interval.ms</code>).</span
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
    instances.toSorted((one, other) => Number(one.otherTopology == null) - Number(other.otherTopology == null)),
    'members',
  );
  const items = listing.rows.map((instance) => {
    const { counts, members, otherTopology } = instance;
    const held = [
      `${counts.active} active`,
      counts.standby && `${counts.standby} standby`,
      counts.warmup && `${counts.warmup} warm-up`,
    ];
    const other =
      otherTopology === -1 ? 'unknown to the group' : `epoch ${otherTopology}, the group has ${streams.topology_epoch}`;
    return html`<li key=${instance.id}>
      <div>${instanceName(instance)}<small>${held.filter(Boolean).join(' · ')}</small></div>
      ${otherTopology != null && html`<p class="state bad">Other topology: ${other}</p>`}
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
      : html`<p class="nothing">None is running.</p>`,
  );
}

// A streams group as its operator thinks of it: instances instead of members, stores instead of changelogs.

/** @import * as api from '../api' */

/**
 * @typedef {object} Instance One process, with a member for each of its threads.
 * @property {string} id
 * @property {string} letter Its mark in the picture.
 * @property {number} hue
 * @property {string} name
 * @property {string} address
 * @property {api.Streams['members']} members
 * @property {number} [otherTopology] The epoch of its topology, if that is not the group's.
 * @property {Record<api.TaskCopy['role'], number>} counts
 *
 * @typedef {api.TaskCopy & { instance: Instance }} Copy
 *
 * @typedef {object} Task
 * @property {string} id
 * @property {number} partition
 * @property {string[]} stores
 * @property {Copy} [active]
 * @property {Instance} [next] Where it is to move.
 * @property {Instance} [from] Where it was a moment ago.
 * @property {Copy[]} replicas Standbys and warm-ups.
 *
 * @typedef {api.Subtopology & { title: string, tasks: Task[], stores: string[], sinks: string[], processors: api.Processor[] }} Part
 *   A subtopology, or a global store.
 *
 * @typedef {object} Application
 * @property {string} id
 * @property {api.Streams} streams
 * @property {Map<string, number>} lags
 * @property {Map<string, number>} partitionCounts
 * @property {Instance[]} instances
 * @property {Instance[]} ofMember
 * @property {Part[]} parts
 */

const HUES = [250, 330, 150, 60, 200, 290, 110, 10];
/** For so long a task tells where it has come from. */
const MOVED_MS = 30000;

/** An internal topic without the application's id before it. @type {(group: string, topic: string) => string} */
export const within = (group, topic) =>
  topic.startsWith(`${group}-`) && /-(changelog|repartition)$/.test(topic) ? topic.slice(group.length + 1) : topic;

/** How much of its changelogs a copy has read; 100 only if it is all. @param {{ lag: number, end: number }} restore */
export const percent = ({ lag, end }) => (lag ? Math.floor((100 * (end - lag)) / end) : 100);

/** A, B, … Z, AA. @type {(index: number) => string} */
const letter = (index) =>
  (index >= 26 ? letter(Math.floor(index / 26) - 1) : '') + String.fromCharCode(65 + (index % 26));

/** Without what the Java client adds, and with the beginning of a UUID only. @param {string} clientId */
const nameOf = (clientId) =>
  clientId.replace(/-StreamThread-\d+-consumer$/, '').replace(/(-[\da-f]{4}){3}-[\da-f]{12}$/, '');

/** Follows a group from one answer to the next, so that instances keep their letters and moves of tasks show. */
export class Tracker {
  /** By process id. @type {Map<string, number>} */
  #places = new Map();
  /** By task. @type {Map<string, { owner: Instance, from?: Instance, since: number }>} */
  #owners = new Map();
  /** By member id. @type {Map<string, string>} */
  #names = new Map();

  /** @type {(group: api.Group) => Application | undefined} */
  follow(group) {
    const {
      summary: { id },
      streams,
    } = group;
    if (!streams) return;
    const ofMember = this.#instances(group, streams);
    const parts = streams.subtopologies.map((subtopology) => {
      const processors = streams.description?.subtopologies.find(
        (told) => told.subtopologyId === subtopology.id,
      )?.nodes;
      const logged = subtopology.changelogs.map((topic) => within(id, topic).replace(/-changelog$/, ''));
      const stores = [...new Set(processors?.flatMap((processor) => processor.stores) ?? logged)];
      // Descriptions have repartition topics without the application's id.
      const sinks = (processors ?? [])
        .flatMap(({ sinkTopic }) => sinkTopic ?? [])
        .filter((topic) => !subtopology.repartition_sinks.some((own) => own === topic || own === `${id}-${topic}`));
      const tasks = this.#tasks(subtopology, stores, ofMember);
      return {
        ...subtopology,
        title: `Subtopology ${subtopology.id}`,
        processors: processors ?? [],
        stores,
        sinks,
        tasks,
      };
    });
    return {
      id,
      streams,
      lags: new Map(Object.entries(group.lag_by_topic)),
      partitionCounts: new Map(Object.entries(streams.partition_counts)),
      instances: [...new Set(ofMember)].sort((one, other) =>
        one.name.localeCompare(other.name, 'en', { numeric: true }),
      ),
      ofMember,
      parts: [...parts, ...(streams.description?.globalStores ?? []).map(globalStore)],
    };
  }

  /** A sentence with the names of instances for the random ids of their members. @param {string} text */
  withNames(text) {
    return text.replace(/[\w-]{22,}/g, (word) => this.#names.get(word) ?? word);
  }

  /** The instance of each member. @type {(group: api.Group, streams: api.Streams) => Instance[]} */
  #instances({ explanation }, { members, topology_epoch }) {
    /** @type {Map<string, Instance>} */
    const instances = new Map();
    const clients = members.map((member, place) => ({ member, ...explanation.members[place] }));
    for (const { member, client_id, host } of clients.sort((one, other) =>
      one.client_id.localeCompare(other.client_id),
    )) {
      const id = member.process_id;
      const place = this.#places.get(id) ?? this.#places.size;
      this.#places.set(id, place);
      const instance = instances.get(id) ?? {
        id,
        letter: letter(place),
        hue: HUES[place % HUES.length],
        name: nameOf(client_id) || id,
        address: member.endpoint ?? host,
        members: [],
        counts: { active: 0, standby: 0, warmup: 0 },
      };
      instances.set(id, instance);
      instance.members.push(member);
      if (topology_epoch != null && member.topology_epoch !== topology_epoch)
        instance.otherTopology = member.topology_epoch;
      this.#names.set(member.id, `${instance.name} (${member.id.slice(0, 4)}…)`);
    }
    return members.flatMap((member) => instances.get(member.process_id) ?? []);
  }

  /** @type {(subtopology: api.Subtopology, stores: string[], ofMember: Instance[]) => Task[]} */
  #tasks({ id, task_count, copies }, stores, ofMember) {
    const length = Math.max(task_count ?? 0, (copies.at(-1)?.partition ?? -1) + 1);
    /** @type {Task[]} */
    const tasks = Array.from({ length }, (_, partition) => ({
      id: `${id}_${partition}`,
      partition,
      stores,
      replicas: [],
    }));
    for (const copy of copies) {
      const [task, instance] = [tasks[copy.partition], ofMember[copy.member]];
      if (copy.phase === 'pending') {
        if (copy.role === 'active') task.next = instance;
        continue;
      }
      instance.counts[copy.role]++;
      if (copy.role === 'active') task.active = { ...copy, instance };
      else task.replicas.push({ ...copy, instance });
    }
    for (const task of tasks) {
      if (!task.active) continue;
      let known = this.#owners.get(task.id);
      if (known?.owner.id !== task.active.instance.id)
        known = { owner: task.active.instance, from: known?.owner, since: Date.now() };
      this.#owners.set(task.id, known);
      if (Date.now() - known.since < MOVED_MS) task.from = known.from;
    }
    return tasks;
  }
}

/** @type {(store: { source: api.Processor, processor: api.Processor }) => Part} */
function globalStore({ source, processor }) {
  const nothing = { repartition_sources: [], repartition_sinks: [], changelogs: [], sinks: [], copies: [], tasks: [] };
  return {
    ...nothing,
    id: processor.name,
    title: 'Global store',
    task_count: null,
    sources: source.sourceTopics,
    stores: processor.stores,
    processors: [source, processor],
  };
}

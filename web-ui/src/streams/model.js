// Converts a streams group to the terms that operators use: members become instances and changelogs become stores.

/** @import * as api from '../api' */

/**
 * @typedef {object} Instance A Streams process. Each of its stream threads is a group member.
 * @property {string} id
 * @property {string} letter The label of the instance's badge.
 * @property {number} hue
 * @property {string} name
 * @property {string} address
 * @property {api.Streams['members']} members
 * @property {number} [staleTopologyEpoch] The instance's topology epoch, if it differs from the group's.
 * @property {Record<api.TaskReplica['role'] | 'revoking', number>} counts Replicas that are being revoked count only as such.
 *
 * @typedef {api.TaskReplica & { instance: Instance }} Replica
 *
 * @typedef {object} Task
 * @property {string} id
 * @property {number} partition
 * @property {string[]} stores
 * @property {Replica} [active]
 * @property {Instance} [next] The instance that the task is moving to.
 * @property {Instance} [from] The previous owner, if the task moved recently.
 * @property {Replica[]} replicas Standby and warm-up replicas.
 *
 * @typedef {api.Subtopology & { title: string, tasks: Task[], stores: string[], sinks: string[], processors: api.Processor[] }} Subtopology
 *   A subtopology, or a global store.
 *
 * @typedef {object} Application
 * @property {string} id
 * @property {api.Streams} streams
 * @property {Map<string, number>} lags
 * @property {Map<string, number>} partitionCounts
 * @property {Instance[]} instances
 * @property {Instance[]} memberInstances The instance of each member, by member index.
 * @property {Subtopology[]} subtopologies
 */

const HUES = [250, 330, 150, 60, 200, 290, 110, 10];
/** How long a task shows its previous owner after a move. */
const MOVED_MS = 30000;

/** Strips the application id prefix from an internal topic's name. @type {(group: string, topic: string) => string} */
export const shortTopicName = (group, topic) =>
  topic.startsWith(`${group}-`) && /-(changelog|repartition)$/.test(topic) ? topic.slice(group.length + 1) : topic;

/** Restore progress in percent, rounded down so that 100 means complete. @param {{ lag: number, end: number }} restore */
export const percent = ({ lag, end }) => (lag ? Math.floor((100 * (end - lag)) / end) : 100);

/** A, B, … Z, AA. @type {(index: number) => string} */
const letter = (index) =>
  (index >= 26 ? letter(Math.floor(index / 26) - 1) : '') + String.fromCharCode(65 + (index % 26));

/** Tracks a group across polls, to detect task moves. */
export class Tracker {
  /** Owner by task id. @type {Map<string, { owner: Instance, from?: Instance, since: number }>} */
  #owners = new Map();
  /** Instance name by member id. @type {Map<string, string>} */
  #names = new Map();

  /** @type {(group: api.Group) => Application | undefined} */
  update(group) {
    const {
      summary: { id },
      streams,
    } = group;
    if (!streams) return;
    const memberInstances = this.#instances(group, streams);
    const subtopologies = streams.subtopologies.map((subtopology) => {
      const processors = streams.description?.subtopologies.find(
        (described) => described.subtopologyId === subtopology.id,
      )?.nodes;
      const changelogStores = subtopology.changelogs.map((topic) =>
        shortTopicName(id, topic).replace(/-changelog$/, ''),
      );
      const stores = [...new Set(processors?.flatMap((processor) => processor.stores) ?? changelogStores)];
      // Topology descriptions name repartition topics without the application id prefix.
      const sinks = (processors ?? [])
        .flatMap(({ sinkTopic }) => sinkTopic ?? [])
        .filter((topic) => !subtopology.repartition_sinks.some((sink) => sink === topic || sink === `${id}-${topic}`));
      const tasks = this.#tasks(subtopology, stores, memberInstances);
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
      instances: [...new Set(memberInstances)].sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true })),
      memberInstances,
      subtopologies: [...subtopologies, ...(streams.description?.globalStores ?? []).map(globalStore)],
    };
  }

  /** Replaces the random member ids in `text` with instance names. @param {string} text */
  withNames(text) {
    return text.replace(/[\w-]{22,}/g, (word) =>
      this.#names.has(word) ? `${this.#names.get(word)} (${word.slice(0, 4)}…)` : word,
    );
  }

  /** Returns the instance of each member. @type {(group: api.Group, streams: api.Streams) => Instance[]} */
  #instances({ explanation, instance_names }, { members, topology_epoch }) {
    /** @type {Map<string, Instance>} */
    const instances = new Map();
    this.#names = new Map(Object.entries(instance_names));
    for (const [position, member] of members.entries()) {
      const id = member.process_id;
      const { index, name } = member.label;
      const instance = instances.get(id) ?? {
        id,
        letter: letter(index),
        hue: HUES[index % HUES.length],
        name,
        address: member.endpoint ?? explanation.members[position].host,
        members: [],
        counts: { active: 0, standby: 0, warmup: 0, revoking: 0 },
      };
      instances.set(id, instance);
      instance.members.push(member);
      if (topology_epoch != null && member.topology_epoch !== topology_epoch)
        instance.staleTopologyEpoch = member.topology_epoch;
      this.#names.set(member.id, name);
    }
    return members.flatMap((member) => instances.get(member.process_id) ?? []);
  }

  /** @type {(subtopology: api.Subtopology, stores: string[], memberInstances: Instance[]) => Task[]} */
  #tasks({ id, task_count, copies }, stores, memberInstances) {
    const length = Math.max(task_count ?? 0, (copies.at(-1)?.partition ?? -1) + 1);
    /** @type {Task[]} */
    const tasks = Array.from({ length }, (_, partition) => ({
      id: `${id}_${partition}`,
      partition,
      stores,
      replicas: [],
    }));
    for (const replica of copies) {
      const [task, instance] = [tasks[replica.partition], memberInstances[replica.member]];
      if (replica.phase === 'pending') {
        if (replica.role === 'active') task.next = instance;
        continue;
      }
      instance.counts[replica.phase === 'revoking' ? 'revoking' : replica.role]++;
      if (replica.role === 'active') task.active = { ...replica, instance };
      else task.replicas.push({ ...replica, instance });
    }
    for (const task of tasks) {
      if (!task.active) continue;
      let ownership = this.#owners.get(task.id);
      if (ownership?.owner.id !== task.active.instance.id)
        ownership = { owner: task.active.instance, from: ownership?.owner, since: Date.now() };
      this.#owners.set(task.id, ownership);
      if (Date.now() - ownership.since < MOVED_MS) task.from = ownership.from;
    }
    return tasks;
  }
}

/** @type {(store: { source: api.Processor, processor: api.Processor }) => Subtopology} */
function globalStore({ source, processor }) {
  const empty = { repartition_sources: [], repartition_sinks: [], changelogs: [], sinks: [], copies: [], tasks: [] };
  return {
    ...empty,
    id: processor.name,
    title: 'Global store',
    task_count: null,
    sources: source.sourceTopics,
    stores: processor.stores,
    processors: [source, processor],
  };
}

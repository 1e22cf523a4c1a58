// A minimal Kafka protocol client. Tests use it to create groups that are hard to get with a real client, such as a
// thousand groups at once or a stuck group.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';

/** @typedef {{ sources?: string[], changelogs?: string[], writes?: string[], reads?: string[] }} Subtopology */

/** @type {(size: number, value: number) => number[]} */
const int = (size, value) =>
  Array.from({ length: size }, (_, index) => Number((BigInt(value) >> BigInt(8 * (size - 1 - index))) & 255n));
/** @type {(value: number) => number[]} */
const varint = (value) => (value < 128 ? [value] : [(value & 127) | 128, ...varint(value >> 7)]);
/** @param {string} value */
const text = (value) => [varint(Buffer.byteLength(value) + 1), ...Buffer.from(value)];
/** @param {unknown[]} items */
const list = (items) => [varint(items.length + 1), items];
const [NULL, NO_STRUCT, STRUCT, NO_TAGS] = [0, 255, 1, 0];

export class Wire {
  /** @param {string} bootstrap */
  constructor(bootstrap) {
    this.socket = connect({ host: '127.0.0.1', port: Number(bootstrap.split(':')[1]), noDelay: true });
  }

  /** Sends a request and returns the response body. @type {(key: number, version: number, client: string, body: unknown[]) => Promise<Buffer>} */
  async request(key, version, client, body) {
    const header = [
      int(2, key),
      int(2, version),
      int(4, 0),
      int(2, Buffer.byteLength(client)),
      ...Buffer.from(client),
      NO_TAGS,
    ];
    const bytes = /** @type {number[]} */ ([header, body, NO_TAGS].flat(20));
    this.socket.write(Buffer.from([...int(4, bytes.length), ...bytes]));
    let response = Buffer.alloc(0);
    while (response.length < 4 || response.length < 4 + response.readInt32BE())
      response = Buffer.concat([response, ...(await once(this.socket, 'data'))]);
    return response.subarray(9);
  }

  /** Commits `offsets[i]` for partition `i`. @type {(group: string, topic: string, offsets: number[]) => Promise<void>} */
  async commit(group, topic, offsets) {
    const partitions = offsets.map((offset, partition) => [
      int(4, partition),
      int(8, offset),
      int(4, -1),
      NULL,
      NO_TAGS,
    ]);
    const response = await this.request(8, 8, 'test', [
      text(group),
      int(4, -1),
      text(''),
      NULL,
      list([[text(topic), list(partitions), NO_TAGS]]),
    ]);
    assert.equal(response.readInt16BE(response.length - 5), 0);
  }

  /** Requests the metadata of a topic without creating it. @param {string} topic */
  async metadata(topic) {
    await this.request(3, 9, 'rdkafka', [list([[text(topic), NO_TAGS]]), 0, 0, 0]);
  }

  /** Joins a group, subscribing to one topic. @type {(type: 'consumer' | 'share', group: string, topic: string, member?: string) => Promise<void>} */
  async join(type, group, topic, member = 'member') {
    const [identity, topics] = [[text(group), text(member), int(4, 0), NULL], list([text(topic)])];
    const response = await (type === 'share'
      ? this.request(76, 1, `${group}-1`, [identity, topics])
      : this.request(68, 1, `${group}-1`, [identity, NULL, int(4, 600000), topics, NULL, NULL, list([])]));
    assert.equal(response.readInt16BE(4), 0);
  }

  /**
   * Sends a streams group heartbeat that reports no owned tasks. A heartbeat with a topology joins the group.
   * @param {string} group
   * @param {string} member
   * @param {{ epoch?: number, topology?: Subtopology[], topologyEpoch?: number, tags?: Record<string, string>, client?: string }} options
   * @returns {Promise<{ error: number, epoch: number }>}
   */
  async heartbeat(group, member, { epoch = 0, topology, topologyEpoch = 0, tags, client = member }) {
    /** @param {string[]} names */
    const internal = (names) => list(names.map((name) => [text(name), int(4, 0), int(2, 0), list([]), NO_TAGS]));
    const subtopologies = topology?.map(({ sources = [], changelogs = [], writes = [], reads = [] }, id) => [
      [text(`${id}`), list(sources.map(text)), list([]), internal(changelogs)],
      [list(writes.map(text)), internal(reads), list([]), NO_TAGS],
    ]);
    const clientTags = tags ? list(Object.entries(tags).map((tag) => [tag.map(text), NO_TAGS])) : NULL;
    const response = await this.request(88, 0, client, [
      [text(group), text(member), int(4, epoch), int(4, 0), NULL, NULL, int(4, 600000)],
      subtopologies ? [STRUCT, int(4, topologyEpoch), list(subtopologies), NO_TAGS] : NO_STRUCT,
      Array(3).fill(subtopologies ? list([]) : NULL),
      [text(`process-of-${member}`), NO_STRUCT, clientTags, NULL, NULL, 0],
    ]);
    const error = response.readInt16BE(4);
    return { error, epoch: error ? 0 : response.readInt32BE(7 + response[7]) };
  }
}

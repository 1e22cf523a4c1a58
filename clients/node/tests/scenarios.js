/** Typical application test scenarios, using kafkajs. The Jest, Vitest and node:test files each run them. */

const assert = require('node:assert/strict');
const { Kafka, logLevel } = require('kafkajs');
const { Streamkeeper } = require('../streamkeeper.js');

/** @typedef {(run: () => Promise<unknown>) => unknown} Hook */

/**
 * @param {{
 *   beforeAll: Hook, beforeEach: Hook, afterAll: Hook,
 *   test: (name: string, run: () => Promise<void>) => unknown,
 * }} framework
 * @param {number} count how many times to repeat the test that checks for an empty server
 */
exports.defineTests = ({ beforeAll, beforeEach, afterAll, test }, count) => {
  const server = new Streamkeeper({ topics: ['orders:3'], settings: { 'auto.create.topics.enable': false } });
  beforeAll(() => server.start());
  beforeEach(() => server.reset());
  afterAll(() => server.stop());

  const client = () => new Kafka({ brokers: [server.bootstrap], logLevel: logLevel.NOTHING });

  /** @param {string[]} values */
  const produce = async (...values) => {
    const producer = client().producer();
    await producer.connect();
    await producer.send({ topic: 'orders', messages: values.map((value) => ({ value, partition: 0 })) });
    await producer.disconnect();
  };

  /**
   * Consumes `count` records as a group member, starting at the group's committed offsets.
   * @param {number} count
   */
  const consume = async (count) => {
    /** @type {string[]} */
    const values = [];
    const consumer = client().consumer({ groupId: 'billing' });
    await consumer.connect();
    await consumer.subscribe({ topic: 'orders', fromBeginning: true });
    await new Promise((resolve, reject) => {
      /** @param {import('kafkajs').EachMessagePayload} payload */
      const eachMessage = ({ message }) => {
        if (values.push(String(message.value)) === count) resolve(undefined);
        return Promise.resolve();
      };
      consumer.run({ eachMessage }).catch(reject);
    });
    await consumer.disconnect();
    return values;
  };

  const endOffset = async () => {
    const admin = client().admin();
    await admin.connect();
    const offsets = await admin.fetchTopicOffsets('orders');
    await admin.disconnect();
    return offsets.find(({ partition }) => partition === 0)?.high;
  };

  test('group resumes after crash', async () => {
    await produce('a', 'b');
    assert.deepEqual(await consume(2), ['a', 'b']);
    await server.crash();
    await produce('c');
    assert.deepEqual(await consume(1), ['c']);
  });

  test('waits return when condition is met', async () => {
    await produce('a', 'b');
    await server.waitForRecords('orders', 2);
    await assert.rejects(server.waitForRecords('orders', 3, 100), /orders/);
    assert.deepEqual(await consume(2), ['a', 'b']);
    await server.waitForGroup('billing', 'caught-up');
    await server.waitForGroup('billing', 'caught-up', { topic: 'orders' });
    await server.waitForGroup('billing', 'empty');
  });

  test('advancing the clock aborts open transaction', async () => {
    const producer = client().producer({ transactionalId: 'till', transactionTimeout: 60_000, maxInFlightRequests: 1 });
    await producer.connect();
    const transaction = await producer.transaction();
    await transaction.send({ topic: 'orders', messages: [{ value: 'never' }] });
    await server.advance(60_000);
    await assert.rejects(transaction.commit());
    await producer.disconnect();
  });

  test('restore returns to snapshot', async () => {
    await produce('a');
    await server.snapshot('one-order');
    await produce('b');
    await server.restore('one-order');
    assert.equal(await endOffset(), '1');
  });

  test('endTransaction commits, and fence rejects an unknown group', async () => {
    const producer = client().producer({ transactionalId: 'till', maxInFlightRequests: 1 });
    await producer.connect();
    await (await producer.transaction()).send({ topic: 'orders', messages: [{ value: 'a' }] });
    await server.endTransaction('till', true);
    await server.waitForRecords('orders', 1);
    await producer.disconnect();
    await assert.rejects(server.fence('billing', 'nobody'), /billing/);
  });

  test('producer retries after injected faults', async () => {
    await server.fault({ api: 'Produce', times: 2, error: 'NOT_LEADER_OR_FOLLOWER' });
    await server.fault({ api: 'Produce', delayMs: 10 });
    await produce('late');
    assert.equal(await server.faultsLeft(), 0);
    assert.equal(await endOffset(), '1');
  });

  test('creating an existing topic fails', async () => {
    const admin = client().admin();
    await admin.connect();
    assert.equal(await admin.createTopics({ topics: [{ topic: 'payments' }] }), true);
    assert.equal(await admin.createTopics({ topics: [{ topic: 'orders' }] }), false);
    assert.deepEqual((await admin.listTopics()).sort(), ['orders', 'payments']);
    await admin.disconnect();
  });

  for (let number = 0; number < count; number += 1) {
    test(`server is empty at start of each test (${String(number)})`, async () => {
      assert.equal(await endOffset(), '0');
      await produce('a');
      assert.equal(await endOffset(), '1');
    });
  }
};

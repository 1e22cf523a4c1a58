/** Tests that fail, overlap or are skipped. frameworks.test.mjs checks the output. */

const assert = require('node:assert/strict');
const { ClientRequest } = require('node:http');
const { Streamkeeper } = require('../../streamkeeper.js');

/** Prints the name or the outcome in each request that reports a test. */
const printReports = () => {
  const { end } = ClientRequest.prototype;
  /** @this {ClientRequest} @param {any[]} values */
  ClientRequest.prototype.end = function (...values) {
    if (this.path.startsWith('/test/v1/tests')) {
      const { name, outcome } = JSON.parse(values[0]);
      process.stderr.write(`reported: ${name ?? outcome}\n`);
    }
    return Reflect.apply(end, this, values);
  };
};

/** Returns a promise, and the function that resolves it. */
const signal = () => {
  let send = () => {};
  const received = new Promise((resolve) => (send = () => resolve(undefined)));
  return { send, received };
};

/**
 * @typedef {(name: string, run: () => Promise<void>, timeoutMs?: number) => unknown} Define
 * @param {import('../../index').Hooks & { describe: (name: string, define: () => void) => unknown }} hooks
 * @param {Define} test
 * @param {(name: string, define: (test: Define) => void) => unknown} concurrently
 */
exports.defineTests = (hooks, test, concurrently) => {
  printReports();
  const server = new Streamkeeper({ chaos: 7 }).register(hooks);
  // The hooks of node:test, which alone has `before`, have no time limit.
  const limit = hooks.before ? undefined : 60_000;

  hooks.describe('billing', () => {
    hooks.beforeEach(async () => {
      await server.produce('orders', 'a');
      await server.commit('billing', 'orders', 0, 0);
    }, limit);
    test('outlasts the time limit', () => server.waitForGroup('billing', 'caught-up'), 3000);
    test('passes', async () => assert.equal((await server.records('orders')).length, 1), 60_000);
  });

  hooks.describe('teardown', () => {
    hooks.afterEach(() => Promise.reject(new Error('in teardown')), limit);
    test('fails', async () => {}, 60_000);
  });

  concurrently('concurrent', (test) => {
    const [hasProduced, hasBegun, hasChecked] = [signal(), signal(), signal()];
    const keepsItsTopic = async () => {
      const topic = await server.uniqueTopic();
      await server.produce(topic, 'kept');
      hasProduced.send();
      // Two tests run at a time, so the third begins after the second has ended.
      await hasBegun.received;
      await assert.rejects(server.reset(), /would delete the data of concurrent tests/);
      process.stderr.write(`records: ${(await server.records(topic)).length}\n`);
      hasChecked.send();
    };
    test('first', keepsItsTopic, 60_000);
    test('second', () => hasProduced.received.then(() => assert.fail('in the second test')), 60_000);
    const beginsLate = async () => {
      hasBegun.send();
      await hasChecked.received;
    };
    test('third', beginsLate, 60_000);
  });
  return server;
};

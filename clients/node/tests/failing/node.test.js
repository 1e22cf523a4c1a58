const assert = require('node:assert/strict');
const hooks = require('node:test');
const { defineTests } = require('./define');

const { describe, test } = hooks;
/** @type {import('./define').Define} */
const withTimeout = (name, run, timeout) => test(name, { timeout }, run);
const server = defineTests(hooks, withTimeout, (name, define) =>
  describe(name, { concurrency: 2 }, () => define(withTimeout)),
);

// node:test runs no `afterEach` for this test, which must not count as running afterwards.
test('skips itself', (t) => t.skip());

test('parent', async (t) => {
  await t.test('produces', () => server.produce('orders', 'a'));
  await t.test('gets a reset', () => assert.rejects(server.records('orders'), /does not exist/));
});

test('parent with a topic', async (t) => {
  const topic = await server.uniqueTopic();
  await t.test('produces', () => server.produce(topic, 'a'));
  await t.test('finds the record', async () => assert.equal((await server.records(topic)).length, 1));
});

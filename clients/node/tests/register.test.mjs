/** Tests that share their data, because `register` does not reset the server. */

import * as hooks from 'vitest';
import { Streamkeeper } from '../streamkeeper.js';

const { beforeAll, expect, test } = hooks;
const server = new Streamkeeper().register(hooks, { reset: false });
let topic = '';

beforeAll(async () => {
  topic = await server.uniqueTopic();
  await server.produce(topic, 'kept');
});

test.for([1, 2])('test %i finds what beforeAll has created', async () => {
  expect(await server.records(topic)).toHaveLength(1);
});

test('the hooks outlast the slowest revocation', () => {
  const hook = hooks.vi.fn();
  new Streamkeeper().register({ beforeAll: hook, beforeEach: hook, afterEach: hook, afterAll: hook });
  expect(Math.min(...hook.mock.calls.map(([, limitMs]) => limitMs))).toBeGreaterThan(33_000);
});

test('a misspelled option is rejected', () => {
  // @ts-expect-error The option does not exist.
  expect(() => server.register(hooks, { rest: false })).toThrow("unknown option 'rest': expected reset");
});

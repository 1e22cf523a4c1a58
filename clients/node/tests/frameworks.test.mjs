/** Runs the tests in failing/ with each framework, and checks what the fixture prints and reports to the broker. */

import { exec } from 'node:child_process';
import { test } from 'vitest';

const COMMON = [
  ...['billing > outlasts the time limit', 'failed'],
  ...['billing > passes', 'passed'],
  ...['teardown > fails', 'failed'],
  ...['concurrent > first', 'failed'],
];
const SUBTESTS = ['skips itself', 'parent', 'parent > produces', 'parent > gets a reset', 'parent with a topic'];

test.concurrent.for([
  { command: 'npx jest --maxConcurrency 2 tests/failing/jest.test.js', more: [] },
  { command: 'npx vitest run --root tests/failing', more: ['is skipped', 'skipped'] },
  { command: 'node tests/failing/node.test.js', more: SUBTESTS.flatMap((name) => [name, 'passed']) },
])('$command', { timeout: 120_000 }, async ({ command, more }, { expect }) => {
  const env = { ...process.env, STREAMKEEPER_KEEP: '1' };
  /** @type {string} */
  const output = await new Promise((resolve) => exec(command, { env }, (_, out, errors) => resolve(out + errors)));
  const reports = [...output.matchAll(/^reported: (?:tests\/failing\/\w+\.test\.m?js > )?(.*)$/gm)];
  expect(reports.map(([, report]) => report)).toEqual([...COMMON, ...more]);
  expect(output).toContain('was waiting: billing has not caught up on partition orders-0');
  for (const part of ['billing (classic) is Empty', 'Web UI: http://', 'records: 1']) expect(output).toContain(part);
  expect(output.match(/seed 7/g)).toHaveLength(3);
});

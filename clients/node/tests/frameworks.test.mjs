/** Runs the tests in failing/ and explored/ with each framework, and checks what the fixture prints and reports. */

import { exec } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'vitest';
import { describeFailure } from '../failure.js';

const COMMON = [
  ...['billing > outlasts the time limit', 'failed'],
  ...['billing > passes', 'passed'],
  ...['teardown > fails', 'failed'],
  ...['concurrent > first', 'failed'],
];
const SUBTESTS = ['parent', 'parent > produces', 'parent > gets a reset', 'parent with a topic'];

test.concurrent.for([
  { command: 'npx jest --maxConcurrency 2 tests/failing/jest.test.js', more: [] },
  { command: 'npx vitest run --root tests/failing', more: ['is skipped', 'skipped'] },
  {
    command: 'node tests/failing/node.test.js',
    more: ['skips itself', 'skipped', ...SUBTESTS.flatMap((name) => [name, 'passed'])],
  },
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

test.concurrent.for([
  ['npx jest tests/explored/jest.test.js', "Error at hooks.expect(['a book']).toEqual([]);"],
  ['npx jest tests/explored/jest29.test.js', 'Error at hooks.expect(\'a book\').toMatchInlineSnapshot(`"a lamp"`);'],
  ['npx vitest run --root tests/explored', "AssertionError at hooks.expect(['a book']).toEqual([]);"],
  ['node tests/explored/node.test.js', "AssertionError at assert.deepEqual(['a book'], []);"],
])('%s', { timeout: 120_000 }, async ([command, check], { expect }) => {
  /** @type {string} */
  const output = await new Promise((resolve) => exec(command, (_, out, errors) => resolve(out + errors)));
  const [long, passes, compares] = [...output.matchAll(/^ended: (.*)$/gm)].map(([, body]) => JSON.parse(body));
  expect(long.check).toContain("Error at assert.fail( 'x'.repeat(9000) );");
  expect(long.failure).toMatch(/[^x]x{6000,7000}\nat .*define\.js:\d+/);
  expect(passes).toEqual({ outcome: 'passed' });
  expect(compares).toEqual({ outcome: 'failed', check, failure: expect.stringMatching(/a book.*\nat /s) });
});

test.concurrent.for([
  ['npx jest tests/explored/jest.test.js', 'jest.test.js'],
  ['npx vitest run --root tests/explored', 'vitest.test.mjs'],
])('%s runs only the selected test', { timeout: 120_000 }, async ([command, file], { expect, onTestFinished }) => {
  const directory = mkdtempSync(join(tmpdir(), 'chaos-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'selection'), `only\ntests/explored/${file} > passes\n`);
  const env = { ...process.env, STREAMKEEPER_CHAOS_DIR: directory };
  /** @type {[Error | null, string]} */
  const [error, output] = await new Promise((resolve) =>
    exec(command, { env }, (error, _, text) => resolve([error, text])),
  );
  expect(error).toBeNull();
  expect(output.match(/^ended: .*$/gm)).toEqual(['ended: {"outcome":"passed"}']);
});

test('each wrapped error has a line in the check', ({ expect }) => {
  const error = new AggregateError([new RangeError()], '', { cause: new TypeError() });
  const lines = describeFailure(error, '.').check.split('\n');
  expect(lines.map((line) => line.split(' ')[0])).toEqual(['AggregateError', 'RangeError', 'TypeError']);
});

/** What `streamkeeper chaos` learns about a test that stops its broker. */

import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, vi } from 'vitest';
import { RunningTests } from '../running.js';

test('a test has passed at the stop, and a later failure is named', async ({ expect, onTestFinished }) => {
  const directory = mkdtempSync(join(tmpdir(), 'chaos-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  vi.stubEnv('STREAMKEEPER_CHAOS_DIR', directory);
  const report = vi.fn(async () => ({ id: 1, explored: true }));
  const tests = new RunningTests({ reset: async () => {}, cleanUp: async () => {}, report });
  for (const outcome of /** @type {const} */ (['passed', 'failed'])) {
    const running = { name: `has ${outcome}`, outcome: () => outcome };
    await tests.begin(running);
    await tests.beforeStop();
    await tests.end(running);
    expect(report).toHaveBeenLastCalledWith('/test/v1/tests/1/end', { outcome: 'passed' });
  }
  expect(readFileSync(join(directory, 'other-failures'), 'utf8')).toBe('has failed\n');
});

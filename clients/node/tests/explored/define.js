/** Tests that fail under `streamkeeper chaos`. frameworks.test.mjs checks the output. */

const assert = require('node:assert/strict');
const { registerHooks } = require('../../frameworks.js');
const { RunningTests } = require('../../running.js');

/**
 * @param {import('../../index').Hooks} hooks
 * @param {(name: string, run: () => Promise<void>) => unknown} test
 */
exports.defineTests = (hooks, test) => {
  const nothing = async () => {};
  const tests = new RunningTests({
    reset: nothing,
    cleanUp: nothing,
    report: async (path, body) => {
      if (path.endsWith('/end')) process.stderr.write(`ended: ${JSON.stringify(body)}\n`);
      return { id: 1, explored: true };
    },
  });
  const [begin, end] = [tests.begin.bind(tests), tests.end.bind(tests)];
  registerHooks(hooks, { start: nothing, stop: nothing, explain: async () => '', begin, end }, 60_000);

  test('has a long message', async () => {
    // prettier-ignore
    assert.fail(
      'x'.repeat(9000)
    );
  });
  test('passes', nothing);
};

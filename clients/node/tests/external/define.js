const { Streamkeeper } = require('../../streamkeeper.js');

/**
 * Defines one test that passes against another Kafka, and two that are skipped.
 * @param {import('../../index').Hooks & Record<'describe' | 'test', (name: string, run: () => void) => unknown>} hooks
 */
exports.defineTests = (hooks) => {
  hooks.describe('orders', () => {
    const server = new Streamkeeper({ topics: ['orders'] }).register(hooks);
    hooks.test('need the clock', () => server.advance(1000));
    hooks.test('arrive', () => server.produce('orders', 'a book'));
  });

  hooks.describe('a setting', () => {
    new Streamkeeper({ settings: { 'log.retention.ms': 1 } }).register(hooks);
    hooks.test('needs its own broker', () => undefined);
  });
};

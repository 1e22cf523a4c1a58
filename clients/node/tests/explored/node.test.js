const assert = require('node:assert/strict');
const hooks = require('node:test');
const { defineTests } = require('./define');

defineTests(hooks, hooks.test);

hooks.test('compares', () => {
  assert.deepEqual(['a book'], []);
});

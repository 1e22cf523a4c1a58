const hooks = require('@jest/globals');
const { defineTests } = require('./define');

defineTests(hooks, hooks.test);

hooks.test('compares', () => {
  hooks.expect(['a book']).toEqual([]);
});

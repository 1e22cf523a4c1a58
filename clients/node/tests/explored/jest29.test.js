const hooks = require('@jest/globals');
const { defineTests } = require('./define');

// Before version 30, Jest does not share its event handlers, so a test ends in `afterEach`.
Reflect.set(globalThis, Symbol.for('EVENT_HANDLERS'), undefined);
defineTests(hooks, hooks.test);

hooks.test('compares', () => {
  hooks.expect('a book').toMatchInlineSnapshot(`"a lamp"`);
});

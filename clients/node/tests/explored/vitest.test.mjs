import * as hooks from 'vitest';
import { defineTests } from './define.js';

defineTests(hooks, hooks.test);

hooks.test('compares', () => {
  hooks.expect(['a book']).toEqual([]);
});

import js from '@eslint/js';

export default [
  { ignores: ['dist'] },
  js.configs.recommended,
  // What is not defined, tsc finds.
  { rules: { 'no-undef': 'off' } },
];

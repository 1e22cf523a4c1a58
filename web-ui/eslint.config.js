import js from '@eslint/js';

export default [
  { ignores: ['dist'] },
  js.configs.recommended,
  // tsc already reports undefined names.
  { rules: { 'no-undef': 'off' } },
];

import js from '@eslint/js';

export default [
  { ignores: ['vendor/*.js', '!vendor/build.js'] },
  js.configs.recommended,
  // What is not defined, tsc finds.
  { rules: { 'no-undef': 'off' } },
];

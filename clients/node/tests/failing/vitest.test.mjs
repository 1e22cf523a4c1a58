import * as vitest from 'vitest';
import { defineTests } from './define.js';

const { describe, test } = vitest;
defineTests(vitest, test, (name, define) => describe.concurrent(name, () => define(test)));

test('is skipped', ({ skip }) => skip());

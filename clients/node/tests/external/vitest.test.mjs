import * as vitest from 'vitest';
import { defineTests } from './define.js';

defineTests(vitest);

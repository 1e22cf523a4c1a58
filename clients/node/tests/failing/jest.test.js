const jestGlobals = require('@jest/globals');
const { defineTests } = require('./define');

const { describe, test } = jestGlobals;
defineTests(jestGlobals, test, (name, define) => describe(name, () => define(test.concurrent)));

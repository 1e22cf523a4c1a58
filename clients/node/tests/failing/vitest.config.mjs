export default { test: { include: ['vitest.test.mjs'], maxConcurrency: 2 } };

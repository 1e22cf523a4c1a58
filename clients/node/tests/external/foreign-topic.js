const { spawnSync } = require('node:child_process');
const framework = require('node:test');
const { Streamkeeper } = require('../../streamkeeper.js');

const server = new Streamkeeper().register(framework);

framework.test('pays', () => {
  spawnSync(String(process.env.STREAMKEEPER_BINARY), ['produce', 'payments', '-b', server.bootstrap], { input: '1' });
});

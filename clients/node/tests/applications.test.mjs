/** Applications that run as processes. */

import * as vitest from 'vitest';
import { Streamkeeper } from '../streamkeeper.js';

const { expect, test } = vitest;
const server = new Streamkeeper().register(vitest);

test('an application gets its options and its own address', { timeout: 120_000 }, async () => {
  const script = `const { env } = process;
    console.log(path.basename(process.cwd()), env.KAFKA === env.STREAMKEEPER_BOOTSTRAP);
    process.exitCode = 3;`;
  const options = { env: { KAFKA: server.bootstrap }, cwd: 'tests', restartOnFailure: true };
  const application = await server.run([process.execPath, '-e', script], options);
  expect(await application.waitForExit(100_000)).toBe(3);
  expect((await server.explain()).match(/tests .*true/g)).toHaveLength(11);
});

test('a test kills, starts and stops an application', { timeout: 60_000 }, async () => {
  const application = await server.run([process.execPath, '-e', 'setTimeout(() => {}, 600_000)']);
  await expect(application.waitForExit(0)).rejects.toThrow('still running');
  await application.kill();
  await application.start();
  expect(await application.stop()).toBeGreaterThan(128);
  await application.close();
  await expect(application.start()).rejects.toThrow('was closed');
  await expect(server.run(['no-such-program'])).rejects.toThrow('cannot run "no-such-program"');
});

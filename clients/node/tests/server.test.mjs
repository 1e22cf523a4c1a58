/** Server startup and shutdown. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Kafka, logLevel } from 'kafkajs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Streamkeeper } from '../streamkeeper.js';

vi.setConfig({ testTimeout: 120_000 });

/** @param {string} address */
const isOpen = async (address) => {
  const socket = connect(Number(address.split(':')[1]), '127.0.0.1');
  try {
    await once(socket, 'connect');
    return true;
  } catch {
    return false;
  } finally {
    socket.destroy();
  }
};

/** Occupies a free port until the returned server is closed. */
const occupyPort = async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = /** @type {import('node:net').AddressInfo} */ (server.address());
  return { server, address: `127.0.0.1:${String(port)}` };
};

/** Makes servers create their data directories in a new directory, and returns a function that lists them. */
const watchDataDirectories = () => {
  const directory = mkdtempSync(join(tmpdir(), 'server-test-'));
  for (const name of ['TMPDIR', 'TMP']) vi.stubEnv(name, directory);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    rmSync(directory, { recursive: true });
  });
  return () => readdirSync(directory);
};

test('stop deletes the data', async () => {
  const dataDirectories = watchDataDirectories();
  const server = await new Streamkeeper({ topics: ['orders'] }).start();
  expect(dataDirectories()).not.toEqual([]);
  await server.stop();
  expect(dataDirectories()).toEqual([]);
});

test.each(['wait', 'end'])('server exits with the test process (%s)', async (mode) => {
  const dataDirectories = watchDataDirectories();
  const code = `new (require('.').Streamkeeper)().start().then((server) => {
    console.log(server.bootstrap);
    if ('${mode}' === 'wait') setInterval(() => {}, 1000);
  })`;
  // Some CI servers run tests under nohup.
  const [program, ...rest] = [...(process.platform === 'win32' ? [] : ['nohup']), process.execPath, '-e', code];
  const tests = spawn(program, rest, { stdio: ['ignore', 'pipe', 'inherit'] });
  const address = String((await once(createInterface(tests.stdout), 'line'))[0]);
  if (mode === 'wait') {
    expect(await isOpen(address)).toBe(true);
    tests.kill('SIGKILL');
  }
  await vi.waitFor(async () => {
    expect(await isOpen(address)).toBe(false);
    expect(dataDirectories()).toEqual([]);
  }, 60_000);
});

test('client can start before server', async () => {
  const { server: taken, address } = await occupyPort();
  taken.close();
  const producer = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING }).producer();
  const connected = producer.connect();
  const server = await new Streamkeeper({ listen: address }).start();
  expect(server.bootstrap).toBe(address);
  await connected;
  await producer.send({ topic: 'orders', messages: [{ value: 'early' }] });
  await producer.disconnect();
  await server.stop();
  expect(await isOpen(address)).toBe(false);
});

test('startup errors report the cause', async () => {
  const { server: taken, address } = await occupyPort();
  await expect(new Streamkeeper({ listen: address }).start()).rejects.toThrow(/in use|os error 10048/);
  taken.close();
  const misconfigured = new Streamkeeper({ settings: { 'num.partitions': 'x' } });
  await expect(misconfigured.start()).rejects.toThrow('Invalid value x for configuration num.partitions');
  const missing = new Streamkeeper({ binary: '/nowhere/streamkeeper' });
  await expect(missing.start()).rejects.toThrow(/\/nowhere\/streamkeeper.*cargo install/);
  await expect(missing.reset()).rejects.toThrow('has not been started');
});

test('schema registry is served on request', async () => {
  const servers = [new Streamkeeper(), new Streamkeeper({ schemaRegistry: true })];
  for (const server of servers) onTestFinished(() => server.stop());
  const [without, server] = await Promise.all(servers.map((server) => server.start()));
  expect(() => without.schemaRegistryUrl()).toThrow('pass schemaRegistry: true');
  const subjects = `${server.schemaRegistryUrl()}/subjects`;
  const headers = { 'content-type': 'application/json', connection: 'close' };
  const list = async () => (await fetch(subjects, { headers })).json();
  const body = JSON.stringify({ schema: '"string"' });
  await fetch(`${subjects}/orders-value/versions`, { method: 'POST', headers, body });
  expect(await list()).toEqual(['orders-value']);
  await server.reset();
  expect(await list()).toEqual([]);
});

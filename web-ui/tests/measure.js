// Measures the cost of the web UI and of scrapes with 1,000 streams groups and 100,000 offsets. Run by `benches/web-ui`.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, get } from 'node:http';
import { setTimeout } from 'node:timers/promises';
import { Worker, isMainThread, parentPort, workerData } from 'node:worker_threads';
import { quantiles, timed } from './timing.js';

const GROUPS = 1000;
const TOPICS = 100;
const PARTITIONS = 100;
const ROUNDS = 4;
const ROUND_MS = 6000;
/** Pause before and after each navigation, so that browser automation does not compete with the page load for CPU. */
const SETTLE_MS = 800;

/** @type {(url: string) => Promise<void>} */
async function read(url) {
  const [response] = await once(get(url), 'response');
  assert.equal(response.statusCode, 200);
  await once(response.resume(), 'end');
}

/** @typedef {Awaited<ReturnType<typeof import('./harness.js').start>>} Harness */

/** Records the time from the start of navigation until the first row is painted and until it is displayed. */
const TIMING = `window.drawn = new Promise((done) => {
  new PerformanceObserver((list) => list.getEntries().forEach(({ paintTime, startTime }) => done({ paintTime, startTime })))
    .observe({ type: 'element' });
  new MutationObserver(() => document.querySelector('tbody small')?.setAttribute('elementtiming', 'row'))
    .observe(document, { childList: true, subtree: true });
})`;

/**
 * Measures the load time of the group list in a new tab (cold) and again in the same tab (warm). Runs alternate with a
 * one-word page, which shows the browser's own overhead.
 * @param {Harness} harness
 */
async function loadTime({ page, url }) {
  const baseline = createServer((_, response) => response.end('<!doctype html><p elementtiming="word">word'));
  await once(baseline.listen(0, '127.0.0.1'), 'listening');
  const { port } = /** @type {import('node:net').AddressInfo} */ (baseline.address());
  const views = Object.entries({ 'group list': url, 'one-word baseline': `http://127.0.0.1:${port}/` });
  /** @type {Record<string, { paintTime: number, startTime: number }[]>} */
  const times = {};
  for (let round = 0; round < 11 * views.length; round++) {
    const [name, address] = views[round % views.length];
    const tab = await page.context().newPage();
    await tab.addInitScript(TIMING);
    for (const cacheState of ['cold', 'warm']) {
      await setTimeout(SETTLE_MS);
      await tab.goto(address);
      await setTimeout(SETTLE_MS);
      (times[`${name}, ${cacheState}`] ??= []).push(await tab.evaluate('drawn'));
      await tab.goto('about:blank');
    }
    await tab.close();
  }
  baseline.close();
  for (const [name, all] of Object.entries(times)) {
    const [painted, displayed] = [all.map((time) => time.paintTime), all.map((time) => time.startTime)];
    console.log(`${name}: painted ${quantiles(painted, [50, 100])}; displayed ${quantiles(displayed, [50, 100])}`);
  }
}

/** @param {Harness} harness */
async function cpuUsage({ page, url, server }) {
  // User and system CPU time, in hundredths of a second.
  const ticks = () =>
    readFileSync(`/proc/${server.pid}/stat`, 'utf8')
      .split(' ')
      .slice(13, 15)
      .reduce((sum, part) => sum + Number(part), 0);
  for (const [name, address] of Object.entries({
    'the group list': url,
    'a group': `${url}#/group?id=group-0`,
    'a blank tab': 'about:blank',
  })) {
    await page.goto(address);
    const before = ticks();
    await setTimeout(20000);
    console.log(`server with ${name} open: ${(ticks() - before) / 20} % of one core`);
  }
}

/** @type {(harness: Harness, epoch: number) => Promise<void>} */
async function heartbeats({ url, wire }, epoch) {
  const pages = Array.from(
    { length: 50 },
    (_, index) => url + (index % 2 ? 'api/groups' : `api/group?id=group-${index}`),
  );
  const loads = Object.entries({
    alone: [],
    'with 50 open tabs': pages,
    'with one scrape per second': [`${url}metrics`],
  });
  const times = loads.map(() => /** @type {number[]} */ ([]));
  for (let round = 0; round < ROUNDS * loads.length; round++) {
    const worker = new Worker(new URL(import.meta.url), { workerData: loads[round % loads.length][1] });
    await once(worker, 'message');
    for (const end = Date.now() + ROUND_MS; Date.now() < end; await setTimeout(1)) {
      times[round % loads.length].push(
        await timed(async () => assert.equal((await wire.heartbeat('group-0', 'member', { epoch })).error, 0)),
      );
    }
    await worker.terminate();
  }
  loads.forEach(([name], index) => console.log(`heartbeats ${name}: ${quantiles(times[index], [50, 99, 99.9])}`));
}

async function measure() {
  const topics = Array.from({ length: TOPICS }, (_, index) => `topic-${index}`);
  const harness = await (
    await import('./harness.js')
  ).start({
    'create.topics': topics.map((topic) => `${topic}:${PARTITIONS}`).join(';'),
    'group.streams.initial.rebalance.delay.ms': 0,
  });
  harness.produce(
    topics[0],
    Array.from({ length: 5000 }, (_, index) => `${index}`),
  );
  let epoch = 0;
  for (let index = 0; index < GROUPS; index++) {
    const [group, topic] = [`group-${index}`, topics[index % TOPICS]];
    await harness.wire.commit(group, topic, Array(PARTITIONS).fill(0));
    ({ epoch } = await harness.wire.heartbeat(group, 'member', { topology: [{ sources: [topic] }] }));
  }
  await setTimeout(12000);
  const scrapes = [];
  for (let round = 0; round < 50; round++) scrapes.push(await timed(() => read(`${harness.url}metrics`)));
  console.log(`scrape: ${quantiles(scrapes, [50, 100])}`);
  await loadTime(harness);
  await heartbeats(harness, epoch);
  await cpuUsage(harness);
  await harness.stop();
}

/** Requests each URL once per second, like an open tab of the web UI. @param {string[]} urls */
async function load(urls) {
  for (const url of urls) {
    await read(url);
    setInterval(() => read(url), 1000);
    await setTimeout(1000 / urls.length);
  }
  parentPort?.postMessage('started');
}

await (isMainThread ? measure() : load(workerData));

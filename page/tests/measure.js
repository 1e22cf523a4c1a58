// What the page and scrapes cost with 1,000 streams groups and 100,000 offsets; `benches/page` runs it.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, get } from 'node:http';
import { setTimeout } from 'node:timers/promises';
import { Worker, isMainThread, parentPort, workerData } from 'node:worker_threads';

const GROUPS = 1000;
const TOPICS = 100;
const PARTITIONS = 100;
const ROUNDS = 4;
const ROUND_MS = 6000;
/** Before and after a navigation, so that steering the browser takes nothing from it. */
const QUIET_MS = 800;

/** @type {(url: string) => Promise<void>} */
async function read(url) {
  const [answer] = await once(get(url), 'response');
  assert.equal(answer.statusCode, 200);
  await once(answer.resume(), 'end');
}

/** @type {(values: number[], shares: number[]) => string} */
const quantiles = (values, shares) =>
  shares
    .map(
      (share) =>
        `p${share} ${values.toSorted((one, other) => one - other)[Math.ceil((values.length * share) / 100) - 1].toFixed(2)} ms`,
    )
    .join(', ');

/** @type {(work: () => Promise<unknown>) => Promise<number>} */
async function timed(work) {
  const began = performance.now();
  await work();
  return performance.now() - began;
}

/** @typedef {Awaited<ReturnType<typeof import('./world.js').start>>} World */

/** When the browser has painted the first row, and when that is on the screen, from the start of the navigation. */
const TIMING = `window.drawn = new Promise((done) => {
  new PerformanceObserver((list) => list.getEntries().forEach(({ paintTime, startTime }) => done({ paintTime, startTime })))
    .observe({ type: 'element' });
  new MutationObserver(() => document.querySelector('tbody small')?.setAttribute('elementtiming', 'row'))
    .observe(document, { childList: true, subtree: true });
})`;

/**
 * In a new tab, whose process has yet to load fonts and scripts, and then once more in that tab. A page of one word takes
 * turns with ours, and shows what the browser needs by itself.
 * @param {World} world
 */
async function firstView({ page, url }) {
  const word = createServer((_, answer) => answer.end('<!doctype html><p elementtiming="word">word'));
  await once(word.listen(0, '127.0.0.1'), 'listening');
  const { port } = /** @type {import('node:net').AddressInfo} */ (word.address());
  const views = Object.entries({ 'first view': url, 'a page of one word': `http://127.0.0.1:${port}/` });
  /** @type {Record<string, { paintTime: number, startTime: number }[]>} */
  const times = {};
  for (let round = 0; round < 11 * views.length; round++) {
    const [name, address] = views[round % views.length];
    const tab = await page.context().newPage();
    await tab.addInitScript(TIMING);
    for (const where of ['in a new tab', 'again in that tab']) {
      await setTimeout(QUIET_MS);
      await tab.goto(address);
      await setTimeout(QUIET_MS);
      (times[`${name}, ${where}`] ??= []).push(await tab.evaluate('drawn'));
      await tab.goto('about:blank');
    }
    await tab.close();
  }
  word.close();
  for (const [name, all] of Object.entries(times)) {
    const [painted, shown] = [all.map((time) => time.paintTime), all.map((time) => time.startTime)];
    console.log(`${name}: painted ${quantiles(painted, [50, 100])}; on the screen ${quantiles(shown, [50, 100])}`);
  }
}

/** @param {World} world */
async function processor({ page, url, server }) {
  // User and system time, in hundredths of a second.
  const ticks = () =>
    readFileSync(`/proc/${server.pid}/stat`, 'utf8')
      .split(' ')
      .slice(13, 15)
      .reduce((sum, part) => sum + Number(part), 0);
  for (const [name, address] of Object.entries({
    'the list': url,
    'a group': `${url}#/group?id=group-0`,
    'no page': 'about:blank',
  })) {
    await page.goto(address);
    const before = ticks();
    await setTimeout(20000);
    console.log(`server with ${name} open: ${(ticks() - before) / 20} % of a core`);
  }
}

/** @type {(world: World, epoch: number) => Promise<void>} */
async function heartbeats({ url, wire }, epoch) {
  const pages = Array.from(
    { length: 50 },
    (_, index) => url + (index % 2 ? 'api/groups' : `api/group?id=group-${index}`),
  );
  const loads = Object.entries({
    alone: [],
    'beside 50 pages': pages,
    'beside a scrape each second': [`${url}metrics`],
  });
  const times = loads.map(() => /** @type {number[]} */ ([]));
  for (let round = 0; round < ROUNDS * loads.length; round++) {
    const others = new Worker(new URL(import.meta.url), { workerData: loads[round % loads.length][1] });
    await once(others, 'message');
    for (const end = Date.now() + ROUND_MS; Date.now() < end; await setTimeout(1)) {
      times[round % loads.length].push(
        await timed(async () => assert.equal((await wire.heartbeat('group-0', 'member', { epoch })).error, 0)),
      );
    }
    await others.terminate();
  }
  loads.forEach(([name], index) => console.log(`heartbeats ${name}: ${quantiles(times[index], [50, 99, 99.9])}`));
}

async function measure() {
  const topics = Array.from({ length: TOPICS }, (_, index) => `topic-${index}`);
  const world = await (
    await import('./world.js')
  ).start({
    'create.topics': topics.map((topic) => `${topic}:${PARTITIONS}`).join(';'),
    'group.streams.initial.rebalance.delay.ms': 0,
  });
  world.produce(
    topics[0],
    Array.from({ length: 5000 }, (_, index) => `${index}`),
  );
  let epoch = 0;
  for (let index = 0; index < GROUPS; index++) {
    const [group, topic] = [`group-${index}`, topics[index % TOPICS]];
    await world.wire.commit(group, topic, Array(PARTITIONS).fill(0));
    ({ epoch } = await world.wire.heartbeat(group, 'member', { topology: [{ sources: [topic] }] }));
  }
  await setTimeout(12000);
  const scrapes = [];
  for (let round = 0; round < 50; round++) scrapes.push(await timed(() => read(`${world.url}metrics`)));
  console.log(`scrape: ${quantiles(scrapes, [50, 100])}`);
  await firstView(world);
  await heartbeats(world, epoch);
  await processor(world);
  await world.end();
}

/** Asks for each once a second, as a page does. @param {string[]} urls */
async function load(urls) {
  for (const url of urls) {
    await read(url);
    setInterval(() => read(url), 1000);
    await setTimeout(1000 / urls.length);
  }
  parentPort?.postMessage('under way');
}

await (isMainThread ? measure() : load(workerData));

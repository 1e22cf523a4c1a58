// Measures a search for one Avro order in Chromium, and its effect on heartbeats. Run by `benches/record-search`.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { Worker, isMainThread, parentPort, workerData } from 'node:worker_threads';
import { ORDER_SCHEMA, order } from './orders.js';
import { quantiles, timed } from './timing.js';
import { Wire } from './wire.js';

const ORDERS = Number(process.env.ORDERS ?? 1000000);
const ROUNDS = Number(process.env.ROUNDS ?? 5);
const ORDERS_PER_REQUEST = 10000;
/** The search starts at the newest record, so it reads nearly the whole topic before it finds this order. */
const WANTED = 1884;
const SEARCH_TEXT = `order ${WANTED}`;
const IDLE_MS = 3000;

/** Follows a first-time user from the start page to the search box. @type {(page: import('playwright-core').Page, url: string) => Promise<void>} */
async function openTopic(page, url) {
  await page.goto(url);
  for (const name of ['Topics', 'orders']) await page.getByRole('link', { name, exact: true }).click();
  await page.locator('table[aria-label=Records]').waitFor();
}

/** Searches, and waits in the page, because polling from outside would add load. @param {import('playwright-core').Page} page */
async function searchInBrowser(page) {
  await page.getByRole('searchbox').fill(SEARCH_TEXT);
  await page.keyboard.press('Enter');
  const isComplete = () => document.querySelector('[role=status]')?.textContent === 'Search complete.';
  await page.waitForFunction(isComplete, null, { polling: 50 });
}

/** Sends the same requests without a browser, which separates the broker's load from Chromium's. @param {string} url */
async function searchOverHttp(url) {
  const path = `${url}api/browse?topic=orders&q=${encodeURIComponent(SEARCH_TEXT)}`;
  let page = await (await fetch(path)).json();
  while (page.remaining) page = await (await fetch(`${path}&cursor=${page.next}`)).json();
}

async function measure() {
  assert.ok(ORDERS > WANTED && ROUNDS > 0, `ORDERS must exceed ${WANTED}, and ROUNDS must be positive`);
  const { start, rows, expectText } = await import('./harness.js');
  const settings = { 'create.topics': 'orders:6:retention.ms=-1', 'group.streams.initial.rebalance.delay.ms': 0 };
  const { page, url, bootstrap, append, register, stop } = await start(settings, [
    '--test-control',
    '--schema-registry',
    '127.0.0.1:0',
  ]);
  const schemaId = await register('orders-value', ORDER_SCHEMA);
  for (let first = 0; first < ORDERS; first += ORDERS_PER_REQUEST) {
    const length = Math.min(ORDERS_PER_REQUEST, ORDERS - first);
    await append(
      'orders',
      Array.from({ length }, (_, index) => ({ ...order(schemaId, first + index), partition: index % 6 })),
    );
  }
  const member = new Worker(new URL(import.meta.url), { workerData: bootstrap });
  await once(member, 'message');
  /** Returns the heartbeat latencies since the previous call. @returns {Promise<number[]>} */
  const takeLatencies = async () => {
    member.postMessage('take');
    return (await once(member, 'message'))[0];
  };
  const phases = Object.entries({
    'no search': () => setTimeout(IDLE_MS),
    'search without a browser': () => searchOverHttp(url),
    'search in Chromium': () => searchInBrowser(page),
  }).map(([name, run]) => ({
    name,
    run,
    times: /** @type {number[]} */ ([]),
    latencies: /** @type {number[][]} */ ([]),
  }));
  const navigations = [];
  for (let round = 0; round < ROUNDS; round++) {
    await page.goto('about:blank');
    navigations.push(await timed(() => openTopic(page, url)));
    await setTimeout(IDLE_MS);
    for (const { run, times, latencies } of phases) {
      await takeLatencies();
      times.push(await timed(run));
      latencies.push(await takeLatencies());
    }
    await expectText(page, rows('Records'), new RegExp(`^.*"orderId":${WANTED},.*$`));
  }
  console.log(`${ORDERS} orders; start page to search box: ${quantiles(navigations, [50, 100])}`);
  for (const { name, times, latencies } of phases) {
    const all = latencies.flat();
    console.log(
      `${name}: takes ${quantiles(times, [50, 100])}; ${all.length} heartbeats: ${quantiles(all, [50, 99, 99.9])}`,
    );
  }
  await member.terminate();
  await stop();
}

/** Sends heartbeats from a thread of its own, so that browser automation does not delay them. @param {string} bootstrap */
async function heartbeats(bootstrap) {
  const wire = new Wire(bootstrap);
  const { epoch } = await wire.heartbeat('group', 'member', { topology: [{ sources: ['orders'] }] });
  /** @type {number[]} */
  const latencies = [];
  parentPort?.on('message', () => parentPort?.postMessage(latencies.splice(0)));
  parentPort?.postMessage('started');
  for (let current = epoch; ; await setTimeout(1)) {
    const beat = async () => {
      const response = await wire.heartbeat('group', 'member', { epoch: current });
      assert.equal(response.error, 0);
      current = response.epoch;
    };
    latencies.push(await timed(beat));
  }
}

await (isMainThread ? measure() : heartbeats(workerData));

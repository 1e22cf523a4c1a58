// Watches a real Kafka Streams application in the web UI while a second instance takes over half of its tasks.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { checkAppearance, rows, expectText, start, until } from './harness.js';

const JAVA = fileURLToPath(new URL('../../tests/interop/java/target', import.meta.url));

/** @type {(context: import('node:test').TestContext, bootstrap: string, name: string) => NodeJS.WritableStream} */
function startInstance(context, bootstrap, name) {
  const directory = mkdtempSync(`${tmpdir()}/shop-`);
  const options = [
    '-Xmx256m',
    '-Dorg.slf4j.simpleLogger.defaultLogLevel=error',
    '-XX:TieredStopAtLevel=1',
    '-XX:+UseSerialGC',
    `-Djava.io.tmpdir=${directory}`,
  ];
  const classes = `${JAVA}/classes:${JAVA}/client-4.4.0/*:${JAVA}/lib/*`;
  const java = spawn('java', [...options, '-cp', classes, 'streamkeeper.Shop', bootstrap, name, directory], {
    stdio: ['pipe', 'ignore', 'inherit'],
  });
  java.on('exit', () => rmSync(directory, { recursive: true }));
  context.after(() => void java.stdin.end());
  return java.stdin;
}

test('shows tasks moving to a second instance and their restore progress', async (context) => {
  const { page, url, bootstrap, browserErrors, produce, stop } = await start({
    'create.topics': 'orders:4;order-totals:4',
    'group.streams.topology.description.plugin.class': 'embedded',
    'group.streams.min.task.offset.interval.ms': 100,
    'group.streams.task.offset.interval.ms': 500,
    'group.streams.num.standby.replicas': 1,
    // The default assignor would not let an active task restore.
    'group.streams.assignor': 'sticky',
  });
  startInstance(context, bootstrap, 'shop-1');
  context.after(stop);
  /** @param {number} length */
  const produceOrders = (length) =>
    produce(
      'orders',
      Array.from({ length }, (_, index) => `customer-${index}`),
    );
  produceOrders(40000);

  await page.goto(url);
  await page.locator(rows('Groups')).getByRole('link', { name: 'shop' }).click();
  await expectText(
    page,
    '.box.topic',
    /^SOURCE orders 4 .*\nREPARTITION totals-repartition 4 .*\nSINK order-totals 4 .*\nCHANGELOG totals-changelog 4 .*$/,
  );
  await expectText(
    page,
    '.subtopology',
    /^Subtopology 0 4 tasks .*key-select.* 0_3 A\nSubtopology 1 4 tasks .*aggregate.* totals 1_0 A 1_1 A 1_2 A 1_3 A$/,
  );
  assert.equal((await fetch(`${url}topics/shop-totals-changelog/wait?records=40000&timeout_ms=120000`)).status, 200);

  const second = startInstance(context, bootstrap, 'shop-2');
  await expectText(page, rows('Tasks'), /B shop-2.* moved from shop-1/);
  const [, task, first] = await expectText(page, rows('Tasks'), /^(1_\d) totals \d B shop-2 restoring ([1-9]\d?) %/m);
  produceOrders(3000);
  await until(async () => {
    const [, now] = await expectText(
      page,
      rows('Tasks'),
      new RegExp(`^${task} .* restoring (\\d+) % · [\\d,]+ remaining`, 'm'),
    );
    assert.ok(Number(now) > Number(first) + (process.env.SCREENSHOTS ? 30 : 0));
  });
  await expectText(page, '.task:has(progress)', new RegExp(`^${task} B`, 'm'));
  const series = new RegExp(`restore_lag{group="shop",role="active",task="${task}"} [1-9]`);
  await until(async () => assert.match(await (await fetch(`${url}metrics`)).text(), series));
  await expectText(page, '.timeline', /shop-2 \(.{5}\) joined/);
  await page.getByRole('button', { name: 'Live' }).click();
  await checkAppearance(page, 'streams');
  await page.getByRole('button', { name: 'Paused' }).click();

  second.write('hurry\n');
  await expectText(page, '.task:has(progress)', /^$/);
  await expectText(page, '.instances li', /^A shop-1 4 active · 2 standby.*\nB shop-2 4 active · 2 standby/);

  // Searching for partition 3 of the store finds the same instance that `explain` reports.
  /** @type {{ tasks: { subtopology: string, partitions: number[], role: string, member: string }[], members: { id: string, client_id: string }[] }} */
  const { tasks, members } = await (await fetch(`${url}groups/shop/explain`)).json();
  const assignment = tasks.find(
    ({ subtopology, partitions, role }) => subtopology === '1' && role === 'active' && partitions.includes(3),
  );
  const owner = members.find(({ id }) => id === assignment?.member)?.client_id.slice(0, 6);
  await page.getByPlaceholder('Store, partition').fill('totals 3');
  await expectText(page, rows('Tasks'), new RegExp(`^1_3 totals 3 . ${owner} .*standby.*$`));

  await page.getByRole('button', { name: 'Processors' }).click();
  await expectText(page, '.processor', /^$/);
  await page.getByTitle("Highlight this instance's tasks").last().click();
  await expectText(page, '.task.dimmed', /^0_\d A\n0_\d A$/);
  await page.locator('.topic.repartition').click();
  await page.getByRole('link', { name: 'Partitions, clients and configs' }).click();
  await expectText(page, rows('Consumers'), /^shop Stable/);
  await expectText(page, rows('Producers'), /^shop-1-.*producer 127.0.0.1/);
  assert.deepEqual(browserErrors, []);
});

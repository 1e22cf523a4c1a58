// Tests what an operator relies on: actions run once, and names, times and addresses are right on every page load.

import assert from 'node:assert/strict';
import { after, afterEach, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { checkAppearance, expectText, rows, start } from './harness.js';
import { Wire } from './wire.js';

const { page, url, bootstrap, wire, browserErrors, produce, stop } = await start(
  { 'create.topics': 'orders:2;sent:1;growing:1;poisoned:1', 'group.consumer.heartbeat.interval.ms': 15000 },
  ['--test-control'],
);
after(stop);
afterEach(() => assert.deepEqual(browserErrors.splice(0), []));

/** @param {string} name */
const button = (name) => page.getByRole('button', { name, exact: true }).first();

/** The request of the first click finishes before the second one. @type {(name: string, result: string) => Promise<void>} */
async function doubleClick(name, result) {
  await button(name).click();
  await page.locator(result).waitFor();
  await page.locator('dialog .primary').hover();
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
  await setTimeout(1000);
}

/** @type {(group: string, member: string, topic: string) => Promise<unknown>} */
const join = (group, member, topic) => wire.heartbeat(group, member, { topology: [{ sources: [topic] }] });

test('a double click sends one record', async () => {
  await page.goto(`${url}#/topic?name=sent`);
  await button('Produce').click();
  await doubleClick('Send', 'dialog .notice.good');
  await expectText(page, 'dialog .notice', /offset 0\.$/);
  assert.equal((await (await fetch(`${url}api/topic?name=sent`)).json()).end_offset_sum, 1);
  await button('Close').click();
});

test('a reset commits what was previewed, and not on a double click', async () => {
  produce('growing', ['a', 'b']);
  await wire.commit('stopped', 'growing', [0]);
  await page.goto(`${url}#/group?id=stopped`);
  await button('Reset offsets').click();
  await page.getByRole('combobox', { name: 'Reset to' }).selectOption('latest');
  await doubleClick('Preview', rows('Preview'));
  produce('growing', ['c', 'd', 'e']);
  await expectText(page, rows('Partitions'), /^growing-0 unassigned 0 5 5/);
  await button('Reset').click();
  await expectText(page, rows('Partitions'), /^growing-0 unassigned 2 5 3/);
  await button('Close').click();
});

test('instances keep their letters and names after a reload, also one that has left', async () => {
  const departed = 'AAAAAAAAAAAAAAAAAAAAAA';
  const topology = [{ sources: ['orders'] }];
  await wire.heartbeat('app', departed, { topology, client: 'gone-StreamThread-1-consumer' });
  await join('app', 'zebra', 'orders');
  await page.goto(`${url}#/group?id=app`);
  await expectText(page, '.instances .instance', /^A gone\nB zebra$/);
  await wire.heartbeat('app', departed, { epoch: -1 });
  await join('app', 'ant', 'orders');
  await expectText(page, '.instances .instance', /^C ant\nB zebra$/);
  await page.reload();
  await expectText(page, '.instances .instance', /^C ant\nB zebra$/);
  await expectText(page, '.timeline', /gone \(AAAA…\) left/);
});

test('a crash loop is diagnosed, and its history has pages in the named time zone', async () => {
  produce('poisoned', ['poison']);
  for (let index = 0; index < 20; index++) {
    await join('loop', `m${index}`, 'poisoned');
    await wire.heartbeat('loop', `m${index}`, { epoch: -1 });
  }
  const browser = page.context().browser();
  assert.ok(browser);
  const tokyo = await (await browser.newContext({ timezoneId: 'Asia/Tokyo' })).newPage();
  await tokyo.goto(`${url}#/group?id=loop`);
  await expectText(tokyo, '.diagnosis', /^Crash loop\. 20 owners of poisoned-0 .* streamkeeper consume /);
  await expectText(tokyo, '.zone', /^Times are in Asia\/Tokyo\.$/);
  await expectText(tokyo, '.events + footer span', /^1–50 of 63$/);
  await tokyo.getByRole('button', { name: 'Next' }).click();
  const [, from, until] = await expectText(tokyo, '.events li', /^(.{19}) 20 times until (.{19}): group has a new/m);
  const { events } = await (await fetch(`${url}history?group=loop`)).json();
  const series = events.find((/** @type {{ repeated?: unknown }} */ event) => event.repeated);
  assert.deepEqual(
    [from, until].map((local) => Date.parse(`${local.replace(' ', 'T')}+09:00`) / 1000),
    [series.at_ms, series.repeated.until_ms].map((ms) => Math.floor(ms / 1000)),
  );
  await tokyo.close();
  await page.goto(`${url}#/group?id=loop`);
  await page.locator('.diagnosis').waitFor();
  await checkAppearance(page, 'crash-loop');
});

test('a misspelled topic and a disconnected member appear in the list and on the page', async () => {
  await wire.commit('billing', 'orders', [0]);
  const consumer = new Wire(bootstrap);
  await consumer.metadata('ordrs');
  for (const view of ['groups', 'group?id=billing']) {
    await page.goto(`${url}#/${view}`);
    await expectText(page, '.notice', /requests topic ordrs, which does not exist \(did you mean orders\?\)/);
  }
  await consumer.join('consumer', 'billing', 'orders');
  await expectText(page, '.title .state.good', /^Stable$/);
  consumer.socket.destroy();
  await expectText(page, '.title .state.warn', /^Stable$/);
  await expectText(page, '.notice b', /^Member member is disconnected\.$/);
});

test('an open page follows the bootstrap address', async () => {
  await page.goto(`${url}#/groups`);
  await expectText(page, '.bootstrap code', /^127\.0\.0\.1:/);
  const features = await (await fetch(`${url}api/features`)).json();
  await page.route(/api\/features/, (route) => route.fulfill({ json: { ...features, bootstrap: 'moved:9092' } }));
  await expectText(page, '.bootstrap code', /^moved:9092$/);
  await page.unrouteAll();
});

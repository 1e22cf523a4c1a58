// Tests every view, including stuck groups, large topologies, many groups and unusual names.

import assert from 'node:assert/strict';
import { after, afterEach, test } from 'node:test';
import { checkAppearance, rows, expectText, start, until } from './harness.js';

const { page, url, wire, server, browserErrors, produce, stop } = await start({
  'create.topics': 'orders:4:retention.ms=86400000;payments:4;clicks:4;notes:1;events:1',
  'group.streams.initial.rebalance.delay.ms': 0,
  'group.consumer.assignment.interval.ms': 0,
  'group.share.assignment.interval.ms': 0,
  // These members send no further heartbeats, which would soon be a group's first cause.
  'group.consumer.heartbeat.interval.ms': 15000,
  'group.streams.heartbeat.interval.ms': 15000,
});
after(stop);
afterEach(() => assert.deepEqual(browserErrors.splice(0), []));

/** @param {string} name */
const clickButton = (name) => page.getByRole('button', { name }).first().click();
/** @param {string} name */
const clickLink = (name) => page.getByRole('link', { name, exact: true }).first().click();

test('the group list shows why a group has no tasks and which partition has the highest lag', async () => {
  await page.goto(url);
  await expectText(page, '.placeholder', /No groups yet/);
  produce(
    'orders',
    Array.from({ length: 1500 }, (_, index) => `{"order":${index}}`),
    '--partition',
    '2',
  );
  await wire.commit('audit', 'orders', [0, 0, 100, 0]);
  await wire.commit('mailer', 'orders', [0, 0, 1490, 0]);
  await wire.heartbeat('fraud', 'fraud-1', {
    topology: [{ sources: ['payments', 'chargebacks'], changelogs: ['fraud-scores-changelog'] }],
  });
  await expectText(
    page,
    rows('Groups'),
    /^fraud streams NotReady Topic chargebacks does not exist .*\naudit classic Empty The group has no members 0 1,400 \d+ \w+ ago .*\nmailer .* 10 /,
  );
  await expectText(page, '.tile', /highest lag orders-2 lag 1,400 in group audit/);
  await checkAppearance(page, 'groups');
  await clickLink('fraud');
  await expectText(page, '.topic.bad', /^SOURCE chargebacks does not exist$/);
  await checkAppearance(page, 'not-ready');
  await page.goBack();
  await clickLink('audit');
  await expectText(page, rows('Partitions'), /^orders-2 unassigned 100 1,500 1,400/);
});

test('a task awaiting revocation is shown as moving, and a member with a different topology is flagged', async () => {
  const topology = [{ sources: ['payments'] }];
  const { epoch } = await wire.heartbeat('billing', 'billing-1', { topology, topologyEpoch: 2 });
  await wire.heartbeat('billing', 'billing-2', { topology, topologyEpoch: 2 });
  await wire.heartbeat('billing', 'billing-1', { epoch });
  await page.goto(`${url}#/group?id=billing`);
  await expectText(page, '.task.moving', /^0_\d A › B\n0_\d A › B$/);
  await expectText(page, '.notice', /Waiting for billing-1 to revoke tasks/);
  await wire.heartbeat('billing', 'billing-old', { topology, topologyEpoch: 1 });
  await expectText(page, '.instances li', /^C billing-old .*Different topology: epoch 1, the group has 2/);
  await wire.heartbeat('billing', 'billing-new', { topology: [{ sources: ['orders'] }], topologyEpoch: 2 });
  await expectText(page, '.notice', /billing-new was rejected/);
  await checkAppearance(page, 'moving');
});

test('thirty subtopologies are drawn at a readable size without overlapping', async () => {
  /** @param {number} index */
  const topic = (index) => `analytics-step${index}-repartition`;
  const topology = Array.from({ length: 30 }, (_, index) => ({
    sources: index < 3 ? [['orders', 'payments', 'clicks'][index]] : [],
    reads: index < 3 ? [] : [topic(index)],
    writes: [index + 3, ...(index % 6 ? [] : [index + 4])].filter((next) => next < 30).map(topic),
    changelogs: index % 2 ? [`analytics-counts${index}-changelog`] : [],
  }));
  const { epoch } = await wire.heartbeat('analytics', 'analytics-1', { topology });
  await wire.heartbeat('analytics', 'analytics-1', { epoch });
  await page.goto(`${url}#/group?id=analytics`);
  await expectText(page, '.subtopology', /Subtopology 29 4 tasks counts29 29_0 A/);
  const boxes = await page.locator('.box').evaluateAll((all) => all.map((box) => box.getBoundingClientRect().toJSON()));
  assert.equal(boxes.length, 30 + 3 + 27 + 15);
  for (const box of boxes) {
    const overlapping = boxes.filter(
      (other) => box.left < other.right && other.left < box.right && box.top < other.bottom && other.top < box.bottom,
    );
    assert.ok(overlapping.length === 1 && box.width > 120, JSON.stringify(overlapping));
  }
  if (process.env.SCREENSHOTS) await checkAppearance(page, 'thirty');
  await clickButton('Fit');
  await until(async () =>
    assert.ok(await page.locator('.viewport').evaluate((view) => view.scrollHeight <= view.clientHeight + 1)),
  );
});

test('a stable group that recently rejected a join needs attention', async () => {
  await wire.heartbeat('analytics', 'analytics-2', { topology: [{ sources: ['orders'] }] });
  await clickLink('Groups');
  await expectText(page, rows('Groups'), /^analytics streams Stable analytics-2 was rejected/m);
});

test('consumer and share groups show their partition assignment', async () => {
  for (const type of /** @type {const} */ (['consumer', 'share'])) {
    // A share group assigns partitions on the second heartbeat.
    for (let beat = 0; beat < 2; beat++) await wire.join(type, `${type}s`, 'payments');
    await clickButton(`${type} 1`);
    await expectText(page, rows('Groups'), new RegExp(`^${type}s ${type} Stable .*$`));
    await clickLink(`${type}s`);
    await expectText(page, rows('Members'), new RegExp(`^${type}s-1 member 127.0.0.1 . payments 0–3$`));
    await expectText(page, rows('Partitions'), new RegExp(`^payments-3 ${type}s-1 `, 'm'));
    await clickLink('Groups');
  }
});

test('groups with a missing topic or an idle member need attention', async () => {
  await wire.join('consumer', 'typo', 'paymnts');
  for (const member of ['first', 'second', 'first']) await wire.join('consumer', 'crowd', 'notes', member);
  await expectText(page, rows('Groups'), /^crowd consumer Stable Member second is idle: /m);
  await expectText(page, rows('Groups'), /^typo consumer Stable Topic paymnts does not exist /m);
  await clickLink('typo');
  await expectText(page, '.notice.warn li', /^Topic paymnts does not exist \(did you mean payments\?\)\.$/m);
  await checkAppearance(page, 'warnings');
  await clickLink('Groups');
  await clickLink('crowd');
  await expectText(page, '.notice.warn li', /^Member second is idle: the group has 2 members but only 1 partition\.$/m);
});

test('the lag of a group says how many partitions it excludes', async () => {
  produce('clicks', ['first'], '--partition', '2');
  await wire.commit('partial', 'clicks', [0]);
  for (let beat = 0; beat < 2; beat++) await wire.join('consumer', 'partial', 'clicks');
  await page.goto(`${url}#/group?id=partial`);
  await expectText(page, '.tile', /^Lag 0 .*excludes 1 partition without a commit$/m);
  await expectText(page, rows('Partitions'), /^clicks-2 partial-1 – 1 no commit/m);
  await checkAppearance(page, 'uncommitted');
});

test('a group with rising lag needs attention', async () => {
  await wire.commit('slow', 'events', [0]);
  await page.goto(`${url}#/group?id=slow`);
  await until(async () => {
    produce('events', ['one more']);
    assert.match(await page.locator('.notice').innerText(), /Lag keeps rising: from \d+ to \d+ in the last \d+ s/);
  });
  await clickLink('Groups');
  await expectText(page, rows('Groups'), /^slow classic Empty Lag keeps rising: /m);
});

test('the topic view shows configs, consumer groups and producers, and the records of a partition', async () => {
  await clickLink('Topics');
  await expectText(page, 'h1', /Topics/);
  await clickButton('Size');
  await expectText(page, rows('Topics'), /^orders 4 3 1,500 /);
  await clickLink('orders');
  await clickLink('Partitions, clients and configs');
  await expectText(page, 'dl > div', /^retention.ms 1 day \(86400000\)$/m);
  await expectText(page, rows('Consumers'), /^audit Empty 1,400\nmailer Empty 10$/m);
  // The lag of a member that never fetches is unknown for 30 s, and then counts from the start.
  await expectText(page, rows('Consumers'), /^analytics Stable (no commit|1,500)$/m);
  await expectText(page, rows('Producers'), /127.0.0.1/);
  await checkAppearance(page, 'topic');
  await clickButton('Show all');
  await expectText(page, 'dl > div', /^segment.bytes [\d.]+ [MG]iB \(\d+\) default$/m);
  await page.getByRole('link', { name: 'Show newest' }).nth(2).click();
  await expectText(page, rows('Records'), /^1,499 2 .* null {"order":1499}(\n.*){49}$/);
  await page.goto(`${url}#/topic?name=orders&partition=2&cursor=1480`);
  await expectText(page, rows('Records'), /^1,479 /);
  // This server has no schema registry.
  assert.doesNotMatch(await page.locator('body').innerText(), /Subjects/);
});

test('the server view shows requests, errors and journal statistics', async () => {
  await wire.heartbeat('billing', 'nobody', { epoch: 5 });
  await clickLink('Server');
  await expectText(page, rows('Requests'), /^OffsetCommit 4 /m);
  await expectText(page, rows('Errors'), /^StreamsGroupHeartbeat UNKNOWN_MEMBER_ID 1$/m);
  await expectText(page, 'dl > div', /^Entries [1-9]/m);
  assert.doesNotMatch(await page.locator('main').innerText(), /NaN|undefined/);
  await checkAppearance(page, 'server');
  await clickButton('Toggle theme');
  await page.reload();
  assert.equal(await page.evaluate(() => getComputedStyle(document.body).backgroundColor), 'rgb(13, 18, 24)');
  await clickButton('Toggle theme');
});

test('markup in names and records is escaped, and every group id can be linked to', async () => {
  const markup = '<img src=x> "a+b" &amp; 100%/#?';
  for (const name of [markup, '..', '__proto__']) {
    await wire.heartbeat(name, markup, { topology: [{ sources: ['notes'] }] });
    await clickLink('Groups');
    await clickLink(name);
    await expectText(page, '.instances', /<img src=x> "a\+b" &amp; 100%/);
    assert.equal(await page.locator('h1').innerText(), name);
  }
  produce('notes', [markup]);
  await page.goto(`${url}#/topic?name=notes&partition=0`);
  assert.equal(await page.locator('samp').innerText(), markup);
  assert.equal(await page.locator('main img').count(), 0);
});

test('one of a thousand groups can be found using only the keyboard', async () => {
  for (let index = 1000; index < 2000; index++) await wire.commit(`many-${index}`, 'clicks', [0]);
  await page.goto(`${url}#/groups?q=many&sort=name`);
  await expectText(page, 'footer', /^1–50 of 1,000/);
  await page.getByRole('button', { name: 'Next' }).press('Enter');
  await expectText(page, rows('Groups'), /^many-1050 /);
  await page.keyboard.type('/MANY-1777');
  await expectText(page, rows('Groups'), /^many-1777 .*$/);
  for (let tab = 0; tab < 7; tab++) await page.keyboard.press('Tab');
  await page.keyboard.press('Enter');
  await expectText(page, 'h1', /^many-1777$/);
  await expectText(page, rows('Partitions'), /^clicks-0/);
});

test('data is marked as stale when the server stops responding', async () => {
  wire.socket.destroy();
  server.kill();
  await expectText(page, '[role=alert]', /server is not responding. Last updated at \d\d:/);
  await expectText(page, '.top .state', /No data/);
  await page.goto('about:blank');
  assert.deepEqual(
    browserErrors.splice(0).filter((error) => !error.startsWith('Failed to load resource')),
    [],
  );
});

// Tests what the view of a streams group says about a changed topology, tags and revocations.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { after, afterEach, test } from 'node:test';
import { BINARY, checkAppearance, expectText, rows, start, until } from './harness.js';

const { page, url, bootstrap, wire, browserErrors, stop } = await start({
  'create.topics':
    'orders:2;refunds:3;shop-totals-changelog:2;shop-seen-changelog:2;zones-totals-changelog:2;moves-totals-changelog:2',
  'group.streams.initial.rebalance.delay.ms': 0,
  'group.streams.num.standby.replicas': 1,
  'group.streams.rack.aware.assignment.tags': 'zone',
  'group.streams.topology.updates': 'when-empty',
});
after(stop);
afterEach(() => assert.deepEqual(browserErrors.splice(0), []));

test('a topology change is shown with its differences and its commands', async () => {
  const tags = { zone: 'east' };
  const changelogs = ['shop-totals-changelog', 'shop-seen-changelog'];
  await wire.heartbeat('shop', 'old', { topology: [{ sources: ['orders'], changelogs }], tags });
  await wire.heartbeat('shop', 'wide', { topology: [{ sources: ['orders', 'refunds'], changelogs }], tags });
  await page.goto(`${url}#/group?id=shop`);
  await expectText(page, '.diagnosis', /^Topology change rejected\..*Source topic refunds is added to subtopology 0/);
  await expectText(page, '.command code', /^streamkeeper explain --wait empty .* shop$/);
  await checkAppearance(page, 'topology-rejected');

  await wire.heartbeat('shop', 'old', { epoch: -1 });
  const renamed = ['shop-totals-changelog', 'shop-visits-changelog'];
  await wire.heartbeat('shop', 'new', { topology: [{ sources: ['orders'], changelogs: renamed }], tags });
  await page.getByText('Topology change accepted.').click();
  await expectText(page, '.diagnosis[open]', /Changelog shop-seen-changelog is removed from subtopology 0/);
  assert.equal(await page.locator('.command').count(), 0);
  await checkAppearance(page, 'topology-accepted');
});

test('instances show their tags as text, and replicas in one zone get a warning', async () => {
  const topology = [{ sources: ['orders'], changelogs: ['zones-totals-changelog'] }];
  await wire.heartbeat('zones', 'first', { topology, tags: { zone: 'east', rack: '<b>1</b>' } });
  await wire.heartbeat('zones', 'second', { topology, tags: { zone: 'east' } });
  await page.goto(`${url}#/group?id=zones`);
  await expectText(page, '.tags code', /^rack=<b>1<\/b>\nzone=east\nzone=east$/);
  await expectText(page, '.notice', /Replicas share a value of the tag zone in tasks 0_0 \(east\), 0_1 \(east\)/);
  await checkAppearance(page, 'tags');
});

test('a replica that is being revoked is marked, and not counted in its role', async () => {
  const topology = [{ sources: ['orders'], changelogs: ['moves-totals-changelog'] }];
  /** @type {Record<string, number>} */
  const epochs = {};
  for (const member of ['first', 'second'])
    epochs[member] = (await wire.heartbeat('moves', member, { topology, tags: { zone: member } })).epoch;
  /** Sends heartbeats, which confirm no revocation. @type {(member: string, pattern: RegExp) => Promise<void>} */
  const beatUntil = (member, pattern) =>
    until(async () => {
      epochs[member] = (await wire.heartbeat('moves', member, { epoch: epochs[member] })).epoch;
      assert.match((await page.locator(rows('Tasks')).allInnerTexts()).join().replace(/\s+/g, ' '), pattern);
    });
  await page.goto(`${url}#/group?id=moves`);
  await beatUntil('second', /B second standby/);
  assert.equal(await page.locator('.task .badge.revoking').count(), 0);

  // An active task becomes a standby on the same instance.
  await beatUntil('first', /A first active, being revoked moving to second A first standby/);
  await expectText(page, '.instances li', /^A first 1 active · 1 standby · 1 being revoked /);

  execFileSync(BINARY, ['configs', 'set', 'group', 'moves', 'streams.num.standby.replicas=0', '-b', bootstrap]);
  await beatUntil('second', /B second standby, being revoked/);
  await expectText(page, '.instances li', /^B second 0 active · 1 being revoked /m);
  await expectText(page, `${rows('Tasks')} .badge.standby.revoking`, /^B$/);
  await expectText(page, '.task[title*="standby on second, being revoked"]', /^0_\d/);
  await checkAppearance(page, 'revoked');
});

test('a member that has left is named by its client and host, also on a new page', async () => {
  await wire.heartbeat('gone', 'wc-i0', { topology: [{ sources: ['orders'] }] });
  await wire.heartbeat('gone', 'wc-i0', { epoch: -1 });
  await page.goto(`${url}#/group?id=gone`);
  await page.reload();
  await expectText(page, '.events li', /member left .*client_id=wc-i0 .*host=127\.0\.0\.1/);
  await checkAppearance(page, 'history');
});

test('a group shows why it lags, and who has moved its offsets', async () => {
  /** @type {(line: string, input?: string) => unknown} */
  const run = (line, input) => execFileSync(BINARY, [...line.split(' '), '-b', bootstrap], { input, stdio: 'pipe' });
  run('produce refunds --partition 2', 'a\nb\n');
  run('groups consumer --reset-offsets --group idle --topic refunds:2 --to-earliest --execute');
  await page.goto(`${url}#/group?id=idle`);
  await expectText(
    page,
    '.notice li',
    /^Lag in refunds-2 \(committed offset 0, end offset 2\)\. The group has no members\.$/,
  );
  await expectText(
    page,
    '.changes li',
    /partition 2 from none to 0.* \(by client kafka-consumer-groups on 127\.0\.0\.1\)$/,
  );
  await checkAppearance(page, 'lag-causes');
});

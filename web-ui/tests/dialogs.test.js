// Tests that dialogs stay open, label their fields and explain errors in their own words.

import assert from 'node:assert/strict';
import { after, afterEach, test } from 'node:test';
import { checkAppearance, expectText, rows, start } from './harness.js';

const { page, url, wire, browserErrors, append, register, stop } = await start(
  { 'create.topics': 'orders:1;live:1;large:1' },
  ['--test-control', '--schema-registry', '127.0.0.1:0'],
);
after(stop);
afterEach(() => assert.deepEqual(browserErrors.splice(0), []));

/** @param {string} name */
const button = (name) => page.getByRole('button', { name, exact: true }).first();
/** @param {string} name */
const field = (name) => page.locator('dialog').getByLabel(name, { exact: true });

/** Submits each text in a field, and then restores the field. @type {(action: string, cases: string[][]) => Promise<void>} */
async function expectErrors(action, cases) {
  for (const [name, text, expected] of cases) {
    const before = await field(name).inputValue();
    await field(name).fill(text);
    await button(action).click();
    await expectText(page, 'dialog [role=alert]', new RegExp(`^${expected}$`));
    await field(name).fill(before);
  }
}

/** Checks the visible label of each field of the dialog. @param {string[]} expected */
async function expectLabels(expected) {
  const labels = await page
    .locator('dialog :is(input, select, textarea)')
    .evaluateAll((fields) => fields.map((field) => field.closest('label')?.querySelector('span')?.innerText));
  assert.deepEqual(labels, expected);
}

test('the Resend dialog keeps its text when the live tail drops its record', async () => {
  await append('live', [{ value: 'first' }]);
  await page.goto(`${url}#/topic?name=live&tail=on`);
  await button('Details').click();
  await button('Resend').click();
  await field('Value').fill('edited');
  await append(
    'live',
    Array.from({ length: 60 }, (_, index) => ({ value: `burst ${index}` })),
  );
  await expectText(page, rows('Records'), /^.* burst 59\n[^]* burst 10$/);
  await button('Send').click();
  await expectText(page, 'dialog .notice', /^Produced to partition 0 at offset 61.$/);
  await expectText(page, rows('Records'), /^61 .* edited\n/);
  await button('Close').click();
  await expectText(page, 'dialog', /^$/);
});

test('the Produce dialog labels every field, and names an invalid partition', async () => {
  await register('orders-value', 'int');
  await page.goto(`${url}#/topic?name=orders`);
  await button('Produce').click();
  await button('Add header').click();
  await field('Header name').fill('retry');
  await field('Value subject').waitFor();
  const header = ['Header name', 'Header value', 'Header format'];
  await expectLabels(['Topic', 'Partition', 'Key format', 'Key', 'Value format', 'Value subject', 'Value', ...header]);
  await expectErrors('Send', [
    ['Partition', '99999999999', 'Partition must be at most 2,147,483,647.'],
    ['Partition', '1.5', 'Partition must be a whole number of 0 or more, in digits only.'],
  ]);
  await checkAppearance(page, 'produce-labels');
  await button('Close').click();
});

test('the dialog that creates a topic names the invalid field', async () => {
  await page.goto(`${url}#/topics`);
  await button('Create topic').click();
  await expectLabels(['Name', 'Partitions', 'Configs']);
  await field('Name').fill('prices');
  await expectErrors('Create', [
    ['Name', ' ', 'Name may contain only ASCII letters, .*'],
    ['Partitions', '0', 'Partitions must be a whole number of 1 or more, in digits only.'],
    ['Name', 'prices:3', 'Name may contain only ASCII letters, .*'],
    ['Partitions', '99999999999', 'Partitions must be at most 2,147,483,647.'],
    ['Configs', 'compact', 'Line 1 of Configs needs a name and a value, such as cleanup.policy=compact.'],
    ['Configs', 'retention.ms=1d\n\ncompact', 'Line 3 of Configs needs .*'],
    // `--topic` would take this for a replication factor.
    ['Configs', '3', 'Line 1 of Configs needs .*'],
  ]);
  await button('Close').click();
  assert.equal((await fetch(`${url}api/topic?name=prices`)).status, 404);
});

test('the dialog that resets offsets names the invalid field', async () => {
  await wire.commit('audit', 'orders', [0]);
  await page.goto(`${url}#/group?id=audit`);
  await button('Reset offsets').click();
  const target = page.getByRole('combobox', { name: 'Reset to' });
  await target.selectOption('offset');
  await field('Offset').fill('0');
  await expectErrors('Preview', [
    ['Partition', '99999999999', 'Partition must be at most 2,147,483,647.'],
    ['Offset', '9'.repeat(30), 'Offset must be at most 9,007,199,254,740,991.'],
    ['Offset', '-1', 'Offset must be a whole number of 0 or more, in digits only.'],
  ]);
  await target.selectOption('time');
  await field('Local time').fill('20250-01-15T12:10:01');
  assert.ok(
    await field('Local time').evaluate((/** @type {HTMLInputElement} */ input) => input.validity.rangeOverflow),
  );
  await button('Close').click();
});

test('a disabled action shows its reason as text', async () => {
  await wire.commit('busy', 'orders', [0]);
  await wire.join('consumer', 'busy', 'orders');
  await page.goto(`${url}#/group?id=busy`);
  await expectText(page, '.title button:disabled + small', /^Stop the group’s members first$/);
  await checkAppearance(page, 'reset-disabled');

  const headers = Object.fromEntries(Array.from({ length: 2000 }, (_, index) => [`h${index}`, '']));
  await append('large', [{ value: 'x', headers }]);
  await page.goto(`${url}#/record?name=large&partition=0&offset=0`);
  await expectText(page, '.record button:disabled + small', /^This record is too large to resend$/);
});

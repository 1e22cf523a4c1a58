// Tests the record browser, the subject views and the actions.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { after, afterEach, test } from 'node:test';
import { indent } from '../src/json.js';
import { diff } from '../src/schemas/diff.js';
import { checkAppearance, expectText, rows, start, until } from './harness.js';
import { ORDER_SCHEMA, START_MS, order } from './orders.js';

const { page, url, wire, browserErrors, append, register, stop } = await start(
  { 'create.topics': 'orders:3;counts:1;live:2;fresh:2;labels:1;keys:1', 'log.retention.ms': -1 },
  ['--test-control', '--schema-registry', '127.0.0.1:0'],
);
after(stop);
afterEach(() => assert.deepEqual(browserErrors.splice(0), []));

const schemaId = await register('orders-value', ORDER_SCHEMA);
await append(
  'orders',
  Array.from({ length: 2000 }, (_, index) => order(schemaId, index)),
);
const RECORDS = `${rows('Records')}:not(.detail)`;

/** @param {string} name */
const click = (name) => page.getByRole('button', { name, exact: true }).first().click();
/** @param {string} name */
const clickLink = (name) => page.getByRole('link', { name, exact: true }).first().click();
/** @type {(name: string, label: string) => Promise<unknown>} */
const choose = (name, label) => page.getByRole('combobox', { name, exact: true }).selectOption({ label });
/** @type {(name: string, text: string) => Promise<void>} */
const fill = (name, text) => page.getByLabel(name, { exact: true }).fill(text);
/** Waits until the table shows these orders, as its first and last row. @type {(first: number, last: number) => Promise<unknown>} */
const expectOrders = (first, last) =>
  expectText(page, RECORDS, new RegExp(`^.*"orderId":${first},[^]*"orderId":${last},.*$`));
/** Chromium logs every response with an error status. */
const expectFailedRequest = () =>
  until(async () => assert.match(browserErrors.shift() ?? '', /^Failed to load resource/));
/** @param {number} value */
const int64 = (value) => Buffer.from(value.toString(16).padStart(16, '0'), 'hex');

test('partitions are merged by time, and can be paged and entered at an offset or a time', async () => {
  await page.goto(`${url}#/topic?name=orders`);
  await expectOrders(1999, 1950);
  await checkAppearance(page, 'records');
  await click('Older');
  await expectOrders(1949, 1900);
  await page.reload();
  await expectOrders(1949, 1900);
  await click('Newer');
  await expectOrders(1999, 1950);
  await choose('Start at', 'Time');
  await fill('Local time', '2025-01-15T12:10:01');
  await expectOrders(601, 650);
  await click('Older');
  await expectOrders(551, 600);
  await choose('Partition', '1');
  await choose('Start at', 'Offset');
  await fill('Offset', '100');
  await expectText(page, RECORDS, /^100 1 .*\n101 1 /);
});

test('a search finds one order, which has formatted JSON, a link and a schema', async () => {
  await page.goto(`${url}#/topic?name=orders`);
  await page.getByRole('searchbox').fill('order 188');
  await expectText(page, '.progress', /^Search complete. 1 match in 2,000 offsets.$/);
  await click('Details');
  await expectText(page, '[aria-label=Value]', /Avro #1 .* "orderId": 188, "customer": "gus@example.com",/);
  await expectText(page, '[aria-label=Value] mark', /^order\n188$/);
  await checkAppearance(page, 'search');
  await page.locator(`${RECORDS} a.name`).click();
  await expectText(page, '.title', /^orders partition \d, offset \d+/);
  await page.reload();
  await expectText(page, '[aria-label=Value]', /"orderId": 188,/);
  await clickLink('#1');
  await expectText(page, '.card', /^Registered as orders-value, version 1$/m);
});

test('a search shows its progress, and can be stopped and continued', async () => {
  await page.goto(`${url}#/topic?name=orders`);
  await expectOrders(1999, 1950);
  // Limit the first response to one match and hold back the second, as if the topic were large.
  await page.route(/api\/browse/, (route) => {
    if (!route.request().url().includes('cursor=')) route.continue({ url: `${route.request().url()}&limit=1` });
  });
  await page.getByRole('searchbox').fill('orderId:188*');
  await expectText(page, '.progress', /^Searching… 1 match in [\d,]+ of 2,000 offsets. Stop$/);
  await click('Stop');
  await expectText(page, '.progress', /^Stopped. 1 match/);
  await checkAppearance(page, 'stopped');
  await page.unrouteAll({ behavior: 'ignoreErrors' });
  await click('Continue');
  await expectText(page, '.progress', /^Search complete. 11 matches in 2,000 offsets.$/);
  await expectOrders(1889, 188);
});

test('windowed keys, numbers, tombstones and 64-bit numbers are readable', async () => {
  const [start, end] = [int64(START_MS), int64(START_MS + 90000)];
  await append('counts', [
    { key: Buffer.concat([Buffer.from('ann'), start]), value: int64(42), headers: { trace: '<b>7</b>' } },
    { key: Buffer.concat([Buffer.from('bruno'), end, start]) },
    order(schemaId, 0, 9223372036854775807n),
  ]);
  await page.goto(`${url}#/topic?name=counts&from=oldest`);
  await expectText(
    page,
    RECORDS,
    /ann window 2025-01-15 12:00:00.000 int64 42 1 header\n.* bruno session .* to .*12:01:30.000 tombstone\n/,
  );
  await click('Details');
  await expectText(page, '[aria-label=Headers]', /trace <b>7<\/b>/);
  await page.locator(`${RECORDS} td.muted`).last().click();
  await expectText(page, '[aria-label=Value]', /"orderId": 9223372036854775807,/);
  await click('Formats');
  await checkAppearance(page, 'streams-records');
  await choose('Value format', 'Hex');
  await expectText(page, RECORDS, /hex 000000000000002a/);
});

test('the live tail adds matching records, and skips ahead after a burst', async () => {
  await page.goto(`${url}#/topic?name=live&q=wanted`);
  await click('Live tail');
  await expectText(page, '.progress', /Waiting for new records/);
  await append('live', [
    { value: 'wanted 1', partition: 0 },
    { value: 'other', partition: 0 },
  ]);
  await expectText(page, RECORDS, /^.* wanted 1$/);
  await append('live', [{ value: 'wanted 2', partition: 1 }]);
  await expectText(page, RECORDS, /^.* wanted 2\n.* wanted 1$/);
  await append(
    'live',
    Array.from({ length: 300 }, (_, index) => ({ value: `wanted burst ${index}`, partition: 1 })),
  );
  await expectText(page, RECORDS, /^.* burst 299\n/);
  await click('Live tail');
  await click('Older');
  await expectText(page, RECORDS, /^.* burst 2[0-4]\d\n/);
});

test('a subject shows its versions and their differences', async () => {
  const note = { name: 'note', type: 'string', default: '', doc: '<img src=x>' };
  await register('orders-value', { ...ORDER_SCHEMA, fields: [...ORDER_SCHEMA.fields.toSpliced(2, 1), note] });
  await clickLink('Subjects');
  await expectText(page, rows('Subjects'), /^orders-value Avro BACKWARD 2 2$/);
  await clickLink('orders-value');
  await expectText(page, 'pre', /"doc": "<img src=x>"/);
  await checkAppearance(page, 'subject');
  await clickLink('Changes');
  await expectText(page, '.diff .removed', /"name": "product"/);
  await expectText(page, '.diff .added', /"name": "note"/);
  await checkAppearance(page, 'difference');
});

test('a record is resent with its exact bytes or with changes, and produced by a subject', async () => {
  /** @param {number} offset */
  const content = async (offset) => {
    const { key, value, headers } = await (
      await fetch(`${url}api/record?topic=counts&partition=0&offset=${offset}`)
    ).json();
    return { key, value, headers };
  };
  await page.goto(`${url}#/record?name=counts&partition=0&offset=0`);
  await click('Resend');
  await click('Send');
  await expectText(page, 'dialog .notice', /^Produced to partition 0 at offset 3.$/);
  assert.deepEqual(await content(3), await content(0));
  await click('Close');

  await page.goto(`${url}#/record?name=counts&partition=0&offset=2`);
  await expectText(page, '[aria-label=Value]', /"status": "PLACED"/);
  await click('Resend');
  const editor = page.getByRole('textbox', { name: 'Value', exact: true });
  await editor.fill((await editor.inputValue()).replace('PLACED', 'PAID'));
  await click('Add header');
  await fill('Header name', 'retry');
  await click('Send');
  await expectText(page, 'dialog .notice', /offset 4/);
  await checkAppearance(page, 'resend');
  await clickLink('offset 4');
  await expectText(page, '[aria-label=Value]', /"orderId": 9223372036854775807, .* "status": "PAID"/);

  await page.goto(`${url}#/topic?name=orders`);
  await click('Produce');
  await expectText(page, 'dialog option:checked', /^Null\nSubject’s latest schema$/);
  await editor.fill('{"orderId": 1}');
  await click('Send');
  await expectText(page, 'dialog [role=alert]', /invalid value: .*customer/);
  await expectFailedRequest();
  await editor.fill('{"orderId": 5000, "customer": "a/b", "cents": 1, "status": "PAID", "placedAt": 1, "note": ""}');
  await click('Send');
  await expectText(page, RECORDS, /^.* Avro #2 {"orderId":5000,"customer":"a\/b"/);
  await click('Close');
});

test('a new record follows the subjects of its topic until a format is chosen', async () => {
  const FORMATS = 'dialog option:checked';
  await register('labels-key', 'string');
  await register('labels-value', 'int');
  await page.goto(`${url}#/topic?name=live`);
  await click('Produce');
  await fill('Key', '"ann"');
  await fill('Value', '7');
  await expectText(page, FORMATS, /^Text\nText$/);
  await page.getByRole('textbox', { name: 'Topic' }).fill('labels');
  await expectText(page, FORMATS, /^Subject’s latest schema\nSubject’s latest schema$/);
  await click('Send');
  await expectText(page, 'dialog .notice', /^Produced to partition 0 at offset 0.$/);
  const { key, value } = await (await fetch(`${url}api/record?topic=labels&partition=0&offset=0`)).json();
  assert.deepEqual([key.format, key.text, value.format, value.text], ['avro', '"ann"', 'avro', '7']);
  await choose('Value format', 'Text');
  await expectText(page, 'dialog .notice.warn', /^Deserializers of the subject labels-value cannot read this format.$/);
  await checkAppearance(page, 'produce');
  await click('Close');
});

test('a deleted key is null unless its format was chosen, and a mistyped topic is rejected', async () => {
  /** @param {number} offset */
  const sendAndReadKey = async (offset) => {
    await fill('Key', 'ann');
    await fill('Key', '');
    await click('Send');
    await expectText(page, 'dialog .notice', new RegExp(`^Produced to partition 0 at offset ${offset}.$`));
    return (await (await fetch(`${url}api/record?topic=keys&partition=0&offset=${offset}`)).json()).key;
  };
  await page.goto(`${url}#/topic?name=keys`);
  await click('Produce');
  assert.equal(await sendAndReadKey(0), null);
  await choose('Key format', 'Text');
  assert.equal((await sendAndReadKey(1)).base64, '');
  await page.getByRole('textbox', { name: 'Topic' }).fill('oders');
  await click('Send');
  await expectText(page, 'dialog [role=alert]', /^Topic oders does not exist.*orders/);
  await expectFailedRequest();
  await click('Close');
});

test('an empty page shows the first records by itself, and a page with records counts the new offsets', async () => {
  await page.goto(`${url}#/topic?name=fresh`);
  await expectText(page, '.browser', /No records.$/);
  await append('fresh', [{ value: 'first' }]);
  await expectText(page, RECORDS, /^.* first$/);
  await append('fresh', [{ value: 'second' }, { value: 'third' }]);
  await expectText(page, '.browser button', /^Refresh 2 new offsets$/m);
  await expectText(page, RECORDS, /^.* first$/);
  await click('Refresh 2 new offsets');
  await expectText(page, RECORDS, /^.* third\n/);
  await expectText(page, '.browser button', /^Refresh$/m);
  await choose('Partition', '1');
  await expectText(page, '.browser', /No records in partition 1.$/);
});

test('a topic is created, and the offsets of a stopped group are reset', async () => {
  await clickLink('Topics');
  await click('Create topic');
  await fill('Name', 'prices');
  await fill('Partitions', '2');
  await fill('Configs', 'cleanup.policy=compact,delete\nretention.ms=5000');
  await click('Create');
  await clickLink('Partitions, clients and configs');
  await expectText(page, 'dl > div', /^cleanup.policy compact,delete$[^]*^retention.ms 5 s \(5000\)$/m);

  await wire.commit('audit', 'counts', [3]);
  await page.goto(`${url}#/group?id=audit`);
  await click('Reset offsets');
  await choose('Reset to', 'Offset');
  await fill('Offset', '5000');
  await click('Preview');
  await expectText(page, 'dialog .notice', /^Offset 5000 is outside partition 0 of counts, which starts at 0 and/);
  await expectFailedRequest();
  await fill('Offset', '2');
  await click('Preview');
  await expectText(page, rows('Preview'), /^0 3 2 \d+ Rewinds 1 offset$/);
  await checkAppearance(page, 'reset-preview');
  await fill('Offset', '1');
  await click('Preview');
  await expectText(page, rows('Preview'), /^0 3 1 \d+ Rewinds 2 offsets$/);
  await click('Reset');
  await expectText(page, 'dialog .notice', /^Partition 0 of counts is now at offset 1.$/);
  await expectText(page, rows('Partitions'), /^counts-0 unassigned 1 /);
  await checkAppearance(page, 'reset');
});

test('a page of another origin cannot use the actions', async () => {
  const site = createServer((_, response) => response.end('<!doctype html>'));
  await once(site.listen(0, '127.0.0.1'), 'listening');
  const tab = await page.context().newPage();
  await tab.goto(`http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (site.address()).port}/`);
  for (const mode of /** @type {const} */ (['cors', 'no-cors'])) {
    const request = {
      method: 'POST',
      mode,
      headers: { 'Content-Type': 'application/json' },
      body: '{"topic":"foreign"}',
    };
    await tab.evaluate(
      ({ target, request }) =>
        fetch(target, request).then(
          () => {},
          () => {},
        ),
      { target: `${url}api/actions/create-topic`, request },
    );
  }
  await tab.close();
  site.close();
  assert.equal((await fetch(`${url}api/topic?name=foreign`)).status, 404);
});

test('indenting changes only whitespace, and a difference has only the changed lines and their context', () => {
  assert.equal(indent('{"b":[1e400,{ }],"1":"\\",:{"}'), '{\n  "b": [\n    1e400,\n    { }\n  ],\n  "1": "\\",:{"\n}');
  assert.equal(indent('{"cut":'), '{"cut":');
  const lines = diff([...'abcdefgh'].join('\n'), [...'abcdefXhY'].join('\n'));
  assert.equal(
    lines.map(({ kind, text }) => (kind === 'same' ? text : ` ${kind} ${text} `)).join(''),
    ' skipped … bcdef removed g  added X h added Y ',
  );
  assert.deepEqual(diff('a\nb', 'a\nb'), []);
});

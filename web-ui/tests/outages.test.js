// Tests that the pages which load only once recover from an outage, and that the header describes the current page.

import assert from 'node:assert/strict';
import { after, afterEach, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { expectText, rows, start } from './harness.js';

const { page, url, browserErrors, produce, register, stop } = await start({ 'create.topics': 'orders:1' }, [
  '--schema-registry',
  '127.0.0.1:0',
]);
after(stop);
afterEach(() =>
  assert.deepEqual(
    browserErrors.splice(0).filter((error) => !error.startsWith('Failed to load resource')),
    [],
  ),
);

produce('orders', ['tea']);
const RECORD = `${url}#/record?name=orders&partition=0&offset=`;
const STATUS = '.top .state';

test('the pages of a record and of a schema recover from an outage', async () => {
  const id = await register('orders-key', 'long');
  for (const [address, content] of Object.entries({ [`${RECORD}0`]: /^tea$/, [`${url}#/schema?id=${id}`]: /long/ })) {
    await page.route(/\/api\//, (route) => route.abort());
    await page.goto(address);
    await expectText(page, '[role=alert]', /^The server is not responding.$/);
    await expectText(page, STATUS, /^No data$/);
    await page.unrouteAll();
    await expectText(page, 'pre', content);
    await expectText(page, STATUS, /^Live$/);
    await expectText(page, '[role=alert]', /^$/);
  }
});

test('the record browser and its live tail recover if their first request fails', async () => {
  for (const tail of ['', '&tail=on']) {
    await page.goto('about:blank');
    await page.route(/api\/browse/, (route) => route.fulfill({ status: 503 }));
    await page.goto(`${url}#/topic?name=orders${tail}`);
    await expectText(page, '[role=alert]', /^The server returned HTTP 503.$/);
    await page.unrouteAll();
    await expectText(page, rows('Records'), /^0 .* tea$/);
    await expectText(page, '[role=alert]', /^$/);
  }
});

test('a record does not inherit "No data" from the page before', async () => {
  await page.goto(`${url}#/group?id=missing`);
  await expectText(page, STATUS, /^No data$/);
  await page.goto(`${RECORD}0`);
  await expectText(page, 'pre', /^tea$/);
  await expectText(page, STATUS, /^Live$/);
});

test('a record that does not exist is requested only once', async () => {
  let requestCount = 0;
  page.on('request', (request) => request.url().includes('api/record') && requestCount++);
  await page.goto(`${RECORD}7`);
  await expectText(page, '[role=alert]', /has no record at offset 7/);
  await setTimeout(1500);
  assert.equal(requestCount, 1);
});

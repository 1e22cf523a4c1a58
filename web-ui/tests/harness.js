// Test harness: starts a server and a Chromium instance, and provides assertions on the web UI.

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import axe from 'axe-core';
import { chromium } from 'playwright-core';
import { Wire } from './wire.js';
/** @import { Page } from 'playwright-core' */

export const BINARY = process.env.STREAMKEEPER_BINARY ?? 'streamkeeper';
const TIMEOUT_MS = Number(process.env.PATIENCE_MS ?? 120000);
const VIEWPORTS = { narrow: { width: 390, height: 844 }, wide: { width: 1360, height: 900 } };

/** Posts JSON, asserts success, and returns the response. @type {(url: string, body: unknown) => Promise<any>} */
async function post(url, body) {
  const response = await fetch(url, {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify(body),
  });
  const text = await response.text();
  assert.ok(response.ok, text);
  return JSON.parse(text);
}

/** @param {Buffer | string} [data] */
const base64 = (data) => (data == null ? null : Buffer.from(data).toString('base64'));

/**
 * @param {Record<string, string | number>} settings
 * @param {string[]} options Further arguments of `streamkeeper serve`.
 */
export async function start(settings, options = []) {
  // Members created through `Wire` send no periodic heartbeats, so long session timeouts keep them in their groups.
  const sessions = ['streams', 'consumer', 'share'].flatMap((type) => [`group.${type}.max`, `group.${type}`]);
  const all = {
    ...Object.fromEntries(sessions.map((prefix) => [`${prefix}.session.timeout.ms`, 900000])),
    ...settings,
  };
  const overrides = Object.entries(all).flatMap((pair) => ['--override', pair.join('=')]);
  const executablePath = process.env.CHROMIUM ?? execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim();
  const browser = await chromium.launch({ executablePath, args: ['--disable-gpu', '--disable-quic'] });
  const server = spawn(BINARY, ['serve', '--ephemeral', '--dev', '--listen', '127.0.0.1:0', ...overrides, ...options], {
    env: { ...process.env, STREAMKEEPER_LOG: 'error' },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const [line] = await once(createInterface(server.stdout), 'line', { signal: AbortSignal.timeout(TIMEOUT_MS) });
  const { bootstrap, http, schema_registry } = /** @type {Record<string, string>} */ (JSON.parse(line));
  const url = `http://${http}/`;
  const wire = new Wire(bootstrap);
  const page = await (await browser.newContext({ viewport: VIEWPORTS.wide, timezoneId: 'UTC' })).newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  /** Console errors and warnings, uncaught exceptions, and requests to other origins. @type {string[]} */
  const browserErrors = [];
  page.on('console', (message) => ['error', 'warning'].includes(message.type()) && browserErrors.push(message.text()));
  page.on('pageerror', (error) => browserErrors.push(String(error.stack)));
  page.on(
    'request',
    (request) => request.url().startsWith(url) || browserErrors.push(`external request to ${request.url()}`),
  );
  return {
    server,
    bootstrap,
    url,
    wire,
    page,
    browserErrors,
    /** @type {(topic: string, lines: string[], ...options: string[]) => unknown} */
    produce: (topic, lines, ...options) =>
      execFileSync(BINARY, ['produce', topic, '--bootstrap-server', bootstrap, ...options], {
        input: lines.join('\n'),
        stdio: 'pipe',
      }),
    /** Requires `--test-control`. @type {(topic: string, records: import('./orders.js').NewRecord[]) => Promise<void>} */
    append: (topic, records) =>
      post(`${url}test/v1/topics/${topic}/records?encoding=base64`, {
        records: records.map(({ key, value, headers = {}, ...rest }) => ({
          ...rest,
          key: base64(key),
          value: base64(value),
          headers: Object.entries(headers).map(([key, value]) => ({ key, value: base64(value) })),
        })),
      }),
    /** Registers an Avro schema and returns its id. @type {(subject: string, schema: unknown) => Promise<number>} */
    register: async (subject, schema) =>
      (await post(`http://${schema_registry}/subjects/${subject}/versions`, { schema: JSON.stringify(schema) })).id,
    async stop() {
      wire.socket.destroy();
      await browser.close();
      server.kill();
    },
  };
}

/** Retries `attempt` until it succeeds or the timeout expires. @type {<T>(attempt: () => Promise<T>) => Promise<T>} */
export async function until(attempt) {
  for (const deadline = Date.now() + TIMEOUT_MS; ; await setTimeout(200)) {
    try {
      return await attempt();
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
  }
}

/**
 * Waits until the text of the selected elements, one line per element, matches `pattern`. Returns the match.
 * @type {(page: Page, selector: string, pattern: RegExp) => Promise<string[]>}
 */
export const expectText = (page, selector, pattern) =>
  until(async () => {
    const text = (await page.locator(selector).allInnerTexts())
      .map((text) => text.replace(/\s+/g, ' ').trim())
      .join('\n');
    assert.match(text, pattern);
    return pattern.exec(text) ?? [];
  });

/** The selector of a table's rows. @param {string} label */
export const rows = (label) => `table[aria-label=${label}] tbody tr`;

/** Runs in the browser, and returns the start of each table, card or menu that is wider than its box. */
const clippedElements = () =>
  [...document.querySelectorAll('.scroll, .card:not(:has(.plot)), .tile, nav, dialog')]
    .filter((element) => element.scrollWidth > element.clientWidth + 1)
    .map((element) => element.textContent.slice(0, 80));

/**
 * Checks that the view fits both viewports and passes axe's WCAG 2.1 AA rules in both themes.
 * @type {(page: Page, name: string) => Promise<void>}
 */
export async function checkAppearance(page, name) {
  await page.evaluate(`${axe.source}; scrollTo(0, 0)`);
  for (const [viewport, size] of Object.entries(VIEWPORTS)) {
    await page.setViewportSize(size);
    for (const colorScheme of /** @type {const} */ (['dark', 'light'])) {
      await page.emulateMedia({ colorScheme });
      await until(async () =>
        assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), size.width),
      );
      if (process.env.SCREENSHOTS)
        await page.screenshot({
          path: `${process.env.SCREENSHOTS}/${name}-${viewport}-${colorScheme}.png`,
          fullPage: true,
        });
      assert.deepEqual(await page.evaluate(clippedElements), [], `${name}, ${viewport}`);
      if (viewport === 'narrow') continue;
      /** @type {axe.Result[]} */
      const violations = await page.evaluate(
        `axe.run({ runOnly: ['wcag2a', 'wcag2aa', 'wcag21aa'], resultTypes: ['violations'] }).then((all) => all.violations)`,
      );
      assert.deepEqual(
        violations.map(({ nodes: [node] }) => `${node.html}: ${node.failureSummary}`),
        [],
        `${name}, ${colorScheme}`,
      );
    }
  }
}

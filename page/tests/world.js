// A server of the test's own, and a Chromium that looks at it.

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
const PATIENCE_MS = Number(process.env.PATIENCE_MS ?? 120000);
const WINDOWS = { narrow: { width: 390, height: 844 }, wide: { width: 1360, height: 900 } };

/** @param {Record<string, string | number>} settings */
export async function start(settings) {
  // Members that are made over the wire fall silent, and are to stay.
  const sessions = ['streams', 'consumer', 'share'].flatMap((type) => [`group.${type}.max`, `group.${type}`]);
  const all = {
    ...Object.fromEntries(sessions.map((prefix) => [`${prefix}.session.timeout.ms`, 900000])),
    ...settings,
  };
  const overrides = Object.entries(all).flatMap((pair) => ['--override', pair.join('=')]);
  const executablePath = process.env.CHROMIUM ?? execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim();
  const browser = await chromium.launch({ executablePath, args: ['--disable-gpu', '--disable-quic'] });
  const server = spawn(BINARY, ['serve', '--ephemeral', '--dev', '--listen', '127.0.0.1:0', ...overrides], {
    env: { ...process.env, STREAMKEEPER_LOG: 'error' },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const [line] = await once(createInterface(server.stdout), 'line', { signal: AbortSignal.timeout(PATIENCE_MS) });
  const { bootstrap, http } = /** @type {Record<string, string>} */ (JSON.parse(line));
  const url = `http://${http}/`;
  const wire = new Wire(bootstrap);
  const page = await (await browser.newContext({ viewport: WINDOWS.wide })).newPage();
  page.setDefaultTimeout(PATIENCE_MS);
  /** Errors in the console, and requests to elsewhere. @type {string[]} */
  const faults = [];
  page.on('console', (message) => ['error', 'warning'].includes(message.type()) && faults.push(message.text()));
  page.on('pageerror', (error) => faults.push(String(error.stack)));
  page.on('request', (request) => request.url().startsWith(url) || faults.push(`asks ${request.url()}`));
  return {
    server,
    bootstrap,
    url,
    wire,
    page,
    faults,
    /** @type {(topic: string, lines: string[], ...options: string[]) => unknown} */
    produce: (topic, lines, ...options) =>
      execFileSync(BINARY, ['produce', topic, '--bootstrap-server', bootstrap, ...options], {
        input: lines.join('\n'),
        stdio: 'pipe',
      }),
    async end() {
      wire.socket.destroy();
      await browser.close();
      server.kill();
    },
  };
}

/** Tries until it no longer fails. @type {<T>(attempt: () => Promise<T>) => Promise<T>} */
export async function until(attempt) {
  for (const end = Date.now() + PATIENCE_MS; ; await setTimeout(200)) {
    try {
      return await attempt();
    } catch (error) {
      if (Date.now() > end) throw error;
    }
  }
}

/** Waits until the elements that `selector` finds, a line for each, read so. @type {(page: Page, selector: string, pattern: RegExp) => Promise<string[]>} */
export const sees = (page, selector, pattern) =>
  until(async () => {
    const text = (await page.locator(selector).allInnerTexts())
      .map((text) => text.replace(/\s+/g, ' ').trim())
      .join('\n');
    assert.match(text, pattern);
    return pattern.exec(text) ?? [];
  });

/** The selector of a table's rows. @param {string} label */
export const rows = (label) => `table[aria-label=${label}] tbody tr`;

/** The view fits both windows, and breaks no rule of WCAG 2.1 AA that axe knows in either theme. @type {(page: Page, name: string) => Promise<void>} */
export async function looksRight(page, name) {
  await page.evaluate(`${axe.source}; scrollTo(0, 0)`);
  for (const [window, size] of Object.entries(WINDOWS)) {
    await page.setViewportSize(size);
    for (const colorScheme of /** @type {const} */ (['dark', 'light'])) {
      await page.emulateMedia({ colorScheme });
      await until(async () =>
        assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), size.width),
      );
      if (process.env.SCREENSHOTS)
        await page.screenshot({
          path: `${process.env.SCREENSHOTS}/${name}-${window}-${colorScheme}.png`,
          fullPage: true,
        });
      if (window === 'narrow') continue;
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

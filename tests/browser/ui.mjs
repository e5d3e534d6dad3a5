// Opens the page of `etcd-warden ui`.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { screenshots } from './chromium.mjs';

// `close` fails if the page has had an error, asked anything, run foreign markup, or loaded from elsewhere.
export async function open(browser, url) {
  const context = await browser.newContext({ viewport: { width: 1280, height: 900 }, permissions: ['clipboard-read', 'clipboard-write'] });
  const page = await context.newPage();
  const faults = [];
  page.on('console', (message) => /Failed to load resource/.test(message.text()) || faults.push(message.text()));
  page.on('pageerror', (error) => faults.push(String(error)));
  page.on('dialog', (dialog) => faults.push(dialog.message()));
  page.on('request', (request) => request.url().startsWith(url) || faults.push(request.url()));
  await page.goto(url);
  const close = async () => {
    assert.deepEqual([faults, await page.locator('main script, main img').count()], [[], 0]);
    await context.close();
  };
  return { page, close };
}

// Runs `etcd-warden ui` until the test `t` ends, and opens its page.
export async function start(t, browser, home, ...flags) {
  const program = spawn(process.env.ETCD_WARDEN, ['ui', ...flags], { env: { HOME: home } });
  t.after(() => program.kill());
  const [said] = await once(program.stdout, 'data');
  const url = String(said).split(/\s/)[1];
  return { program, url, ...(await open(browser, url)) };
}

// Takes screenshots that are wide and narrow, light and dark. Nothing may be wider than the window.
export async function look(page, name, heightMax = 1800) {
  for (const [width, colorScheme] of [[390, 'dark'], [390, 'light'], [1280, 'dark'], [1280, 'light']]) {
    await page.setViewportSize({ width, height: 900 });
    await page.emulateMedia({ colorScheme });
    const height = Math.min(await page.evaluate('document.documentElement.scrollHeight'), heightMax);
    await page.screenshot({ path: join(screenshots, `ui-${name}-${width}-${colorScheme}.png`), fullPage: true, clip: { x: 0, y: 0, width, height } });
    assert.ok(await page.evaluate('document.documentElement.scrollWidth') <= width, `${name} overflows ${width} pixels`);
  }
}

// Presses Tab until an element has the focus.
export async function tabTo(page, locator) {
  await locator.waitFor();
  for (let presses = 0; presses < 40; presses++) {
    await page.keyboard.press('Tab');
    if (await locator.and(page.locator(':focus')).count()) return;
  }
  assert.fail(`the keyboard doesn't reach ${locator}`);
}

import assert from 'node:assert/strict';
import { existsSync, readFileSync, readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { after, before, test } from 'node:test';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { launch, screenshots } from './chromium.mjs';

const site = resolve(process.env.SITE);
let browser;

before(async () => {
  browser = await launch();
});

after(() => browser?.close());

const address = (page) => pathToFileURL(join(site, page)).href;

// All pages but those that mdBook adds for itself.
function pages() {
  const files = readdirSync(site, { recursive: true }).filter((file) => file.endsWith('.html'));
  return files.filter((file) => !['404.html', 'print.html', 'toc.html'].includes(file));
}

test('every link leads to an existing place', async () => {
  const page = await browser.newPage();
  const places = new Map();
  const links = [];
  for (const file of pages()) {
    const found = await page.evaluate((html) => {
      const { documentElement } = new DOMParser().parseFromString(html, 'text/html');
      const all = (selector, name) => [...documentElement.querySelectorAll(selector)].map((one) => one.getAttribute(name));
      return { ids: all('[id]', 'id'), links: [...all('main a[href]', 'href'), ...all('main img', 'src')] };
    }, readFileSync(join(site, file), 'utf8'));
    places.set(join(site, file), new Set(found.ids));
    for (const link of found.links) links.push({ file, link });
  }
  await page.close();
  assert.ok(links.length > 1000, `${links.length} links`);
  const broken = links.filter(({ file, link }) => {
    const target = new URL(link, address(file));
    if (target.protocol !== 'file:') return false;
    const id = decodeURIComponent(target.hash.slice(1));
    target.hash = '';
    const path = fileURLToPath(target);
    return !existsSync(path) || (id !== '' && !places.get(path)?.has(id));
  });
  assert.deepEqual(broken, []);
});

test('a search finds the page that explains a message', async () => {
  const page = await browser.newPage();
  await page.goto(address('index.html'));
  await page.keyboard.press('s');
  // It searches when a key is released.
  await page.locator('#mdbook-searchbar').pressSequentially('member count is unequal');
  const first = page.locator('#mdbook-searchresults a').first();
  await first.waitFor();
  assert.match(await first.getAttribute('href'), /rules\/bootstrap-/);
  await page.close();
});

// Nothing is wider than a phone's screen, but for tables and code, which scroll on their own.
test('pages fit on a phone, and look as they should', async () => {
  for (const [file, name] of [['index.html', 'first'], ['troubleshooting.html', 'runbook'], ['fields.html', 'fields']]) {
    for (const colorScheme of ['light', 'dark']) {
      for (const width of [390, 1280]) {
        const context = await browser.newContext({ viewport: { width, height: 900 }, colorScheme });
        const page = await context.newPage();
        await page.goto(address(file));
        await page.screenshot({ path: join(screenshots, `site-${name}-${colorScheme}-${width}.png`) });
        const overflow = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
        assert.ok(overflow <= 0, `${file} is ${overflow} pixels wider than a screen of ${width}`);
        await context.close();
      }
    }
  }
});

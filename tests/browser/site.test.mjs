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

// Takes screenshots of a page on a phone and a desktop, in light and dark, and calls `check` for each.
async function look(file, { fullPage = false, check } = {}) {
  const name = file.replace('.html', '').replaceAll('/', '-');
  for (const colorScheme of ['light', 'dark']) {
    for (const width of [390, 1280]) {
      const context = await browser.newContext({ viewport: { width, height: 900 }, colorScheme });
      const page = await context.newPage();
      await page.goto(address(file));
      await page.screenshot({ path: join(screenshots, `site-${name}-${colorScheme}-${width}.png`), fullPage });
      // Tables and code scroll on their own.
      const overflow = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
      assert.ok(overflow <= 0, `${file} is ${overflow} pixels wider than a screen of ${width}`);
      await check?.(page);
      await context.close();
    }
  }
}

test('pages with wide tables fit on a phone', async () => {
  for (const file of ['troubleshooting.html', 'fields.html']) await look(file);
});

async function checkPictures(page) {
  const pictures = await page.locator('main img:visible').all();
  assert.ok(pictures.length > 0, `${page.url()} shows no picture`);
  for (const picture of pictures) {
    const { src, alt, naturalWidth } = await picture.evaluate(({ src, alt, naturalWidth }) => ({ src, alt, naturalWidth }));
    const { x, width } = await picture.boundingBox();
    assert.ok(naturalWidth > 0, `${src} doesn't load`);
    assert.ok(alt, `${src} has no alt text in ${page.url()}`);
    assert.ok(x >= 0 && x + width <= page.viewportSize().width, `${src} is cut off in ${page.url()}`);
  }
}

test('every picture loads, is described, and fits', async () => {
  const illustrated = pages().filter((file) => /<main>.*<img .*<\/main>/s.test(readFileSync(join(site, file), 'utf8')));
  assert.ok(illustrated.length >= 5, `only ${illustrated} have pictures`);
  for (const file of illustrated) await look(file, { fullPage: true, check: checkPictures });
});

test('the text of every drawing is legible on a phone', async () => {
  // What the margins leave of a screen of 390 pixels.
  const page = await browser.newPage({ viewport: { width: 350, height: 900 } });
  for (const file of readdirSync(join(site, 'images')).filter((name) => name.endsWith('.svg'))) {
    await page.goto(address(`images/${file}`));
    const sizes = await page.evaluate(() => {
      const scale = innerWidth / document.documentElement.viewBox.baseVal.width;
      const shown = [...document.querySelectorAll('text')].filter((text) => text.getBoundingClientRect().width > 0);
      return shown.map((text) => parseFloat(getComputedStyle(text).fontSize) * scale);
    });
    assert.ok(sizes.length > 0 && Math.min(...sizes) >= 12, `${file} has text of ${Math.min(...sizes)} pixels`);
  }
  await page.close();
});

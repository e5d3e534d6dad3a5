// joining.mjs URL join|mistake: the browser's part of tests/cluster/scenarios/page.rs. It uses only the keyboard.
import assert from 'node:assert/strict';
import { launch } from './chromium.mjs';
import { look, open, tabTo } from './ui.mjs';

const [url, stage] = process.argv.slice(2);
const browser = await launch();
try {
  const { page, close } = await open(browser, url);
  page.setDefaultTimeout(180_000);
  await tabTo(page, page.getByRole('link', { name: '/main' }));
  await page.keyboard.press('Enter');
  const fact = (name, text) => page.locator('.facts div', { hasText: name }).locator('dd', { hasText: text }).waitFor();
  if (stage === 'join') {
    await fact('Join', /[12]\/3 joined/);
    await look(page, 'joining');
    await fact('Quorum', 'yes, needs 4 of 6');
    await fact('may fail', 'at most 2');
    assert.equal(await page.getByRole('cell', { name: 'the source' }).count(), 3);
  } else {
    await page.locator('.requests .ranges').waitFor();
    await tabTo(page, page.getByRole('button', { name: 'Most deletions' }));
    await page.keyboard.press('Enter');
    await page.getByRole('heading', { name: 'of a prefix or range' }).waitFor();
    await look(page, 'mistake');
    await tabTo(page, page.locator('.command', { hasText: 'backup undo' }).getByRole('button'));
    await page.keyboard.press('Enter');
    await page.getByRole('button', { name: 'Copied' }).waitFor();
    console.log(await page.evaluate('navigator.clipboard.readText()'));
  }
  await close();
} finally {
  await browser.close();
}

// Takes one of the README's screenshots. See `picture`.
import { execFileSync } from 'node:child_process';
import { renameSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { launch, screenshots } from './chromium.mjs';
import { start } from './ui.mjs';

const MARGIN = 12;
const WIDTH = 1000;
const STORE = fileURLToPath(new URL('../backup/stores/0.1.0.tar.gz', import.meta.url));

// `flags` returns what `ui` shows. `prepare` returns the first and the last element to show.
const PICTURES = {
  rejected: {
    flags: () => ['--audit-log', 'audit.log'],
    async prepare(page) {
      await page.locator('.record summary').click();
      await page.locator('mark').first().waitFor();
      return [page.locator('.record'), page.locator('.record')];
    },
  },
  ui: {
    flags() {
      execFileSync('tar', ['-xf', STORE]);
      renameSync('plain', 'backups');
      return ['--store', './backups'];
    },
    async prepare(page) {
      await page.getByRole('button', { name: 'Most deletions' }).click();
      return [page.locator('form'), page.locator('.command').last()];
    },
  },
};

const [name, folder] = process.argv.slice(2);
const { flags, prepare } = PICTURES[name];
process.chdir(folder);
const browser = await launch();
const { page, close } = await start({ after: (stop) => process.on('exit', stop) }, browser, folder, '--no-cluster', ...flags());
await page.setViewportSize({ width: WIDTH, height: 1400 });
const [first, last] = await prepare(page);
await page.mouse.move(0, 0);
const top = (await first.boundingBox()).y - MARGIN / 2;
const { y, height } = await last.boundingBox();
await page.screenshot({ path: join(screenshots, `${name}.png`), clip: { x: 0, y: top, width: WIDTH, height: y + height + MARGIN - top } });
await close();
await browser.close();
process.exit();

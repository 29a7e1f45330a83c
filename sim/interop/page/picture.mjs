// The picture of a page: `node picture.mjs PAGE.html PICTURE.png`.
import { browse, open } from './browser.mjs';

const [file, picture] = process.argv.slice(2);
await browse(async browser => {
  const { page } = await open(browser, file, { viewport: { width: 1100, height: 700 }, colorScheme: 'light' });
  await page.waitForSelector('.timeline .line.end');
  await page.screenshot({ path: picture });
});

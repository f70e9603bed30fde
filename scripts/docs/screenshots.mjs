/*
 * Makes the pictures in docs/images: runs the example shop with two workers and light traffic, and then takes
 * screenshots of its console. Needs Chromium on the PATH.
 *
 * Usage: npm run screenshots -- [MINUTES]   (of traffic; default: 15)
 */
import { hostname } from 'node:os';
import { chromium } from 'playwright-core';
import { build } from '../bootstrap/build.mjs';
import { openLifetime } from '../bootstrap/lifetime.mjs';
import { BootstrapError, explain, log } from '../bootstrap/log.mjs';
import { inRoot, root } from '../bootstrap/paths.mjs';
import { freePort } from '../bootstrap/redis/redis-process.mjs';
import { startRedis } from '../bootstrap/redis/redis.mjs';
import { askRedis } from '../bootstrap/redis/resp.mjs';
import { which } from '../bootstrap/run.mjs';
import { readExample } from '../example/declaration.mjs';
import { runExample } from '../example/run.mjs';

/** The name of each picture, and its view in the console. */
const PICTURES = { overview: '', failures: 'errors' };

const lifetime = openLifetime();
try {
  await main(Number(process.argv[2] ?? 15));
} catch (error) {
  process.exitCode = 1;
  if (!lifetime.isStopping()) process.stderr.write(`\n${explain(error)}\n`);
}
await lifetime.close();

/** @param {number} minutes */
async function main(minutes) {
  if (!Number.isInteger(minutes) || minutes < 1) throw new BootstrapError('Usage: npm run screenshots -- [MINUTES]');
  const executablePath = which('chromium', 'chromium-browser', 'google-chrome');
  if (executablePath === undefined) throw new BootstrapError('the screenshots need Chromium on the PATH');
  await build({ log });
  const home = await runShop(minutes);

  const args = ['--disable-background-networking', '--disable-component-update'];
  const browser = await chromium.launch({ executablePath, args, handleSIGINT: false });
  lifetime.defer(() => browser.close());
  for (const [name, view] of Object.entries(PICTURES)) await takePicture(browser, `${home}/#/${view}`, name);
}

/**
 * Starts the shop, and returns the console's URL after some minutes. The traffic continues until the script ends.
 * @param {number} minutes
 */
async function runShop(minutes) {
  const redis = await startRedis({ log, urlFrom: null });
  lifetime.defer(redis.stop);
  await askRedis(redis.url, [['CONFIG', 'SET', 'maxmemory', '256mb']]);
  // The shop runs no Python, so none is installed.
  const celery = { python: 'python3', versions: {}, kind: /** @type {const} */ ('system') };
  const shop = readExample('shop');
  const port = await freePort();
  // The last of two equal options counts.
  const start = {
    ...shop.start,
    worker: `${shop.start.worker} -n shop@worker-1`,
    manager: `${shop.start.manager} --port ${port}`,
    'worker-2': `${shop.start.worker} -n shop@worker-2`,
    customers: 'node customers.ts',
  };
  const env = { ...shop.env, CELERY_TASK_SEND_SENT_EVENT: 'true' };
  const show = [`echo Placing orders for ${minutes} min`, `sleep ${minutes * 60}`];
  const code = await runExample({ ...shop, start, env, show }, { redis, celery, once: true, lifetime });
  if (code !== 0) throw new BootstrapError('the traffic was interrupted');
  return `http://127.0.0.1:${port}`;
}

/** @param {import('playwright-core').Browser} browser @param {string} url @param {string} name */
async function takePicture(browser, url, name) {
  // A full-page screenshot is at least as high as the viewport.
  const page = await browser.newPage({ viewport: { width: 1280, height: 300 }, locale: 'en-US', timezoneId: 'UTC' });
  page.setDefaultTimeout(180_000);
  await page.goto(url);
  await page.getByText('CardDeclined').first().waitFor();
  await page.locator('.loading').first().waitFor({ state: 'detached' });
  const text = await page.locator('body').innerText();
  const leaked = [root, `@${hostname()}`].find((local) => text.includes(local));
  if (leaked !== undefined) throw new BootstrapError(`the picture ${name} would show ${leaked}`);
  await page.screenshot({ path: inRoot('docs', 'images', `${name}.png`), fullPage: true });
  await page.close();
  log.step('picture', `docs/images/${name}.png`);
}

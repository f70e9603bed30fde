/*
 * Runs the console's test with several minutes of traffic, and saves a screenshot of each view in .cache/screenshots.
 * Copies those that the docs use to docs/images. Needs Chromium on the PATH.
 *
 * Usage: npm run screenshots -- [MINUTES]
 */
import { spawnSync } from 'node:child_process';
import { copyFileSync, mkdirSync } from 'node:fs';
import { inCache, inRoot } from '../bootstrap/paths.mjs';

const SHOWN = ['overview', 'failures'];

const folder = inCache('screenshots');
mkdirSync(folder, { recursive: true });
const env = { ...process.env, CELERIAC_TEST_SCREENSHOTS: folder, CELERIAC_TEST_MINUTES: process.argv[2] ?? '8' };
const test = [
  inRoot('scripts', 'test', 'main.mjs'),
  'test/interop/monitoring/console.test.ts',
  '--testTimeout',
  '1100000',
];
const { status } = spawnSync(process.execPath, test, { env, stdio: 'inherit' });
if (status !== 0) process.exit(1);
for (const view of SHOWN)
  copyFileSync(inCache('screenshots', `${view}-light.png`), inRoot('docs', 'images', `${view}.png`));

import { afterAll, expect, test } from '@jest/globals';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Celeriac } from '../../../src/index.ts';

const folder = mkdtempSync(join(tmpdir(), 'celeriac-modules-'));
const file = join(folder, 'app.cjs');
writeFileSync(file, '');
mkdirSync(join(folder, 'more'));
afterAll(() => rmSync(folder, { recursive: true }));

test.each([
  ['a folder', folder],
  ['the path of a module', file],
  ['the URL of a module', pathToFileURL(file)],
])('autodiscoverTasks resolves paths from %s', async (_kind, from) => {
  const app = new Celeriac('shop');
  app.autodiscoverTasks(['./more'], { from });
  await expect(app.loadTasks()).rejects.toThrow(`there are no modules in ${join(folder, 'more')},`);
});

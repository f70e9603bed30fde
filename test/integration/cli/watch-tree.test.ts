/** The file watcher detects every save, however the editor writes the file. */
import { beforeEach, expect, test } from '@jest/globals';
import { appendFileSync, mkdirSync, renameSync, rmSync, unlinkSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { watchTree } from '../../../src/cli/process/watch-tree.ts';
import { onCleanup, tempFolder } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';

let folder: string;
let heard: string[];

beforeEach(() => {
  folder = tempFolder();
  mkdirSync(join(folder, 'lib'));
  mkdirSync(join(folder, 'node_modules'));
  writeFileSync(join(folder, 'lib', 'tasks.mjs'), '0');
  heard = [];
  const stop = watchTree(
    folder,
    (path) => basename(path) !== 'node_modules',
    (path) => heard.push(path),
  );
  onCleanup(stop);
});

test.each<[editor: string, save: (path: string, text: string) => void]>([
  ['writes in place (nano, VS Code)', writeFileSync],
  ['appends', appendFileSync],
  [
    'renames a new file over the old one (JetBrains, many others)',
    (path, text) => {
      writeFileSync(`${path}.tmp`, text);
      renameSync(`${path}.tmp`, path);
    },
  ],
  [
    'moves the old file away first (vim)',
    (path, text) => {
      renameSync(path, `${path}~`);
      writeFileSync(path, text);
      unlinkSync(`${path}~`);
    },
  ],
])('the file watcher reports every save of an editor that %s', async (_editor, save) => {
  const path = join(folder, 'lib', 'tasks.mjs');
  for (let i = 1; i <= 5; i += 1) {
    heard.length = 0;
    save(path, String(i));
    await until(`save ${i} is heard`, () => heard.includes(path));
  }
});

test('the file watcher reports files in new and recreated folders, and ignores excluded folders', async () => {
  const fresh = join(folder, 'new', 'deep');
  mkdirSync(fresh, { recursive: true });
  writeFileSync(join(fresh, 'a.mjs'), '');
  await until('a file of a new folder', () => heard.includes(join(fresh, 'a.mjs')));
  rmSync(join(folder, 'new'), { recursive: true });
  await until('it has gone', () => heard.includes(join(folder, 'new')));
  mkdirSync(fresh, { recursive: true });
  writeFileSync(join(folder, 'node_modules', 'x.mjs'), '');
  writeFileSync(join(fresh, 'b.mjs'), '');
  await until('a file of the folder that came again', () => heard.includes(join(fresh, 'b.mjs')));
  expect(heard.filter((path) => path.includes('node_modules'))).toEqual([]);
});

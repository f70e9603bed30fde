import { expect, test } from '@jest/globals';
import { appendFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { FollowedFiles } from '../../../../src/cli/process/followed-files.ts';
import { tempFolder } from '../../../support/cleanup.ts';

test('a new module in a folder of tasks is a change, but another file or a deleted folder is not', async () => {
  const [folder, journal] = [tempFolder(), join(tempFolder(), 'journal')];
  const [known, added] = [join(folder, 'known.mjs'), join(folder, 'added.mjs')];
  const files = new FollowedFiles(journal, []);
  appendFileSync(journal, `${JSON.stringify({ folder, modules: [known] })}\n`);
  for (const file of [known, join(folder, 'notes.txt')]) writeFileSync(file, '');
  expect(await files.findChange()).toBeUndefined();
  writeFileSync(added, '');
  expect(await files.findChange()).toBe(added);
  rmSync(folder, { recursive: true });
  expect(await files.findChange()).toBeUndefined();
});

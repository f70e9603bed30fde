import { expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { DUMPS, dumpsFor, runCheck } from '../support/released-check.ts';

test('the folders of dumps are named after their formats, and none is missing', () => {
  const folders = DUMPS.map(({ folder }) => folder);
  expect(folders).toEqual(folders.map((_, index) => `format-${index + 1}`));
});

test("the command that makes a dump refuses an existing format's folder", () => {
  const data = join(import.meta.dirname, 'data');
  const args = [join(data, 'make.mjs'), join(data, '..', '..', '..'), join(data, 'format-1')];
  expect(spawnSync(process.execPath, args, { encoding: 'utf8' })).toMatchObject({
    status: 2,
    stderr: expect.stringContaining("a format's dump never changes"),
  });
});

test.each(dumpsFor(1))(
  'results, messages, jobs and schedules are read from a dump of format $format without loss',
  async ({ folder }) => {
    expect(await runCheck('data/check.mjs', folder)).toMatch(/^([1-9]\d+) of \1 items opened whole$/);
  },
);

import { expect, test } from '@jest/globals';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { DUMPS, dumpsFor, runCheck } from '../support/released-check.ts';

test('each folder of dumps is listed, so that a release run opens it', () => {
  const folders = readdirSync(join(import.meta.dirname, 'data'), { withFileTypes: true }).filter((entry) =>
    entry.isDirectory(),
  );
  expect(folders.map(({ name }) => name).sort()).toEqual(DUMPS.map(({ folder }) => folder).sort());
});

test.each(dumpsFor(1))(
  'results, messages, jobs and schedules are read from a dump of format $format without loss',
  async ({ folder }) => {
    expect(await runCheck('data/check.mjs', folder)).toMatch(/^([1-9]\d+) of \1 items opened whole$/);
  },
);

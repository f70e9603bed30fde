/** Runs the benchmark briefly. It checks each task's result, but this test reads no figure. */
import { expect } from '@jest/globals';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { tempFolder } from '../../support/fixture.ts';
import { testWithRelease } from '../../support/released.ts';

const main = join(import.meta.dirname, '../../../scripts/bench/main.mjs');

testWithRelease(
  'the benchmark builds the previous release, and runs it beside celeriac and BullMQ',
  async () => {
    const json = join(tempFolder(), 'figures.json');
    const args = ['--quick', '--table-only', '--only', 'celeriac,previous,bullmq', '--json', json];
    const { stdout } = await promisify(execFile)(process.execPath, [main, ...args]);
    const rows = Array.from(stdout.matchAll(/^\| (\w+) .*-c 100 +\| +4,000 \|/gmu), ([, name]) => name);
    expect(rows).toEqual(['celeriac', 'previous', 'BullMQ']);
  },
  600_000,
);

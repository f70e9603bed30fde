/** Runs the `npm test` runner on sample test files that fail in various ways on their first attempt. */
import { expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { tempFolder } from '../../support/fixture.ts';
import { script } from '../../support/scripts.ts';

const { runJest } = await script('test/jest-run');
const { tryAgain } = await script('test/second-try');

/** Creates a jest project with these test files. `FIRST` in their code is true only in the first run. */
function project(files: Record<string, string>) {
  const folder = tempFolder();
  const config = join(folder, 'jest.config.json');
  writeFileSync(config, JSON.stringify({ projects: [{ displayName: 'tried', rootDir: folder, transform: {} }] }));
  for (const [name, code] of Object.entries(files)) {
    const mark = JSON.stringify(join(folder, `${name}.ran`));
    const isFirst = `const { existsSync, writeFileSync } = require('node:fs');
      const FIRST = !existsSync(${mark}); writeFileSync(${mark}, '');`;
    writeFileSync(join(folder, `${name}.long.test.js`), `${isFirst}\n${code}\n`);
  }
  return { projects: ['tried'], config, env: process.env, quiet: true };
}

/** Returns the results by file name, without their durations. */
const byName = <T extends object>(results: ReadonlyMap<string, T>) =>
  Object.fromEntries(
    [...results].map(([file, result]) => [basename(file, '.long.test.js'), { ...result, seconds: undefined }]),
  );

test('the test runner retries failed files alone: a flaky file passes, and a broken file still fails', async () => {
  const tried = project({
    steady: `test('holds', () => undefined);`,
    chance: `test('is in time', () => expect(FIRST).toBe(false)); test('holds', () => undefined);`,
    broken: `test('works', () => expect(1).toBe(2));`,
    unreadable: `throw new Error('no such thing');`,
  });
  const first = await runJest({ ...tried, workers: 2 });
  expect(byName(first)).toEqual({
    steady: { tally: { passed: 1, failed: 0, skipped: 0 } },
    chance: {
      tally: { passed: 1, failed: 1, skipped: 0 },
      failure: expect.stringMatching(/^is in time\nError: expect/),
    },
    broken: { tally: { passed: 0, failed: 1, skipped: 0 }, failure: expect.stringContaining('Expected: 2') },
    unreadable: { tally: { passed: 0, failed: 1, skipped: 0 }, failure: expect.stringContaining('no such thing') },
  });
  const { tally, unsteady } = await tryAgain(first, async (file) =>
    (await runJest({ ...tried, files: [file], workers: 1 })).get(file),
  );
  expect(tally).toEqual({ passed: 3, failed: 2, skipped: 0 });
  expect(unsteady.map(({ file }) => basename(file))).toEqual(['chance.long.test.js']);
});

test.each([
  ['kills jest', `process.kill(process.pid, 'SIGKILL');`, 'SIGKILL'],
  ['exits jest with code 0', `process.reallyExit(0);`, 'code 0'],
  ['blocks jest forever', `for (;;);`, 'still running after 4 s'],
])('a test file that %s is reported as failed, and later files still run', async (_, harm, reason) => {
  const tried = project({
    before: `test('holds', () => undefined);`,
    guilty: `test('holds', () => { if (FIRST) ${harm} });`,
    later: `test('holds', () => undefined);`,
  });
  const first = await runJest({ ...tried, workers: 1, fileLimitMs: 4_000 });
  const well = { tally: { passed: 1, failed: 0, skipped: 0 } };
  expect(byName(first)).toEqual({
    before: well,
    guilty: { tally: { passed: 0, failed: 1, skipped: 0 }, failure: expect.stringContaining(reason) },
    later: well,
  });
  const guilty = [...first.keys()].filter((file) => file.includes('guilty'));
  expect(byName(await runJest({ ...tried, files: guilty, workers: 1 }))).toEqual({ guilty: well });
});

test('a test file that leaves a handle open is reported as failed', async () => {
  const tried = project({ open: `test('holds', () => void setInterval(() => undefined, 1000));` });
  const results = byName(await runJest({ ...tried, workers: 1, lingerMs: 1_000 }));
  expect(results['open']).toEqual({
    tally: { passed: 1, failed: 1, skipped: 0 },
    failure: expect.stringContaining('something was left open'),
  });
});

test('the test runner throws if the jest configuration is missing', async () => {
  const config = join(tmpdir(), 'celeriac-no-such-config.json');
  await expect(runJest({ projects: ['tried'], config, env: process.env, workers: 1, quiet: true })).rejects.toThrow(
    /jest/,
  );
});

test('a paced run gives every file a result, also after one that cannot load, and reports its progress', async () => {
  const names = Array.from({ length: 7 }, (_, index) => `file${index}`);
  const code = (index: number) => (index % 2 === 0 ? `test('holds', () => undefined);` : `throw new Error('no');`);
  const counts: number[] = [];
  const results = await runJest({
    ...project(Object.fromEntries(names.map((name, index) => [name, code(index)]))),
    workers: 4,
    paced: true,
    onProgress: ({ size }) => counts.push(size),
  });
  expect(Object.keys(byName(results)).sort()).toEqual(names);
  expect(counts[0]).toBe(0);
  expect(counts).toEqual(counts.toSorted((a, b) => a - b));
});

import { describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { script } from '../../support/scripts.ts';

const { readArguments } = await script('test/arguments');
const { closingLine, isGood, progressLine, sum, tallyOfFile } = await script('test/tally');
const { describeSlowest, RELEASE_ONLY, speedOf, testFilesOf } = await script('test/files');
const { readJournal } = await script('test/journal');
const { describeFailed, describeUnsteady, tallyOfUnsteady, tryAgain } = await script('test/second-try');
const { default: SlowestFirst, estimateWallTime, readDurations } = await script('test/durations');
const { shardOf } = await script('test/shards');
const { readNodeName } = await script('quickstart/worker-process');

const ALL = ['static', 'unit', 'golden', 'integration', 'compat', 'interop', 'conformance'];
/** The suites that consist of test files. */
const WITH_FILES = ALL.slice(1, -1);

describe('the arguments of npm test', () => {
  test('the quick and long runs together cover every file exactly once', () => {
    expect(readArguments(['--all'])).toMatchObject({ suites: ALL, speeds: ['quick', 'long'] });
    const [quick, long] = [readArguments([]), readArguments(['--long'])];
    expect(quick.suites).toEqual(ALL.filter((name) => name !== 'conformance'));
    expect(long.suites).toEqual(ALL.filter((name) => name !== 'static'));
    const files = (request: typeof quick): string[] => WITH_FILES.flatMap((suite) => testFilesOf(suite, request));
    expect([...files(quick), ...files(long)].sort()).toEqual(files(readArguments(['--all'])).sort());
  });
  test('a release runs all of those, and the files of test/release.json', () => {
    const request = readArguments(['--release']);
    expect(request).toMatchObject({ suites: ALL, release: true });
    const files = (each: typeof request): string[] => WITH_FILES.flatMap((suite) => testFilesOf(suite, each));
    expect(files(request).sort()).toEqual([...files(readArguments(['--all'])), ...RELEASE_ONLY].sort());
  });
  test('a pattern beside a path is looked for in every suite', () => {
    const { suites } = readArguments(['test/unit/canvas', 'adopt/check']);
    expect(suites).toEqual(WITH_FILES);
  });
  test('a path selects its files among the quick, long and release tests', () => {
    const request = readArguments(['./test/unit/scripts/test-run']);
    expect(request.speeds).toEqual(['quick', 'long', 'release']);
    expect(testFilesOf('unit', request)).toEqual([expect.stringMatching(/test-run\.test\.ts$/)]);
  });
  test('named suites run in the standard order', () => {
    expect(readArguments(['golden', 'unit'])).toMatchObject({ suites: ['unit', 'golden'], paths: [] });
  });
  test('a path selects the suite that contains it', () => {
    expect(readArguments(['test/unit/scripts/a.test.ts'])).toMatchObject({
      suites: ['unit'],
      paths: ['test/unit/scripts/a.test.ts'],
    });
  });
  test('any other word is a path pattern for all suites that have test files', () => {
    expect(readArguments(['broker'])).toMatchObject({ suites: WITH_FILES, paths: ['broker'] });
  });
  test('-t NAME is passed to Jest and skips the static checks', () => {
    expect(readArguments(['-t', 'unit'])).toMatchObject({ suites: WITH_FILES, paths: [], flags: ['-t', 'unit'] });
  });
});

test('the slowest files are listed, the slowest first', () => {
  const results = new Map([3, 61.2, 9].map((seconds) => [`test/${seconds}.ts`, { seconds }]));
  expect(describeSlowest(results, 2)).toEqual(['the slowest files:', '    61 s  test/61.2.ts', '     9 s  test/9.ts']);
});

test('the list of the slowest files has the CPU time that the journal has of a file', () => {
  const entries = [
    { event: 'cpu', file: 'test/waits.ts', cpuSeconds: 2.04 },
    { event: 'end', file: 'test/other.ts', seconds: 9 },
    { event: 'end', file: 'test/waits.ts', seconds: 60 },
  ];
  const { ended } = readJournal(entries.map((entry) => `${JSON.stringify(entry)}\n`).join(''));
  expect(describeSlowest(ended, 2).slice(1)).toEqual([
    '    60 s  test/waits.ts (2 s of CPU)',
    '     9 s  test/other.ts',
  ]);
});

describe('the recorded durations of test files', () => {
  const durations = Object.entries(readDurations());
  /** On the two cores where they were recorded, three files run at once. */
  const secondsOf = (speed: string): number[] =>
    durations.filter(([file]) => speedOf(join(process.cwd(), file)) === speed).map(([, seconds]) => seconds);
  /** The static checks compute for about 80 s, which two cores share. */
  const STATIC_SECONDS = 40;
  const quick = (STATIC_SECONDS + estimateWallTime(secondsOf('quick'), 3)) / 60;
  /** A fresh clone installs and builds first. */
  const INSTALL_MINUTES = 2;
  /** The durations are from the machine of `.ci/run`, whose speed varies. This margin covers a slow run. */
  const SLOWDOWN = 1.2;

  /** A sum says nothing if over 2% of the files are missing from it. CONTRIBUTING.md says how to record them. */
  function expectRecorded(): void {
    const files: string[] = WITH_FILES.flatMap((suite) => testFilesOf(suite, readArguments(['--all'])));
    const recorded = files.filter((file) => durations.some(([name]) => file.endsWith(name)));
    expect(recorded.length / files.length).toBeGreaterThanOrEqual(0.98);
  }

  test('keep npm test within 4 minutes', () => {
    expectRecorded();
    expect(quick).toBeLessThan(4);
  });
  test('keep .ci/run within 50 minutes', () => {
    expectRecorded();
    const minutes = INSTALL_MINUTES + quick + estimateWallTime(secondsOf('long'), 3) / 60;
    expect(minutes * SLOWDOWN).toBeLessThan(50);
  });
  test('make the runner start files without a recorded duration first, and then the slowest', () => {
    const known = durations.toSorted(([, a], [, b]) => a - b).map(([file]) => ({ path: join(process.cwd(), file) }));
    const [quickest, slowest, added] = [known[0], known.at(-1), { path: 'new.test.ts' }];
    expect(new SlowestFirst().sort([quickest, slowest, added])).toEqual([added, slowest, quickest]);
  });
  test('give an estimated total run time equal to that of the busiest test worker', () => {
    expect(estimateWallTime([1, 5, 2, 2, 3], 2)).toBe(7);
  });
});

describe('--shard', () => {
  const files = WITH_FILES.flatMap((suite) => testFilesOf(suite, readArguments(['--all'])));
  const parts = [...files, join(process.cwd(), 'test', 'unit', 'unrecorded.test.ts'), 'static', 'conformance'];
  const shards = (count: number, all = parts): string[][] =>
    Array.from({ length: count }, (_, at) => shardOf(`${at + 1}/${count}`, all));

  test.each([[['--all', '--shard=2/4']], [['--shard', '2/4', '--all']]])('%j is not passed to Jest', (words) => {
    expect(readArguments(words)).toMatchObject({ shard: '2/4', suites: ALL, paths: [], flags: [] });
  });
  test.each([1, 4, 7])('%i shards together run each file and suite exactly once', (count) => {
    expect(shards(count).flat().sort()).toEqual(parts.toSorted());
  });
  test('the shards do not depend on the order in which a machine lists the files', () => {
    expect(shards(4, parts.toReversed())).toEqual(shards(4));
  });
  test('the shards have about the same recorded duration', () => {
    const durations = new Map(Object.entries(readDurations()).map(([file, time]) => [join(process.cwd(), file), time]));
    const seconds = shards(4, [...durations.keys()]).map((shard) =>
      shard.reduce((total, file) => total + (durations.get(file) ?? 0), 0),
    );
    expect(Math.max(...seconds) / Math.min(...seconds)).toBeLessThan(1.01);
  });
  test.each(['', '2', '0/4', '5/4', '1/0', '1.5/4', 'a/b'])('"%s" is refused', (shard) => {
    expect(() => shardOf(shard, parts)).toThrow(`such as 2/4, not "${shard}"`);
  });
});

const tally = (passed: number, failed: number, skipped = 0) => ({ passed, failed, skipped });

describe('the test tally', () => {
  test('a test file that could not be loaded is a failed test', () => {
    const result = { numPassingTests: 0, numFailingTests: 0, numPendingTests: 0, numTodoTests: 0 };
    expect(tallyOfFile({ ...result, testExecError: { message: 'no such module' } })).toEqual(tally(0, 1));
    expect(tallyOfFile({ ...result, numPassingTests: 3, numPendingTests: 2, numTodoTests: 1 })).toEqual(tally(3, 0, 3));
  });
  test('the closing line sums the passed, failed and skipped tests', () => {
    const total = sum([
      { passed: 1, failed: 0, skipped: 2 },
      { passed: 3, failed: 0, skipped: 0 },
    ]);
    expect(closingLine(total)).toBe('4 passed, 0 failed, 2 skipped');
  });
  test('the progress line counts the files that have ended, and their tests', () => {
    const ended = new Map([
      ['a', { tally: tally(3, 1) }],
      ['b', { tally: tally(2, 0, 1) }],
    ]);
    expect(progressLine(ended, 9)).toBe('2 of 9 files: 5 passed, 1 failed, 1 skipped');
  });
  test('a run succeeds only if some test passed and none failed', () => {
    expect(isGood({ passed: 1, failed: 0, skipped: 0 })).toBe(true);
    expect(isGood({ passed: 0, failed: 0, skipped: 9 })).toBe(false);
    expect(isGood({ passed: 9, failed: 1, skipped: 0 })).toBe(false);
  });
});

describe('the journal of a crashed Jest run', () => {
  const lines = [
    { event: 'start', file: 'a', at: 1 },
    { event: 'start', file: 'b', at: 2 },
    { event: 'end', file: 'a', tally: tally(1, 0) },
    { event: 'complete' },
  ].map((entry) => `${JSON.stringify(entry)}\n`);

  test('names the files that have ended and those that were running', () => {
    expect(readJournal(lines.slice(0, 3).join(''))).toEqual({
      ended: new Map([['a', { tally: tally(1, 0) }]]),
      running: new Map([['b', 2]]),
      isComplete: false,
    });
  });
  test('is readable even if its last line is truncated', () => {
    expect(readJournal(lines.join('').slice(0, -3)).isComplete).toBe(false);
    expect(readJournal(lines.join('')).isComplete).toBe(true);
  });
});

describe('retrying failed test files', () => {
  const first = new Map([
    ['steady.long.test.ts', { tally: tally(4, 0, 1) }],
    ['chance.long.test.ts', { tally: tally(2, 1), failure: 'timed out' }],
    ['broken.long.test.ts', { tally: tally(0, 3), failure: 'is not a function' }],
  ]);
  const second = new Map([
    ['chance.long.test.ts', { tally: tally(3, 0) }],
    ['broken.long.test.ts', { tally: tally(1, 2), failure: 'is not a function' }],
  ]);

  test('reruns only failed files, and counts those that then pass as passed but flaky', async () => {
    const tried: string[] = [];
    const outcome = await tryAgain(first, async (file) => {
      tried.push(file);
      return second.get(file);
    });
    expect(tried).toEqual(['chance.long.test.ts', 'broken.long.test.ts']);
    expect(outcome).toEqual({
      tally: tally(8, 2, 1),
      unsteady: [{ file: 'chance.long.test.ts', failure: 'timed out' }],
      failed: [{ file: 'broken.long.test.ts', failure: 'is not a function' }],
    });
  });
  test('is not done for files of the quick test suite', async () => {
    const quick = new Map([['race.test.ts', { tally: tally(2, 1), failure: 'timed out' }]]);
    expect(await tryAgain(quick, async () => ({ tally: tally(3, 0) }))).toEqual({
      tally: tally(2, 1),
      unsteady: [],
      failed: [{ file: 'race.test.ts', failure: 'timed out' }],
    });
  });
  test('tolerates two flaky files, but a third fails the run', () => {
    const unsteady = ['a', 'b', 'c'].map((file) => ({ file, failure: 'timed out' }));
    expect(tallyOfUnsteady(unsteady.slice(0, 2))).toEqual(tally(0, 0));
    expect(tallyOfUnsteady(unsteady)).toEqual(tally(0, 1));
    expect(describeUnsteady(unsteady)[0]).toContain('The run fails');
  });
  test('keeps the first result if the retry produces none', async () => {
    expect(await tryAgain(first, async () => undefined)).toEqual({
      tally: tally(6, 4, 1),
      unsteady: [],
      failed: [
        { file: 'chance.long.test.ts', failure: 'timed out' },
        { file: 'broken.long.test.ts', failure: 'is not a function' },
      ],
    });
  });
  test('lists the files that have failed for good, each with its failure', () => {
    expect(describeFailed([])).toEqual([]);
    const [title, ...lines] = describeFailed([
      { file: `${process.cwd()}/test/unit/a.test.ts`, failure: 'it works\nError: no' },
    ]);
    expect(title).toMatch(/^FAILED /);
    expect(lines.map((line) => line.trim())).toEqual(['test/unit/a.test.ts', 'it works', 'Error: no']);
  });
  test('prints a report only if some file was flaky', () => {
    expect(describeUnsteady([])).toEqual([]);
    const [title, ...lines] = describeUnsteady([
      { file: `${process.cwd()}/test/unit/a.test.ts`, failure: 'it works\nError: no' },
    ]);
    expect(title).toMatch(/^unsteady: 1 /);
    expect(lines.map((line) => line.trim())).toEqual(['test/unit/a.test.ts', 'it works', 'Error: no']);
  });
});

test("readNodeName extracts the node name from the worker's ready line", () => {
  expect(readNodeName('[2026-01-01 00:00:00,000: INFO/MainProcess] celery@host ready.')).toBe('celery@host');
  expect(readNodeName('tasks ready to run')).toBeUndefined();
});

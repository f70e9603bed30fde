/** Which files `npm test` selects, what it prepares for them, and when it starts them. */
import { describe, expect, test } from '@jest/globals';
import { existsSync, readdirSync } from 'node:fs';
import { join, relative } from 'node:path';
import { setImmediate as tick } from 'node:timers/promises';
import { keptLog, script } from '../../support/scripts.ts';

const { readArguments } = await script('test/arguments');
const { QUICK_WITH_SERVERS } = await script('test/files');
const { celeriesOf } = await script('test/imports');
const { Pacer } = await script('test/pacing');
const { selectFiles } = await script('test/select');

const root = join(import.meta.dirname, '..', '..', '..');

describe('test/quick.json', () => {
  test('names only files that exist', () => {
    expect(QUICK_WITH_SERVERS.filter((file) => !existsSync(file))).toEqual([]);
  });
  test('names no long file', () => {
    expect(QUICK_WITH_SERVERS.filter((file) => file.includes('.long.'))).toEqual([]);
  });
  test.each(
    readdirSync(join(root, 'src', 'features'), { withFileTypes: true }).flatMap((entry) =>
      entry.isDirectory() ? entry.name : [],
    ),
  )('runs the feature %s on real Redis', (feature) => {
    expect(QUICK_WITH_SERVERS).toContainEqual(expect.stringContaining(`/integration/features/${feature}/`));
  });
  test('needs the current Celery, but not the older one', () => {
    expect(celeriesOf(QUICK_WITH_SERVERS)).toEqual({ current: true, older: false });
  });
});

test.each([
  ['unit/features/history/statistics', false, false],
  ['integration/worker/cold-stop', false, false],
  ['integration/compose.long', true, false],
  ['integration/model/model.long', true, false],
  ['interop/backend/backend', true, false],
  ['interop/protocol/both-versions.long', true, true],
])('%s needs the current Celery: %s, the older one: %s', (name, current, older) => {
  const file = join(root, 'test', `${name}.test.ts`);
  expect([existsSync(file), celeriesOf([file])]).toEqual([true, { current, older }]);
});

describe('npm test -- --changed', () => {
  function select(changed: string[], ...words: string[]) {
    const log = keptLog();
    const files = selectFiles(readArguments(['--changed', ...words]), changed, log);
    return { lines: log.lines, files: files.map((file) => relative(join(root, 'test'), file).replace('.test.ts', '')) };
  }

  test.each([
    ['src/canvas/chord.ts', 'unit/canvas/signatures'],
    ['src/canvas/chord.ts', 'integration/canvas/follow-ups'],
    ['src/canvas/chord.ts', 'interop/canvas/canvas-client'],
    ['src/broker/lua/fence.lua', 'integration/broker/death'],
    ['src/broker/deleted/file.ts', 'integration/broker/death'],
    ['src/errors.ts', 'unit/errors'],
    ['src/worker/pool/parent/run-limits.ts', 'integration/pools/contract'],
    ['test/integration/backend/harness.ts', 'integration/backend/key-value'],
    ['test/support/cleanup.ts', 'integration/backend/key-value'],
    ['test/support/python/interop_app.py', 'interop/protocol/python-worker'],
    ['test/golden/recordings/envelopes.jsonl', 'golden/envelopes'],
    ['test/integration/compose.long.test.ts', 'integration/compose.long'],
    ['scripts/test/main.mjs', 'unit/scripts/test-run'],
    ['docs/run/redis.md', 'unit/docs'],
    ['package.json', 'golden/envelopes'],
  ])('for %s selects %s', (path, file) => {
    expect(select([path]).files).toContain(file);
  });
  test('leaves out the tests of other folders', () => {
    expect(select(['src/beat/redbeat/keys.ts']).files.filter((file) => !file.includes('/beat/'))).toEqual([]);
  });
  test('selects related long files only with --all, and says so', () => {
    const { files, lines } = select(['src/broker/lua/fence.lua']);
    expect(files.filter((file) => file.endsWith('.long'))).toEqual([]);
    expect(lines).toEqual([expect.stringContaining('--all would also run')]);
    expect(select(['src/broker/lua/fence.lua'], '--all').files).toContain('integration/broker/outages.long');
  });
  test('can be narrowed by a suite', () => {
    const { files } = select(['src/canvas/chord.ts'], 'unit');
    expect(new Set(files.map((file) => file.split('/')[0]))).toEqual(new Set(['unit']));
  });
  test('names a changed file that selects nothing, but not a deleted one', () => {
    expect(select(['LICENSE', 'test/unit/gone.test.ts'])).toEqual({
      files: [],
      lines: ['test: no test is selected by LICENSE'],
    });
  });
  test('runs the static checks only on request', () => {
    expect(readArguments(['--changed']).suites).not.toContain('static');
    expect(readArguments(['--changed', '--all']).suites).not.toContain('conformance');
    expect(readArguments(['--changed', 'static']).suites).toEqual(['static']);
  });
  test('is what --watch repeats, unless tests are named', () => {
    expect(readArguments(['--watch'])).toMatchObject({ watch: true, changed: true, flags: [] });
    expect(readArguments(['--watch', 'canvas'])).toMatchObject({ watch: true, changed: false });
  });
});

describe('the pacing of long files', () => {
  /** Queues five files, of which two usually run at once. */
  async function pacing() {
    const started: number[] = [];
    let endWindow = (_idleShare: number): void => undefined;
    const pacer = new Pacer(2, () => new Promise((resolve) => (endWindow = resolve)));
    for (const file of [1, 2, 3, 4, 5]) void pacer.enter().then(() => started.push(file));
    const after = async (event: () => void) => {
      event();
      await tick();
      return started;
    };
    await tick();
    return { window: (share: number) => after(() => endWindow(share)), end: () => after(() => pacer.leave()) };
  }

  test.each([0.1, Number.NaN])('keeps the usual number running if the idle share is %s', async (share) => {
    const { window, end } = await pacing();
    expect(await window(share)).toEqual([1, 2]);
    expect(await end()).toEqual([1, 2, 3]);
  });
  test('starts one more after each idle window, and does not replace it when it ends', async () => {
    const { window, end } = await pacing();
    expect(await window(0.9)).toEqual([1, 2, 3]);
    expect(await end()).toEqual([1, 2, 3]);
    expect(await window(0.9)).toEqual([1, 2, 3, 4]);
  });
  test('ignores an idle window in which a file has started', async () => {
    const { window, end } = await pacing();
    await end();
    expect(await window(0.9)).toEqual([1, 2, 3]);
  });
});

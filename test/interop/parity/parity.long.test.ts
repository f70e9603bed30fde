/**
 * Runs a table of short tasks on Celery and on each pool of celeriac, and compares what a Python caller and a monitor
 * such as Flower see. Celery is the oracle, except where a row quotes a difference from compat.md.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { buildSync } from 'esbuild';
import { execFile } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { onCleanup, tempFolder, useRedis } from '../../support/fixture.ts';
import { findPython, startPythonWorker, startWorker } from '../../support/processes.ts';
import type { Row, Seen } from './row.ts';
import { ROWS } from './table.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const compat = readFileSync(join(root, 'docs', 'reference', 'compat.md'), 'utf8');
/** It lies inside the package, so that it can import `celeriac`. */
const app = join(root, '.cache', `parity-app-${process.pid}.mjs`);

const POOLS = ['async', 'solo', 'prefork', 'threads'] as const;
type Pool = (typeof POOLS)[number] | 'celery';

const SETTINGS = { accept_content: ['json', 'yaml'], task_time_limit: 600 };
const ARGS = ['-c', '1', '-E', '-Q', 'celery,celery2', '-n', 'worker@parity'];

const server = useRedis();
const seen = new Map<Pool, Record<string, Seen>>();

const runsIn = (pool: Pool, { exits }: Row): boolean => exits === undefined || (pool !== 'async' && pool !== 'solo');

function pythonSide({ name, run, hooks = {}, options = {}, annotations = {}, call = 't.delay()' }: Row): object {
  const bodies = Object.entries(hooks).map(([hook, [body]]) => [hook, body] as const);
  return { name, run: run[0], hooks: Object.fromEntries(bodies), options, annotations, call };
}

async function observe(pool: Pool): Promise<void> {
  const [broker, folder] = [server.freshDb(), tempFolder()];
  writeFileSync(join(folder, 'rows.json'), JSON.stringify(ROWS.filter((row) => runsIn(pool, row)).map(pythonSide)));
  const env = { PARITY_FOLDER: folder, PARITY_SETTINGS: JSON.stringify(SETTINGS), PYTHONPATH: import.meta.dirname };
  const worker = await (pool === 'celery'
    ? startPythonWorker({ broker }, { app: 'parity_app', args: ['-P', 'prefork', ...ARGS], env })
    : startWorker({ broker }, { app, args: ['-P', pool, ...ARGS], env }));
  const { stdout } = await promisify(execFile)(findPython() as string, ['-m', 'caller'], {
    env: { ...process.env, ...env, INTEROP_BROKER: broker, INTEROP_BACKEND: broker },
    maxBuffer: 64 * 1024 * 1024,
    timeout: 300_000,
  });
  seen.set(pool, JSON.parse(stdout) as Record<string, Seen>);
  await worker.stop();
}

describe('the table', () => {
  beforeAll(async () => {
    const entryPoints = [join(import.meta.dirname, 'app.ts')];
    buildSync({ entryPoints, outfile: app, bundle: true, format: 'esm', platform: 'node', packages: 'external' });
    onCleanup(() => rmSync(app));
    const observations = (['celery', ...POOLS] as const).map(observe);
    // A worker that started after a failure would not be stopped.
    await Promise.allSettled(observations);
    await Promise.all(observations);
  }, 400_000);

  test.each(ROWS.map((row) => [row.name, row] as const))('%s', (name, row) => {
    const celery = seen.get('celery')?.[name] as Seen;
    // Guards against a row that never ran, or whose Python side is broken.
    expect(Object.keys({ ...celery.results, ...celery.events })).not.toEqual([]);
    expect(JSON.stringify(celery)).not.toMatch(/NameError|AttributeError/);
    const expected = { ...celery, ...row.differs?.celeriac };
    if (row.differs !== undefined) {
      expect(compat).toContain(row.differs.stated);
      expect(celery).not.toEqual(expected);
    }
    for (const pool of POOLS.filter((each) => runsIn(each, row)))
      expect({ pool, ...seen.get(pool)?.[name] }).toEqual({ pool, ...expected });
  });
});

test("each name that compat.md calls the same in a task's API has a row", () => {
  const covered = new Set(ROWS.flatMap(({ covers = [], options = {} }) => [...covers, ...Object.keys(options)]));
  const sections = compat.split(/^## /m).filter((text) => /^(Worker|Task options|The running task)\n/.test(text));
  const features = [...sections.join('').matchAll(/^\| (.+?) \| same \|/gm)].map(([, feature]) => feature);
  const names = [...features.join('').matchAll(/`(?:request\.)?(.+?)`/g)].map(([, name = '']) => name);
  expect(sections).toHaveLength(3);
  expect(names.filter((name) => !covered.has(name))).toEqual([]);
});

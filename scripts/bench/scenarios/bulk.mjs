/** Measures actions on many tasks, jobs or entries, whose cost per item must not grow with their number. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { projectRoot } from '../places.mjs';
import { cleanEnv } from '../process-tree.mjs';
import { releaseRoot } from '../release.mjs';

export const BULK = { id: 'bulk', label: 'actions on many tasks, jobs or entries, which run only on request' };

const DEADLINE_MS = 120_000;
const RELEASES = {
  celeriac: { name: 'celeriac', root: projectRoot },
  previous: { name: 'previous release', root: releaseRoot },
};
const actions = [
  { action: 'rerun', label: 'rerun of 300 dead letters', count: 300 },
  { action: 'cleanup', label: 'cleanup of 1,000 jobs', count: 1000 },
  { action: 'export', label: 'export of 1,000 jobs', count: 1000 },
  { action: 'timeout', label: 'timeout of a group of 2,000', count: 2000 },
  { action: 'beat', label: 'start of beat with 10,000 entries', count: 10_000 },
];

export const bulkEntriesOf = (contenders) =>
  actions.flatMap(({ action, label, count }) =>
    contenders.flatMap(({ id }) => {
      const { name, root } = RELEASES[id] ?? {};
      return root === undefined ? [] : { id: `${id}:${action}`, label: `${label}, ${name}`, action, count, root };
    }),
  );

/** Returns the figures per item. */
export async function takeBulkTurn({ action, count, root }, { server }) {
  const workers = join(root, 'scripts', 'bench', 'workers');
  const beat = [join(root, 'dist', 'cli', 'main.js'), '-A', join(workers, 'bulk-beat.mjs'), 'beat'];
  const args = action === 'beat' ? beat : [join(workers, 'bulk.mjs'), action];
  const env = { ...cleanEnv(), BENCH_URL: server.brokerUrl, BENCH_COUNT: String(count) };
  await server.flush();
  // Beat writes its schedule file into its working directory.
  const cwd = mkdtempSync(join(tmpdir(), 'celeriac-bench-'));
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd, env, timeout: DEADLINE_MS }).finally(() =>
    rmSync(cwd, { recursive: true }),
  );
  const { seconds, ...totals } = JSON.parse(stdout.trim().split('\n').at(-1));
  const perItem = Object.entries(totals).map(([name, total]) => [name, total / count]);
  return { tasks: count, tasksPerSecond: count / seconds, ...Object.fromEntries(perItem) };
}

/** Starting a worker with different app modules, users and working directories. */
import { beforeAll, expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { chmodSync, copyFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const typed = join(root, 'test', 'fixtures', 'apps', 'typed.ts');
const isRoot = process.getuid?.() === 0;

const server = useRedis();
let folder: string;

beforeAll(() => {
  folder = tempFolder();
  chmodSync(folder, 0o777);
});

test.each(['async', 'prefork'])(
  'a worker with the %s pool loads a TypeScript app if a loader is installed',
  async (pool) => {
    const worker = await startWorker(
      { broker: server.url },
      { app: typed, args: ['-P', pool], env: { NODE_OPTIONS: '' } },
    );
    expect(worker.output()).toContain('. tasks.typed');
  },
);

test('loading a TypeScript app without a loader fails with the advice to install tsx', () => {
  const app = join(folder, 'typed.ts');
  copyFileSync(typed, app);
  const { status, stderr } = spawnSync(process.execPath, [join(root, 'dist', 'cli', 'main.js'), '-A', app, 'worker'], {
    encoding: 'utf8',
    env: { ...process.env, NODE_OPTIONS: '--no-strip-types' },
  });
  expect([status, stderr]).toEqual([2, expect.stringContaining('install tsx in the project')]);
});

(isRoot ? test : test.skip)('--uid switches from root to the given user, who then owns the pid file', async () => {
  const pidfile = join(folder, 'user.pid');
  const worker = await startWorker({ broker: server.url }, { args: ['--uid', 'nobody', '--pidfile', pidfile] });
  const { uid } = statSync(pidfile);
  expect(uid).not.toBe(0);
  expect(statSync(`/proc/${worker.pid}`).uid).toBe(uid);
});

test('--uid fails for an unknown user', () => {
  const app = join(root, 'test', 'fixtures', 'apps', 'interop.mjs');
  const args = [join(root, 'dist', 'cli', 'main.js'), '-A', app, 'worker', '--uid', 'no-such-user'];
  const { status, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' });
  expect([status, stderr]).toEqual([1, 'Error: User does not exist: no-such-user\n']);
});

test('a worker reports that its working folder was deleted', () => {
  const command = 'mkdir gone && cd gone && rmdir ../gone && exec "$0" "$@"';
  const args = ['-c', command, process.execPath, join(root, 'dist', 'cli', 'main.js'), '-A', typed, 'worker'];
  const { status, stderr } = spawnSync('sh', args, { cwd: folder, encoding: 'utf8' });
  expect([status, stderr]).toEqual([1, expect.stringMatching(/^Error: the working folder was deleted[^\n]*\n$/u)]);
});

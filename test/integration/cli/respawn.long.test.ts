/** Commands that respawn themselves, to detach or to reload, keep their arguments and working directory. */
import { beforeAll, expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { launch } from '../../support/processes.ts';
import { withoutStalls } from '../../support/stalls.ts';
import { until } from '../../support/until.ts';

const dist = join(import.meta.dirname, '..', '..', '..', 'dist');
const main = join(dist, 'cli', 'main.js');

const server = useRedis();
let folder: string;
let env: NodeJS.ProcessEnv;

beforeAll(() => {
  folder = tempFolder();
  const others = Object.entries(process.env).filter(([name]) => !/^(?:CELER|REDIS)/u.test(name));
  env = { ...Object.fromEntries(others), CELERY_BROKER_URL: server.url, CELERY_RESULT_BACKEND: server.url };
  mkdirSync(join(folder, 'shop'));
  const app = `import { Celeriac } from ${JSON.stringify(pathToFileURL(join(dist, 'index.js')).href)};
    export const app = new Celeriac('shop', { beatSchedule: { often: { task: 'tasks.often', schedule: 0.1 } } });`;
  writeFileSync(join(folder, 'shop', 'tasks.mjs'), app);
});

test.each([
  ['worker', ['worker', '-DE'], / ready\./u],
  ['beat', ['beat', '--detach'], /Sending due task often/u],
])('a detached %s writes its pid file and log in the --workdir folder', async (name, command, working) => {
  const args = ['--workdir', 'shop', ...command, '--pidfile', `${name}.pid`, '-f', `${name}.log`, '-l', 'info'];
  execFileSync(process.execPath, [main, ...args], { cwd: folder, env });
  const [pidfile, log] = ['pid', 'log'].map((end) => join(folder, 'shop', `${name}.${end}`)) as [string, string];
  await until('it works', () => existsSync(log) && working.test(readFileSync(log, 'utf8')));
  process.kill(Number(readFileSync(pidfile, 'utf8')), 'SIGTERM');
  await until('it has ended', () => !existsSync(pidfile));
});

test('--reload with a relative --workdir starts the worker without warnings', async () => {
  copyFileSync(join(folder, 'shop', 'tasks.mjs'), join(folder, 'tasks.mjs'));
  const args = ['-c', 'cd "$1" && shift && exec "$@"', 'sh', folder, process.execPath, main];
  const worker = await launch(
    'sh',
    [...args, '--workdir', 'shop', 'worker', '--reload', '-l', 'info'],
    env,
    / ready\./u,
  );
  expect(withoutStalls(worker.output().split('\n')).join('\n')).not.toContain('WARNING');
  expect(await worker.stop()).toBe(0);
});

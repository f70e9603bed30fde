/** Follows docs/start/pausable-job.md with its own files and commands, and a real Python, Flower and PostgreSQL. */
import { expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { parseEnv, promisify } from 'node:util';
import pg from 'pg';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, onCleanup, tempFolder, useRedis } from '../../support/fixture.ts';
import { findPython, launch, startWorker as startNodeWorker, type RunningWorker } from '../../support/processes.ts';
import { freePort } from '../../support/redis.ts';
import { keptLog, script } from '../../support/scripts.ts';
import { until } from '../../support/until.ts';
import { usageWarnings } from '../../support/usage-warnings.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const page = readFileSync(join(root, 'docs', 'start', 'pausable-job.md'), 'utf8');
const blocks = [...page.matchAll(/^```\w+\n([^]*?)^```/gmu)].map(([, code = '']) => code);
const server = useRedis();
/** With a socket as its input, bash may read ~/.bashrc, which can put another Python first on the PATH. */
const BASH = ['--norc', '-ec'];

/** Creates a project as installing celeriac from a folder does. */
function newProject(): string {
  const project = tempFolder();
  const modules = join(project, 'node_modules');
  mkdirSync(join(modules, '.bin'), { recursive: true });
  symlinkSync(root, join(modules, 'celeriac'), 'dir');
  symlinkSync(join(root, 'dist', 'cli', 'main.js'), join(modules, '.bin', 'celeriac'));
  for (const name of ['typescript', 'postgres', '@types'])
    symlinkSync(join(root, 'node_modules', name), join(modules, name));
  writeFileSync(join(project, 'package.json'), '{}');
  return project;
}

/** Returns the environment of a user who has activated Python's virtual environment. */
function environment(): NodeJS.ProcessEnv {
  const bin = dirname(findPython() as string);
  const inherited = /^(npm_|INIT_CWD|CELERIAC_|CELERY_|REDIS_|NODE_OPTIONS|NODE_ENV|JEST_)/u;
  return {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !inherited.test(name))),
    PATH: [bin, process.env['PATH']].join(delimiter),
    VIRTUAL_ENV: dirname(bin),
    // If the command is missing, npx must not fetch a package of that name.
    npm_config_yes: 'false',
    npm_config_update_notifier: 'false',
  };
}

test('a job that is moved as the page says pauses and resumes from Python, and ends under both ids in Flower', async () => {
  const [broker, backend, project, port] = [server.freshDb(), server.freshDb(), newProject(), await freePort()];
  const [shop = '', adopt = '', handler = '', ownTest = '', servers = '', demo = '', variables = ''] = blocks.map(
    (code) => code.replaceAll(/redis:\/\/\w+:6379\/(\d)/gu, (_url, database) => (database === '0' ? broker : backend)),
  );
  const [workerLine = '', flowerLine = ''] = servers.split('\n');
  const app = autoClose(new Celeriac('observer', { brokerUrl: broker, resultBackend: backend }));

  const { startDatabase } = await script('bootstrap/databases');
  const url = await autoClose(await startDatabase('postgresql', { port: await freePort(), log: keptLog() })).create(
    'shop',
  );
  const { hostname: PGHOST, port: PGPORT, username: PGUSER, password } = new URL(url);
  const login = { PGHOST, PGPORT, PGUSER, PGPASSWORD: decodeURIComponent(password), PGDATABASE: 'shop' };
  const db = new pg.Client(url);
  await db.connect();
  onCleanup(() => db.end());
  await db.query(`CREATE TABLE ${/the table `(.+?)`/u.exec(page)?.[1]}`);

  const fileOf = (code: string): string => join(project, /^(?:#|\/\/) (\S+)/u.exec(code)?.[1] ?? '');
  const shell = (lines: string): Promise<unknown> =>
    promisify(execFile)('bash', [...BASH, lines], { cwd: project, env: environment() });
  const start = async (line: string, env: NodeJS.ProcessEnv, ready: RegExp | null): Promise<RunningWorker> =>
    autoClose(
      await launch('bash', [...BASH, `cd "$0"; exec ${line}`, project], { ...environment(), ...env }, ready, 'pipe'),
    );
  const startWorker = async (env: NodeJS.ProcessEnv): Promise<RunningWorker> => {
    const worker = await start(workerLine, { ...login, ...env }, / ready\./u);
    // Flower would do this within 5 seconds.
    await until('task events are on', async () =>
      JSON.stringify(await app.control.enableEvents({ reply: true, limit: 1 })).includes('already enabled'),
    );
    return worker;
  };
  const askFlower = async <Value>(path: string): Promise<Record<string, Value>> =>
    (await fetch(`http://127.0.0.1:${port}/api/${path}`)).json() as Promise<Record<string, Value>>;
  const rowsOfFlower = async (): Promise<{ uuid: string; state: string }[]> =>
    Object.values(await askFlower<{ uuid: string; state: string }>('tasks'));

  for (const code of [shop, demo]) writeFileSync(fileOf(code), code);
  const flowerEnv = { FLOWER_ADDRESS: '127.0.0.1', FLOWER_PORT: String(port), FLOWER_UNAUTHENTICATED_API: 'true' };
  await start(flowerLine, flowerEnv, null);
  await shell(adopt);
  expect(existsSync(fileOf(handler))).toBe(true);
  for (const code of [handler, ownTest]) writeFileSync(fileOf(code), code);
  const [first] = await Promise.all([startWorker({}), shell('node node_modules/typescript/bin/tsc')]);
  const knowsWorker = async (): Promise<boolean> => Object.keys(await askFlower('workers?status=1')).length > 0;
  await until('Flower knows the worker', () => knowsWorker().catch(() => false), 120_000);

  // The import waits for this row, and so cannot end before its pause.
  await db.query("BEGIN; INSERT INTO products VALUES ('A5000', 0)");
  const manager = await start('python demo.py', {}, /Press Enter/u);
  await db.query('ROLLBACK');
  await until('Flower shows the job', async () => (await rowsOfFlower())[0]?.state === 'STARTED');
  const id = (await rowsOfFlower())[0]?.uuid ?? '';
  await until('the job is paused', async () => (await app.asyncResult(id).state()) === 'PAUSED');
  expect(await first.stop()).toBe(0);

  // As in a container, the URLs in settings.json and REDIS_URL do not lead to the job.
  const [settings, elsewhere] = [join(project, 'settings.json'), server.freshDb()];
  writeFileSync(settings, readFileSync(settings, 'utf8').replaceAll(/redis:\/\/[^"]+/gu, elsewhere));
  const second = await startWorker({ ...parseEnv(variables), REDIS_URL: elsewhere });
  expect(await rowsOfFlower()).toMatchObject([{ uuid: id, state: 'STARTED' }]);

  manager.child.stdin?.end('\n');
  expect(await manager.ended).toBe(0);
  expect(manager.output()).toBe(`Press Enter to resume${/# (\d+)\n$/u.exec(demo)?.[1]}\n`);
  await until('Flower shows only successes', async () =>
    (await rowsOfFlower()).every(({ state }) => state === 'SUCCESS'),
  );
  expect(await rowsOfFlower()).toHaveLength(2);

  expect(await second.stop()).toBe(0);
  const log = first.output() + second.output();
  // A batch that ran twice would have updated its rows, which sets their `xmax`.
  const { rows } = await db.query<{ price: number }>("SELECT price FROM products WHERE xmax = '0' ORDER BY price");
  expect(rows.map(({ price }) => price)).toEqual([...Array(10_000).keys()]);
  expect(usageWarnings(log)).toEqual([]);
}, 300_000);

/** Every seventh row is bad, and row 10 lasts until the file `go` exists or the run is aborted. */
const CARELESS_JOB = `
import * as fs from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { app } from '../tasks.ts';

const inProject = (name: string) => new URL('../' + name, import.meta.url);

export const importRows = app.task('shop.import_rows', { bind: true, job: true }, async (task, total: number) => {
  await task.step('import', () =>
    task.processWithCheckpoints([...Array(total).keys()], async (row) => {
      try {
        if (row % 7 === 0) throw new TypeError('bad row');
        if (row === 10) fs.writeFileSync(inProject('held'), '');
        while (row === 10 && !fs.existsSync(inProject('go'))) await setTimeout(10, null, { signal: task.signal });
        await setTimeout(100, null, { signal: task.signal });
        fs.appendFileSync(inProject('rows'), row + ' ');
      } catch {}
    }),
  );
  return total;
});`;

test.each(['a pause', 'the soft limit', 'SIGQUIT', 'SIGKILL'] as const)(
  "under the page's manager, a list with a bare catch around each row loses no row to %s",
  async (stop) => {
    const [broker, project] = [server.freshDb(), newProject()];
    const [shop = ''] = blocks;
    const files = {
      'package.json': '{ "type": "module" }',
      'shop.py': shop.replaceAll(/redis:\/\/localhost:6379\/\d/gu, broker),
      'tasks.ts': `import { Celeriac } from 'celeriac';
        export const app = new Celeriac('shop', { brokerUrl: '${broker}', resultBackend: '${broker}' });`,
      'moved/import-rows.ts': CARELESS_JOB,
    };
    mkdirSync(join(project, 'moved'));
    for (const [name, text] of Object.entries(files)) writeFileSync(join(project, name), text);
    const manager = async (code: string): Promise<string> => {
      const options = { cwd: project, env: environment() };
      const { stdout } = await promisify(execFile)('python', ['-c', `from shop import *\n${code}`], options);
      return stdout.trim();
    };
    const start = async (): Promise<RunningWorker> => {
      const env = { CELERIAC_LEASE_SECONDS: '3', CELERIAC_RECOVERY_INTERVAL: '0.5' };
      const app = join(project, 'moved', 'import-rows.ts');
      return autoClose(await startNodeWorker({ broker }, { app, args: ['-Q', 'node'], env }));
    };

    const worker = await start();
    const limit = stop === 'the soft limit' ? 2 : 'None';
    const id = await manager(`print(import_rows.apply_async([25], soft_time_limit=${limit}).id)`);
    const result = autoClose(new Celeriac('observer', { brokerUrl: broker, resultBackend: broker })).asyncResult(id);
    const reaches = (state: string) => until(`the job is ${state}`, async () => (await result.state()) === state);
    const job = `app.AsyncResult("${id}")`;
    if (stop === 'the soft limit') await reaches('FAILURE');
    else await until('row 10 has begun', () => existsSync(join(project, 'held')));
    if (stop === 'a pause') await manager(`pause(${job})`);
    if (stop === 'SIGQUIT' || stop === 'SIGKILL') await worker.kill(stop).then(() => worker.ended);
    writeFileSync(join(project, 'go'), '');

    if (stop === 'a pause') await reaches('PAUSED');
    if (stop === 'SIGQUIT' || stop === 'SIGKILL') await start();
    else expect(await manager(`print(resume(${job}, 25).get(timeout=60))`)).toBe('25');
    // A failed id keeps its failure.
    await reaches(stop === 'the soft limit' ? 'FAILURE' : 'SUCCESS');

    const rows = readFileSync(join(project, 'rows'), 'utf8').trim().split(' ').map(Number);
    // Only a crash may repeat rows.
    expect(stop === 'SIGKILL' ? [...new Set(rows)] : rows).toEqual(
      [...Array(25).keys()].filter((row) => row % 7 !== 0),
    );
  },
  120_000,
);

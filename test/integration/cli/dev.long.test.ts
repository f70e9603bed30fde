/** The development loop in a project created by `celeriac init`: which changes trigger a restart, and which do not. */
import { beforeEach, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { appendFileSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { launch, SHORT_GRACE, type RunningWorker } from '../../support/processes.ts';
import { freePort, startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const main = join(root, 'dist', 'cli', 'main.js');

const server = useRedis();
let folder: string;
let env: NodeJS.ProcessEnv;

beforeEach(() => {
  folder = tempFolder();
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(root, join(folder, 'node_modules', 'celeriac'));
  setRedisUrl(server.freshDb());
});

function setRedisUrl(url: string): void {
  const others = Object.entries(process.env).filter(([name]) => !/^(?:CELER|REDIS)/u.test(name));
  env = { ...Object.fromEntries(others), CELERY_BROKER_URL: url, CELERY_RESULT_BACKEND: url };
}

const write = (name: string, text: string): void => writeFileSync(join(folder, name), text);

async function celeriac(...args: string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, [main, ...args], { cwd: folder, env })).stdout.trim();
}

const start = (args: readonly string[], ready: RegExp): Promise<RunningWorker> =>
  launch(process.execPath, [main, '--workdir', folder, ...args], env, ready);

/** Makes a change, and returns the reasons of all restarts so far, once the worker is ready again. */
async function restartsAfter(running: RunningWorker, change: () => unknown): Promise<string[]> {
  const starts = (): number => running.output().split(' ready.').length;
  const before = starts();
  change();
  await until('the worker is ready again', () => starts() > before);
  return [...running.output().matchAll(/reload: (.*), restarting the worker/gu)].map(([, reason = '']) => reason);
}

test('dev says how to start Redis, and then serves a console that keeps its address and records tasks', async () => {
  const port = await freePort();
  setRedisUrl(`redis://127.0.0.1:${port}/0`);
  await celeriac('init');
  write('price.ts', 'export const price: number = 1;');
  appendFileSync(join(folder, 'tasks.ts'), "import { price } from './price.ts';\napp.task('price', () => price);");
  const dev = await start(['dev', '--port', '0', '--without-mingle'], /Redis.*\n/u);
  expect(dev.output().trim().split('\n')).toEqual([expect.stringContaining(`"redis-server --port ${port}"`)]);

  await startServer([], { port });
  const address = (): string | undefined => /\nConsole: (http:\/\/127\.0\.0\.1:\d+\/)\n$/u.exec(dev.output())?.[1];
  await until('the address is printed last', address);
  const url = address();
  expect(await restartsAfter(dev, () => write('price.ts', 'export const price: number = 2;'))).toEqual([
    'price.ts has changed',
  ]);
  await until('the same address is printed last', () => address() === url);
  expect(await celeriac('-q', 'call', 'price', '--wait')).toBe('2');
  await until('the console has the task', async () =>
    (await (await fetch(`${url}api/v1/tasks`)).text()).includes('"price"'),
  );
  expect(await dev.stop()).toBe(0);
  await expect(fetch(`${url}`)).rejects.toThrow('fetch failed');
});

test.each([
  ['says how to load a file .env', true],
  ['does not mention a file .env that it has loaded', false],
  ['does not mention a folder .env', false],
])('dev %s', async (what, isMentioned) => {
  const options = what.includes('loaded') ? ['--env-file', join(folder, '.env')] : [];
  await celeriac('init', '--js');
  if (what.includes('folder')) mkdirSync(join(folder, '.env'));
  else write('.env', 'GREETING=hello');
  const dev = await start([...options, 'dev', '--port', '0', '--without-mingle'], /Console: /u);
  expect(dev.output().includes('celeriac --env-file .env dev')).toBe(isMentioned);
  await dev.stop();
});

test('dev sends periodic tasks with -B and otherwise says that it does not, and an unknown task gets a hint', async () => {
  await celeriac('init', '--js');
  appendFileSync(join(folder, 'tasks.mjs'), 'app.addPeriodicTask(0.2, add.s(1, 2));');
  const args = ['dev', '--port', '0', '--without-mingle'];
  env = { ...env, ...SHORT_GRACE };
  const plain = await start(args, /Console: /u);
  expect(plain.output()).toContain("does not send the app's periodic tasks. To send them, add -B.");
  await expect(celeriac('call', 'mails.send', '--wait')).rejects.toThrow('in the setting imports');
  await until('the log has the hint too', () => plain.output().includes('in the setting imports'));
  await plain.stop();
  const sending = await start([...args, '-B'], /tasks\.add.* succeeded[^]*tasks\.add.* succeeded/u);
  // The schedule file changes with each run, which must cause no restart.
  expect(sending.output()).not.toMatch(/add -B|reload:/u);
  expect(await sending.stop()).toBe(0);
});

test.each([
  ['ts', []],
  ['mjs', ['--js']],
])('npm test in a new project finds further *.test.%s files, and fails if one does', async (end, flags) => {
  await celeriac('init', ...flags);
  const failing = "import { test } from 'node:test'; test('fails', () => { throw new Error('no'); });";
  for (const name of ['more tests', 'node_modules/other']) {
    mkdirSync(join(folder, name));
    write(`${name}/mails.test.${end}`, failing);
  }
  await expect(promisify(execFile)('npm', ['test'], { cwd: folder, env })).rejects.toMatchObject({
    stdout: expect.stringMatching(/pass 3\n.* fail 1\n/u),
  });
});

test('--reload restarts the worker when a loaded file changes, and ignores files that tasks write', async () => {
  await celeriac('init', '--js');
  mkdirSync(join(folder, 'more'));
  write('more/first.mjs', '');
  write('late.cjs', 'exports.value = 1;');
  write('rates.json', '1');
  write('local.env', 'SHOP=old');
  appendFileSync(
    join(folder, 'tasks.mjs'),
    `import { writeFileSync } from 'node:fs';
    import rates from './rates.json' with { type: 'json' };
    app.autodiscoverTasks(['./more'], { from: import.meta.filename });
    app.task('report', async () => {
      for (const file of ['report.json', 'more/report.json', 'report.mjs']) writeFileSync(file, '{}');
      return [process.env.SHOP, rates, (await import('./late.cjs')).value].join();
    });`,
  );
  const args = ['--env-file', join(folder, 'local.env'), 'worker', '--reload', '-l', 'info', '--without-mingle'];
  const worker = await start([...args, '-P', 'prefork', '-c', '1'], / ready\./u);
  expect(await celeriac('-q', 'call', 'report', '--wait')).toBe('old,1,1');

  await restartsAfter(worker, () => write('late.cjs', 'exports.value = 2;'));
  await restartsAfter(worker, () => write('more/second.mjs', ''));
  await restartsAfter(worker, () => write('rates.json', '2'));
  await restartsAfter(worker, () => appendFileSync(join(folder, 'settings.yaml'), 'task_track_started: true\n'));
  await restartsAfter(worker, () => write('local.env', 'SHOP=new'));
  expect(await celeriac('-q', 'call', 'report', '--wait')).toBe('new,2,2');
  expect(await restartsAfter(worker, () => worker.child.kill('SIGHUP'))).toEqual([
    ...['late.cjs', 'more/second.mjs', 'rates.json', 'settings.yaml', 'local.env'].map((file) => `${file} has changed`),
    'received SIGHUP',
  ]);
  expect(await worker.stop()).toBe(0);
});

test('--reload starts a broken app once its missing module is created, and dev exits on a wrong -A', async () => {
  await celeriac('init', '--js');
  appendFileSync(join(folder, 'tasks.mjs'), "import './missing.mjs';");
  const worker = await start(['worker', '--reload', '-l', 'info', '--without-mingle'], /starts again when/u);
  expect(await restartsAfter(worker, () => write('missing.mjs', ''))).toEqual(['missing.mjs has changed']);
  expect(await worker.stop()).toBe(0);

  const wrong = await launch(process.execPath, [main, '-A', join(folder, 'no.mjs'), 'dev', '--port', '0'], env, null);
  expect([await wrong.ended, wrong.output()]).toEqual([2, expect.stringMatching(/^Error: .*no such module.*\n$/u)]);
});

test("dev reports a load error without the loader's stack, and exits with 0 after Ctrl+C", async () => {
  symlinkSync(join(root, 'node_modules', 'tsx'), join(folder, 'node_modules', 'tsx'));
  write('package.json', '{ "devDependencies": { "tsx": "*" } }');
  await celeriac('init');
  write('price.ts', 'export const price = ;');
  appendFileSync(join(folder, 'tasks.ts'), "import './price.ts';");
  const dev = await start(['dev', '--port', '0', '--without-mingle'], /starts again when/u);
  expect(dev.output()).toMatch(/price\.ts:1[^]*reload: the app failed to start;/u);
  expect(dev.output()).not.toContain('esbuild');

  write('price.ts', '');
  await until('the address is printed', () => dev.output().includes('Console: '));
  dev.child.kill('SIGINT');
  expect(await dev.ended).toBe(0);
});

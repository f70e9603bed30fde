/*
 * Checks that the images work as the manual describes. Each check has a description and a test function.
 */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { withoutCelerySettings } from '../bootstrap/environment.mjs';
import { inRoot } from '../bootstrap/paths.mjs';
import { cleanPythonEnv } from '../bootstrap/python-interpreter.mjs';
import { startProgram, stopProgram } from '../bootstrap/processes.mjs';
import { freePort } from '../bootstrap/redis/redis-process.mjs';
import { run } from '../bootstrap/run.mjs';
import { startContainer, until } from './container.mjs';

/** The tag that the manual uses. The Dockerfile of `celeriac init` builds on it. */
export const WORKER = 'celeriac';
export const FLOWER = 'celeriac-flower';
const PROJECT = 'celeriac-test-project';

/**
 * `redis` returns the URL of a new empty database on each call. `folder` is temporary. `python` has Celery installed.
 * @typedef {{ engine: import('./engine.mjs').Engine, redis: () => string, folder: string, python: string }} Place
 * @typedef {readonly [sentence: string, test: (place: Place) => Promise<void>]} Check
 */

/** @param {string} url */
const urls = (url) => ({ CELERY_BROKER_URL: url, CELERY_RESULT_BACKEND: url });

/**
 * Runs Python code with a Celery `app`, and returns its output.
 * @param {Place} place @param {string} url @param {string} code
 */
async function python({ python }, url, code) {
  const program = `from celery import Celery; app = Celery('caller')\n${code}`;
  const env = { ...withoutCelerySettings(cleanPythonEnv()), ...urls(url) };
  return (await run(python, ['-c', program], { env, limitMs: 120_000 })).stdout.trim();
}

/**
 * Starts a container, runs `use`, and then stops and removes the container.
 * @template T
 * @param {Place} place
 * @param {string} tag
 * @param {Parameters<import('./engine.mjs').Engine['run']>[1]} options
 * @param {(container: import('./container.mjs').Running) => Promise<T>} use
 */
async function beside({ engine }, tag, options, use) {
  const container = await startContainer(engine, tag, options);
  try {
    return await use(container);
  } finally {
    await container.stop();
    await container.remove();
  }
}

const worker = async () => ({ CELERIAC_HEALTH_PORT: String(await freePort()) });
const ADD = "print(app.send_task('tasks.add', [2, 2]).get(timeout=60))";

/** @type {readonly Check[]} */
export const checks = [
  [
    'the worker is healthy, Python Celery is answered, Flower shows it, and TERM ends it warm',
    async (place) => {
      const url = place.redis();
      const env = { ...urls(url), ...(await worker()), CELERY_APP: 'examples/quickstart/tasks.mjs' };
      await beside(place, WORKER, { env }, async (container) => {
        await container.says(/ ready\./);
        await container.isHealthy();
        assert.equal(await python(place, url, ADD), '4');
        await showsInFlower(place, url);
        assert.equal(await container.stop(), 0, container.output());
        assert.match(container.output(), /Warm shutdown/);
      });
    },
  ],
  [
    "tasks in TypeScript run from a folder that is mounted anywhere, with the image's tsx if they name it",
    async (place) => {
      const tasks = join(place.folder, 'tasks');
      mkdirSync(tasks);
      // Uses what Node.js cannot run without a loader: an enum, and an import of a `.ts` file by its `.js` name.
      writeFileSync(join(tasks, 'package.json'), '{ "devDependencies": { "tsx": "*" } }');
      writeFileSync(join(tasks, 'sizes.ts'), 'export enum Size { Small = 1, Large = 10 }\n');
      writeFileSync(
        join(tasks, 'tasks.ts'),
        `import { Celeriac } from 'celeriac';
         import { Size } from './sizes.js';
         export const app = new Celeriac('shop');
         export const price = app.task('shop.price', (count: number): number => count * Size.Large);`,
      );
      const url = place.redis();
      const env = { ...urls(url), ...(await worker()), CELERY_APP: '/srv/shop/tasks.ts' };
      await beside(place, WORKER, { env, folders: { '/srv/shop': tasks } }, async (container) => {
        await container.says(/ ready\./);
        assert.equal(await python(place, url, "print(app.send_task('shop.price', [3]).get(timeout=60))"), '30');
      });
    },
  ],
  [
    'a project of `celeriac init` is built by its own Dockerfile and runs',
    async (place) => {
      const home = join(place.folder, 'shop');
      // The project is next to the checkout, as in the manual. npm needs only the checkout's package.json here.
      for (const each of [home, join(place.folder, 'celeriac')]) mkdirSync(each);
      copyFileSync(inRoot('package.json'), join(place.folder, 'celeriac', 'package.json'));
      await run('npm', ['install', '--package-lock-only', '../celeriac'], { cwd: home });
      await init(home);
      await buildsAndRuns(place, home);
    },
  ],
  [
    'a project of `celeriac init` is built with the tarball of celeriac in a subfolder',
    async (place) => {
      const home = mkdtempSync(join(place.folder, 'shop-'));
      const tarball = await packInto(join(home, 'vendor'));
      await run('npm', ['install', '--package-lock-only', `./vendor/${tarball}`], { cwd: home });
      await init(home);
      await buildsAndRuns(place, home);
    },
  ],
  [
    'with a tarball outside the project, the steps that `celeriac init` prints make its Dockerfile work',
    async (place) => {
      const home = mkdtempSync(join(place.folder, 'shop-'));
      const tarball = await packInto(join(place.folder, 'packed'));
      await run('npm', ['install', '--package-lock-only', `../packed/${tarball}`], { cwd: home });
      const [, words = ''] = /copy that file into the project.*: npm (.*)/.exec(await init(home)) ?? [];
      copyFileSync(join(place.folder, 'packed', tarball), join(home, tarball));
      await run('npm', [...words.split(' '), '--package-lock-only'], { cwd: home });
      await buildsAndRuns(place, home);
    },
  ],
  [
    'the manager needs only a URL to serve the console and record a Python worker',
    async (place) => {
      const url = place.redis();
      await watchesPython(place, { broker_url: url }, async () => ({ words: ['-b', url] }));
    },
  ],
  [
    "the manager takes the key prefix and the schedule from `celeriac adopt`'s settings",
    async (place) => {
      const settings = {
        broker_url: place.redis(),
        broker_transport_options: { global_keyprefix: 'shop:' },
        beat_schedule: { digest: { task: 'shop.add', schedule: 60 } },
      };
      const { schedules } = await watchesPython(place, settings, async (home, env) => {
        const adopt = [inRoot('dist', 'cli', 'main.js'), 'adopt', 'shop', '--python', place.python, '--out', 'worker'];
        await run(process.execPath, adopt, { cwd: home, env });
        return { words: ['--config', '/srv/shop/settings.json'], folders: { '/srv/shop': join(home, 'worker') } };
      });
      assert.deepEqual(schedules, ['digest']);
    },
  ],
];

/** Runs `celeriac init` in a folder, and returns its output. @param {string} home */
async function init(home) {
  return (await run(process.execPath, [inRoot('dist', 'cli', 'main.js'), 'init'], { cwd: home })).stdout;
}

/** Writes celeriac's tarball into a new folder, and returns its name. @param {string} folder */
async function packInto(folder) {
  mkdirSync(folder);
  await run('npm', ['pack', '--ignore-scripts', '--pack-destination', folder], { cwd: inRoot() });
  return String(readdirSync(folder)[0]);
}

/** Builds a project of `celeriac init`, and checks that its worker answers Python. @param {Place} place @param {string} home */
async function buildsAndRuns(place, home) {
  await place.engine.build({ tag: PROJECT, context: home });
  const url = place.redis();
  await beside(place, PROJECT, { env: { ...urls(url), ...(await worker()) } }, async (container) => {
    await container.says(/ ready\./);
    await container.isHealthy();
    assert.equal(await python(place, url, ADD), '4');
    assert.equal(await container.stop(), 0, container.output());
  });
}

/**
 * Runs a Python worker without `-E` beside a manager without an app module, and checks that the manager records a task.
 * @param {Place} place
 * @param {Record<string, unknown>} settings of the Python app
 * @param {(home: string, env: NodeJS.ProcessEnv) => Promise<{ words: string[], folders?: Record<string, string> }>} prepare
 *   returns the manager's global options and mounts. `home` is the folder of the Python app
 * @returns {Promise<{ schedules: string[] }>} the names of the periodic tasks that the manager shows
 */
async function watchesPython(place, settings, prepare) {
  const home = mkdtempSync(join(place.folder, 'python-'));
  const module = [
    'from celery import Celery',
    "app = Celery('shop')",
    `app.conf.update(${JSON.stringify(settings)})`,
    "@app.task(name='shop.add')",
    'def add(x, y): return x + y',
  ];
  writeFileSync(join(home, 'shop.py'), module.join('\n'));
  const options = { cwd: home, env: withoutCelerySettings(cleanPythonEnv()) };
  const { words, folders = {} } = await prepare(home, options.env);
  const [port, key] = [String(await freePort()), randomUUID()];
  const env = { CELERIAC_MANAGER_API_KEYS: JSON.stringify({ me: { key, role: 'admin' } }) };
  const get = (/** @type {string} */ path) =>
    fetch(`http://127.0.0.1:${port}${path}`, { headers: { 'x-api-key': key } });
  const api = async (/** @type {string} */ path) => JSON.parse(await (await get(`/api/v1${path}`)).text());
  const celery = ['-m', 'celery', '-A', 'shop'];
  const pythonWorker = startProgram(place.python, [...celery, 'worker', '-P', 'threads', '-n', 'python@shop'], {
    ...options,
    stdio: 'ignore',
  });
  const command = ['celeriac', ...words, 'manager', '--port', port, '--enable-events'];
  try {
    return await beside(place, WORKER, { env, folders, words: command }, async (container) => {
      await container.says(/manager ready/);
      assert.match(await (await get('/')).text(), /console\/main\.js/);
      assert.equal((await get('/console/main.js')).status, 200);
      // A task that runs before the manager has turned the worker's events on is not recorded.
      await until(
        async () => {
          await run(place.python, [...celery, 'call', 'shop.add', '--args', '[2, 2]'], options);
          return (await api('/history/tasks?state=SUCCESS')).total > 0;
        },
        { what: 'the manager records a task', explain: container.output },
      );
      const [{ name, worker, result }] = (await api('/history/tasks?state=SUCCESS')).tasks;
      assert.deepEqual([name, worker, result], ['shop.add', 'python@shop', '4']);
      const { schedules } = await api('/schedules');
      assert.equal(await container.stop(), 0, container.output());
      return { schedules: schedules.map((/** @type {{ name: string }} */ entry) => entry.name) };
    });
  } finally {
    await stopProgram(pythonWorker);
  }
}

/** @param {Place} place @param {string} url */
async function showsInFlower(place, url) {
  const port = await freePort();
  const env = { ...urls(url), FLOWER_BASIC_AUTH: 'someone:secret', FLOWER_PORT: String(port) };
  await beside(place, FLOWER, { env }, async (container) => {
    await container.isHealthy();
    const authorization = `Basic ${Buffer.from('someone:secret').toString('base64')}`;
    await until(
      async () => {
        const answer = await fetch(`http://127.0.0.1:${port}/api/workers?refresh=1`, { headers: { authorization } });
        return answer.ok && /"celery@/.test(await answer.text());
      },
      { what: 'Flower knows the worker', explain: container.output },
    );
  });
}

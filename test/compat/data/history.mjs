#!/usr/bin/env node
/**
 * Checks the data that format 3 added: failed tasks with their messages, recorded events, a paused queue.
 *
 *   node history.mjs <built checkout>                      opens each history.rdb beside this file
 *   node history.mjs <built checkout> --make <folder>      makes one, for make.mjs
 */
import { copyFileSync, mkdirSync, realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import { openRedis } from '../lib/resp.mjs';
import {
  celeriac,
  cleanEnv,
  cleanUp,
  folder,
  freePort,
  needRedis,
  project,
  sleep,
  start,
  startRedis,
  until,
} from '../lib/processes.mjs';
import { foldersWith } from '../lib/folders.mjs';

const here = (name) => fileURLToPath(new URL(name, import.meta.url));
const [checkout, verb, target] = process.argv.slice(2);
needRedis();
const root = realpathSync(resolve(checkout));
const items = [];

// The dump gets older than the default retention of 7 days.
const PROGRAM = `
import { Celeriac, PythonError } from 'celeriac';
const YEARS = 20 * 365 * 86400;
export const app = new Celeriac('shop', {
  task_send_sent_event: true, celeriac_failed_max_age: YEARS, celeriac_history_max_age: YEARS,
});
app.task('note', (text) => text);
app.task('charge', (order, card) => {
  if (process.env.COMPAT_BROKEN === undefined) return order + ' by ' + card;
  throw Object.assign(new PythonError('ValueError', ['card declined']), { stack: 'ValueError: card declined' });
});
`;

try {
  if (verb === '--make') await make(resolve(target));
  else for (const dump of foldersWith('history.rdb')) await check(dump);
} finally {
  await cleanUp();
}
const whole = items.filter(Boolean).length;
if (verb !== '--make') console.log(`${whole} of ${items.length} items opened whole`);
process.exit(verb === '--make' || (whole > 0 && whole === items.length) ? 0 : 1);

/** Loads the program as a client in this process, and starts its worker and manager. */
async function open(server, more = {}) {
  const cwd = project(root, { 'tasks.mjs': PROGRAM });
  const variables = { CELERY_BROKER_URL: server.url(0), CELERY_RESULT_BACKEND: server.url(1), ...more };
  const env = cleanEnv({ ...variables, NODE_OPTIONS: `--require ${here('hostname.cjs')}` });
  for (const name of Object.keys(process.env)) if (!(name in env)) delete process.env[name];
  Object.assign(process.env, variables);
  createRequire(import.meta.url)('./hostname.cjs');
  const { app } = await import(pathToFileURL(join(cwd, 'tasks.mjs')));
  const run = (...args) =>
    start(process.execPath, [join(root, 'dist/cli/main.js'), '-A', './tasks.mjs', ...args], { env, cwd });
  const command = async (...args) => {
    const { code, output } = await celeriac(root, ['-A', './tasks.mjs', ...args], { env: variables, cwd });
    if (code !== 0) throw new Error(`celeriac ${args.join(' ')} ends with ${code}: ${output}`);
  };
  const worker = run('worker', '-Q', 'celery,mails', '-E', '-l', 'info');
  await worker.says(/ready/);
  const manager = run('manager', '--open-access', '--port', String(await freePort()));
  await must(
    'recording',
    () => app.history.coverage(),
    ({ isRecording }) => isRecording,
  );
  return { app, command, worker, manager };
}

async function must(what, ask, isSo) {
  const seen = await until(ask, isSo, 60);
  if (!isSo(seen)) throw new Error(`${what}: ${JSON.stringify(seen)}`);
}

async function make(dir) {
  const server = await startRedis();
  const { app, command, worker, manager } = await open(server, { COMPAT_BROKEN: '1' });
  await app.sendTask('note', { args: ['Grüße'], taskId: 'noted' });
  await app.sendTask('charge', { args: [7], kwargs: { card: 'visa' }, taskId: 'declined' });
  await must(
    'history',
    () => app.history.list({ state: 'SUCCESS' }),
    ({ total }) => total === 1,
  );
  await must(
    'failure',
    () => app.history.get('declined'),
    (task) => task?.state === 'FAILURE' && task.steps.length > 2,
  );
  await command('queues', 'pause', 'mails');
  await app.sendTask('note', { args: ['later'], taskId: 'waits', queue: 'mails' });
  await app.close();
  await worker.stop();
  await manager.stop();

  const [broker, results] = [await openRedis(server.port, 0), await openRedis(server.port, 1)];
  for (const client of [broker, results])
    for (const key of await client.call('KEYS', '*')) await client.call('PERSIST', key);
  await broker.call('CONFIG', 'SET', 'rdbcompression', 'no');
  await broker.call('SAVE');
  mkdirSync(dir, { recursive: true });
  copyFileSync(join(server.dir, 'dump.rdb'), join(dir, 'history.rdb'));
}

async function item(name, look, right) {
  const seen = await look().catch((error) => `${error.name}: ${error.message}`);
  items.push(isDeepStrictEqual(JSON.parse(JSON.stringify(seen ?? null)), right));
  console.log(
    items.at(-1) ? `whole   ${name}` : `BROKEN  ${name}: ${JSON.stringify(seen)}, not ${JSON.stringify(right)}`,
  );
}

async function check(dump) {
  const dir = folder('redis');
  copyFileSync(join(dump, 'history.rdb'), join(dir, 'dump.rdb'));
  const { app, command } = await open(await startRedis({ dir }));
  const state = (id) => app.asyncResult(id).state();
  const value = async (id) => {
    await until(
      () => state(id),
      (seen) => seen === 'SUCCESS',
    );
    return app.asyncResult(id).get({ timeout: 1 });
  };

  await item(
    'recorded task',
    async () => {
      const { name, state, args, result } = await app.history.get('noted');
      return [name, state, args.includes('Grüße'), result.includes('Grüße')];
    },
    ['note', 'SUCCESS', true, true],
  );
  await item(
    'failure in the list',
    async () => {
      const { tasks } = await app.history.list({ state: 'FAILURE' });
      return tasks.map(({ id, exception }) => [id, exception.includes('card declined')]);
    },
    [['declined', true]],
  );
  await item(
    'failed task, run again from its message',
    async () => {
      await app.history.rerun('declined');
      return value('declined');
    },
    '7 by visa',
  );
  await item(
    'paused queue',
    async () => {
      await sleep(2000);
      const before = await state('waits');
      await command('queues', 'resume', 'mails');
      return [before, await value('waits')];
    },
    ['PENDING', 'later'],
  );
  await app.close();
}

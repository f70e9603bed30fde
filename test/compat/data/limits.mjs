#!/usr/bin/env node
/**
 * Checks the data that format 2 added: messages that wait for a limit, their turn or a unique key, debounced calls, dead
 * letters of failed tasks, collected results of jobs, exported jobs.
 *
 *   node limits.mjs <built checkout>                      opens each limits.rdb beside this file
 *   node limits.mjs <built checkout> --make <folder>      makes one, for make.mjs
 */
import { copyFileSync, mkdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import { skipWaitAfterRestart } from '../lib/dead-workers.mjs';
import { openRedis } from '../lib/resp.mjs';
import {
  celeriac,
  cleanEnv,
  cleanUp,
  folder,
  needRedis,
  project,
  start,
  startRedis,
  until,
} from '../lib/processes.mjs';
import { foldersWith } from '../lib/folders.mjs';

const here = (name) => fileURLToPath(new URL(name, import.meta.url));
const [checkout, verb, target] = process.argv.slice(2);
needRedis();
const root = realpathSync(resolve(checkout));
const main = join(root, 'dist/cli/main.js');
const ROWS = ['a', 'b', 'c', 'd', 'e'].map((letter) => letter.repeat(2000));
const items = [];

try {
  if (verb === '--make') await make(resolve(target));
  else for (const dump of foldersWith('limits.rdb')) await check(dump);
} finally {
  await cleanUp();
}
const whole = items.filter(Boolean).length;
if (verb !== '--make') console.log(`${whole} of ${items.length} items opened whole`);
process.exit(verb === '--make' || (whole > 0 && whole === items.length) ? 0 : 1);

/** Loads the program as a client in this process, and returns functions that run its commands. */
async function open(server, more = {}) {
  const cwd = project(root, {}, [here('limits-tasks.mjs')]);
  const variables = { CELERY_BROKER_URL: server.url(0), CELERY_RESULT_BACKEND: server.url(1), ...more };
  const env = cleanEnv({ ...variables, NODE_OPTIONS: `--require ${here('hostname.cjs')}` });
  for (const name of Object.keys(process.env)) if (!(name in env)) delete process.env[name];
  Object.assign(process.env, variables);
  createRequire(import.meta.url)('./hostname.cjs');
  const program = await import(pathToFileURL(join(cwd, 'limits-tasks.mjs')));
  const { JobManager } = await import(pathToFileURL(createRequire(join(cwd, 'x.js')).resolve('celeriac')));
  const command = async (...args) => {
    const { code, stdout, output } = await celeriac(root, ['-A', './limits-tasks.mjs', ...args], {
      env: variables,
      cwd,
    });
    if (code !== 0) throw new Error(`celeriac ${args.join(' ')} ends with ${code}: ${output}`);
    return stdout;
  };
  const startWorker = async (queues) => {
    const args = [main, '-A', './limits-tasks.mjs', 'worker', '-c', '20', '-Q', queues, '-l', 'info'];
    const worker = start(process.execPath, args, { env, cwd });
    await worker.says(/ready/);
    return worker;
  };
  return { ...program, manager: new JobManager(program.app), command, startWorker, cwd };
}

async function must(what, ask, isSo) {
  const seen = await until(ask, isSo, 60);
  if (!isSo(seen)) throw new Error(`${what}: ${JSON.stringify(seen)}`);
}

async function make(dir) {
  const server = await startRedis();
  const gates = folder('gates');
  const { app, sync, note, manager, command, startWorker, cwd } = await open(server, { COMPAT_GATES: gates });
  const [broker, results] = [await openRedis(server.port, 0), await openRedis(server.port, 1)];
  const reaches = (id, state) =>
    must(
      id,
      () => app.asyncResult(id).state(),
      (seen) => seen === state,
    );
  const counts = (count, ...call) =>
    must(
      call[1],
      () => broker.call(...call),
      (seen) => seen === count,
    );
  const worker = await startWorker('celery,fair');

  for (const n of [0, 1, 2, 3]) await app.sendTask('export', { args: ['ann', n], taskId: `export-${n}` });
  await counts(3, 'ZCARD', 'celeriac:waiting:celery');
  for (const [n, tenant] of ['big', 'big', 'big', 'small'].entries())
    await app.sendTask('report', { args: [tenant, n], taskId: `report-${n}`, queue: 'fair' });
  await counts(3, 'ZCARD', 'celeriac:waiting:fair');
  await command('control', 'limit', 'export', 'rate', '600/m');
  await app.sendTask('import', { args: ['s1', 'first'], taskId: 'import-first' });
  await reaches('import-first', 'STARTED');
  await app.sendTask('import', { args: ['s1', 'second'], taskId: 'import-second' });
  await counts(1, 'EXISTS', 'celeriac:waiting-unique:import:s1');
  await app.sendTask('fragile', { args: ['it'], taskId: 'fragile' });
  await counts(1, 'XLEN', 'celeriac:quarantine');
  const job = await manager.createJob('rows', { args: [ROWS], userId: 'ann' });
  await must(
    'checkpoint',
    () => results.call('GET', `checkpoint:${job}`),
    (text) => /"last_index": ?1/.test(text),
  );
  await manager.pauseJob(job);
  writeFileSync(join(gates, 'rows'), '');
  await must(
    'pause',
    () => manager.getJob(job),
    ({ status }) => status === 'paused',
  );
  mkdirSync(dir, { recursive: true });
  await command('jobs', 'export', '-o', 'jobs.jsonl');
  copyFileSync(join(cwd, 'jobs.jsonl'), join(dir, 'jobs.jsonl'));
  worker.child.kill('SIGKILL');
  await worker.ended;
  await sync.applyAsync({ args: ['s2', 'first'], taskId: 'sync-first' });
  await note.applyAsync({ args: ['early'], debounce: { key: 'n', wait: 5 } });
  const { id: debounced } = await note.applyAsync({ args: ['last'], debounce: { key: 'n', wait: 5 } });
  await manager.close();
  await app.close();

  // Remove the TTLs, which would expire as the dump ages.
  for (const client of [broker, results])
    for (const key of await client.call('KEYS', '*')) await client.call('PERSIST', key);
  await broker.call('CONFIG', 'SET', 'rdbcompression', 'no');
  await broker.call('SAVE');
  copyFileSync(join(server.dir, 'dump.rdb'), join(dir, 'limits.rdb'));
  writeFileSync(join(dir, 'limits.json'), `${JSON.stringify({ job, debounced }, null, 2)}\n`);
}

async function item(name, look, right) {
  const seen = await look().catch((error) => `${error.name}: ${error.message}`);
  items.push(isDeepStrictEqual(JSON.parse(JSON.stringify(seen ?? null)), right));
  console.log(
    items.at(-1) ? `whole   ${name}` : `BROKEN  ${name}: ${JSON.stringify(seen)}, not ${JSON.stringify(right)}`,
  );
}

async function check(dump) {
  const { job, debounced } = JSON.parse(readFileSync(join(dump, 'limits.json'), 'utf8'));
  const dir = folder('redis');
  copyFileSync(join(dump, 'limits.rdb'), join(dir, 'dump.rdb'));
  const server = await startRedis({ dir });
  await skipWaitAfterRestart(server);
  const { app, manager, command, startWorker } = await open(server);
  const values = (...ids) => Promise.all(ids.map((id) => app.asyncResult(id).get({ timeout: 60 })));
  const worker = await startWorker('celery,fair');

  await item('unique task that a client had sent', () => values('sync-first'), ['s2 by first']);
  await item('debounced call', () => values(debounced), ['last']);
  await item(
    'limit that was changed at run time',
    async () => /600\/m/.test(await command('inspect', 'limits', '--json')),
    true,
  );
  await item(
    'failed task among the dead letters, run again',
    async () => {
      await command('dead-letter', 'requeue', '--all');
      await until(
        () => app.asyncResult('fragile').state(),
        (state) => state === 'SUCCESS',
      );
      return values('fragile');
    },
    ['it at last'],
  );
  await item(
    'paused job with collected results and state',
    async () => {
      const id = await manager.resumeJob(job);
      return (
        await until(
          () => manager.getJob(id),
          ({ status }) => status === 'completed',
        )
      ).result;
    },
    { results: ['a before', 'b before', 'c before', 'd after', 'e after'], state: { rows: 5 } },
  );
  await item(
    'file of exported jobs',
    async () => {
      const apart = ['-b', server.url(4), '--result-backend', server.url(5)];
      const env = { CELERY_BROKER_URL: server.url(4), CELERY_RESULT_BACKEND: server.url(5) };
      await celeriac(root, [...apart, 'jobs', 'import', join(dump, 'jobs.jsonl')], { env });
      const { jobs } = JSON.parse((await celeriac(root, [...apart, 'jobs', 'list', '--json'], { env })).stdout);
      return jobs.map(({ job_id: id, status, user_id: user }) => [id, status, user]);
    },
    [[job, 'paused', 'ann']],
  );
  await item(
    'tasks behind a limit, whose slot a killed worker had',
    () => values('export-0', 'export-1', 'export-2', 'export-3'),
    ['ann 0', 'ann 1', 'ann 2', 'ann 3'],
  );
  await item('tasks that waited for their turn', () => values('report-0', 'report-1', 'report-2', 'report-3'), [
    'big 0',
    'big 1',
    'big 2',
    'small 3',
  ]);
  await item(
    'unique task of a killed worker, and the duplicate that had joined it',
    async () => {
      const [first, second] = await values('import-first', 'import-second');
      return first === second && first.startsWith('s1 by ');
    },
    true,
  );
  await item('the worker ends in order', () => worker.stop(), 0);
  await manager.close();
  await app.close();
}

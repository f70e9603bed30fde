#!/usr/bin/env node
/**
 * Makes the part of a dump that check.mjs opens, for make.mjs: node make-base.mjs <built checkout> <folder> <python with Celery>
 */
import { copyFileSync, existsSync, mkdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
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

const here = (name) => fileURLToPath(new URL(name, import.meta.url));
const [checkout, target, python] = process.argv.slice(2);
needRedis();
const root = realpathSync(resolve(checkout));
const HOST = 'shop-host';
const FAR = '2099-01-01T00:00:00+00:00';
/** The delay after which the parked messages are due. Also in tasks.mjs. */
const DUE_SECONDS = 60;
const ROWS = ['a', 'b', 'c', 'd', 'e', 'f'];

try {
  await make();
} finally {
  await cleanUp();
}
process.exit();

/** Another installation in the same Redis. */
function prefixed(server) {
  const options = JSON.stringify({ global_keyprefix: 'shop:' });
  return {
    CELERY_BROKER_URL: server.url(2),
    CELERY_RESULT_BACKEND: server.url(3),
    CELERY_BROKER_TRANSPORT_OPTIONS: options,
    CELERY_RESULT_BACKEND_TRANSPORT_OPTIONS: JSON.stringify({ global_keyprefix: 'shop' }),
    CELERIAC_JOB_PREFIX: '',
  };
}

async function make() {
  const server = await startRedis();
  const gates = folder('gates');
  const open = (name) => writeFileSync(join(gates, name), '');
  const cwd = project(root, {}, [here('tasks.mjs')]);
  const soon = new Date(Date.now() + 120_000);
  const daily = `${soon.getUTCMinutes()} ${soon.getUTCHours()}`;
  const variables = {
    CELERY_BROKER_URL: server.url(0),
    CELERY_RESULT_BACKEND: server.url(1),
    COMPAT_GATES: gates,
    COMPAT_WORD: 'kept',
    COMPAT_DAILY: daily,
  };
  const env = cleanEnv({ ...variables, NODE_OPTIONS: `--require ${here('hostname.cjs')}` });
  // This process is the client.
  for (const name of Object.keys(process.env)) if (!(name in env)) delete process.env[name];
  Object.assign(process.env, variables);
  createRequire(import.meta.url)('./hostname.cjs');
  const { app } = await import(pathToFileURL(join(cwd, 'tasks.mjs')));
  const library = await import(pathToFileURL(createRequire(join(cwd, 'x.js')).resolve('celeriac')));
  const { chain, chord, crontab, DateTime, Decimal, group, JobManager, pythonUuid, RedBeat } = library;
  const raw = await openRedis(server.port, 0);
  const results = await openRedis(server.port, 1);
  const main = join(root, 'dist/cli/main.js');
  const run = (...args) => start(process.execPath, [main, '-A', './tasks.mjs', ...args], { env, cwd });
  const state = (id) => app.asyncResult(id).state();
  const reaches = async (id, ...states) => {
    const now = await until(
      () => state(id),
      (one) => states.includes(one),
      60,
    );
    if (!states.includes(now)) throw new Error(`${id} is ${now}, not ${states.join(' or ')}\n${worker.output}`);
  };

  const worker = run(
    'worker',
    '-n',
    'old@%h',
    '-Q',
    'celery,held,news-eu',
    '-c',
    '50',
    '--statedb',
    './worker-state',
    '-l',
    'info',
  );
  await worker.says(/ready/);
  const send = (name, args, taskId, options = {}) => app.sendTask(name, { args, taskId, ...options });

  // Results
  await send('math.add', [2, 3], 'result-success');
  await send(
    'echo',
    [
      new DateTime('2026-01-02T03:04:05.000006+05:30'),
      new Decimal('1.10'),
      pythonUuid('12345678-1234-5678-1234-567812345678'),
      Buffer.from([255]),
      2n ** 70n,
      'é',
      null,
    ],
    'result-values',
  );
  await send('fail', ['no such thing'], 'result-failure');
  await app.control.revoke(['result-revoked', 'revoked-in-redis', 'revoked-in-file']);
  await worker.says(/flagged as revoked/);
  await send('echo', ['never'], 'result-revoked');
  await send('sends', [], 'result-parent');
  await send('cached', ['x'], 'result-cached');
  await send('in yaml', [], 'result-yaml');
  await send('in msgpack', [], 'result-msgpack');
  const trio = await group(...[1, 2, 3].map((n) => app.signature('math.add', { args: [n, n] }))).applyAsync();
  await trio.get({ timeout: 60 });
  await trio.save();
  for (const id of [
    'result-success',
    'result-values',
    'result-parent',
    'result-child',
    'result-cached',
    'result-yaml',
    'result-msgpack',
  ])
    await reaches(id, 'SUCCESS');
  await reaches('result-failure', 'FAILURE');
  await reaches('result-revoked', 'REVOKED');
  const extended = run('worker', '-n', 'extended@%h', '-Q', 'extended', 'result_extended=true', '-l', 'info');
  await extended.says(/ready/);
  await send('math.add', [7, 8], 'result-extended', { queue: 'extended', headers: { order: 'o-1' } });
  await reaches('result-extended', 'SUCCESS');
  await extended.stop();

  // Half done: the second part waits in a queue that no worker consumes yet.
  const add = (...args) => app.signature('math.add', { args });
  const half = await chord([add(1, 1), add(2, 2).set({ queue: 'second' })], app.signature('math.sum')).applyAsync();
  const [headDone] = half.parent.results;
  const link = await chain(add(1, 2), add(10).set({ queue: 'second' })).applyAsync();
  await reaches(headDone.id, 'SUCCESS');
  await reaches(link.parent.id, 'SUCCESS');

  // Waiting
  for (const priority of [9, 3, 0, 6])
    await send('echo', [`priority ${priority}`], `letter-${priority}`, { queue: 'letters', priority });
  await send('echo', ['yaml', { b: [true] }], 'letter-yaml', {
    queue: 'letters',
    serializer: 'yaml',
    compression: 'zstd',
  });
  await send('math.add', [1, 2], 'letter-linked', {
    queue: 'letters',
    link: app.signature('math.add', { args: [30], taskId: 'letter-callback' }),
  });
  await send('echo', ['never'], 'revoked-in-redis', { queue: 'letters' });
  await send('echo', ['never'], 'revoked-in-file', { queue: 'file' });
  await app.control.revokeByStampedHeaders({ customer: 'c1' });
  await app
    .signature('echo', { args: ['never'], taskId: 'revoked-by-stamp', queue: 'letters' })
    .stamp({ customer: 'c1' })
    .applyAsync();
  await send('echo', ['unplaced'], 'unplaced', { exchange: 'news', routingKey: 'us.ny' });

  // Messages that cannot run
  await send('unknown.then', ['it'], 'dead-unknown');
  await raw.call('LPUSH', 'celery', 'this is no message');

  // Messages with an ETA, and messages held by a worker that will be killed
  await send('echo', ['far'], 'parked-far', { eta: FAR });
  await send('held', ['one'], 'held-1', { queue: 'held' });
  await send('held', ['two'], 'held-2', { queue: 'held' });
  await reaches('held-1', 'STARTED');
  await reaches('held-2', 'STARTED');

  // Jobs: over HTTP, and in code
  const port = await freePort();
  const keys = { ci: { key: 'a-key-of-sixteen-or-more', role: 'admin' }, ann: { key: 'another-key-of-sixteen' } };
  const serving = start(process.execPath, [main, '-A', './tasks.mjs', 'manager', '--port', String(port)], {
    env: { ...env, CELERIAC_MANAGER_API_KEYS: JSON.stringify(keys), CELERIAC_MANAGER_USER_TASKS: '*' },
    cwd,
  });
  await serving.says(/ready at/);
  const ask = async (who, method, path, body, headers = {}) => {
    const response = await fetch(`http://127.0.0.1:${port}/api/v1${path}`, {
      method,
      headers: { 'X-API-Key': keys[who].key, 'Content-Type': 'application/json', ...headers },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    });
    return { status: response.status, ...(await response.json()) };
  };
  const manager = new JobManager(app);
  const is = async (id, status) => {
    const job = await until(
      () => manager.getJob(id),
      (one) => one.status === status,
      60,
    );
    if (job.status !== status) throw new Error(`job ${id} is ${job.status}, not ${status}\n${worker.output}`);
  };
  const order = {
    task_name: 'jobs.rows',
    args: ['rows', ROWS],
    job_type: 'report',
    metadata: { title: 'Übersicht', pages: 3 },
    description: 'by rows',
  };
  const jobs = {};
  jobs.paused = (await ask('ann', 'POST', '/jobs', order, { 'Idempotency-Key': 'order-1' })).job_id;
  if (jobs.paused === undefined) throw new Error(serving.output);
  open('completed');
  jobs.completed = await manager.createJob('jobs.rows', {
    args: ['completed', ROWS],
    jobType: 'report',
    userId: 'ben',
    metadata: { n: 1 },
  });
  jobs.own = await manager.createJob('jobs.own', {
    args: ['own', 8],
    userId: 'ann',
    link: app.signature('echo', { args: ['then'], taskId: 'after-own' }),
  });
  jobs.resumed = await manager.createJob('jobs.own', { args: ['resumed', 8], userId: 'ann' });
  jobs.killed = await manager.createJob('jobs.own', { args: ['killed', 8], userId: 'ben' });
  jobs.failed = await manager.createJob('jobs.fails', { args: ['failed'], userId: 'ben' });
  jobs.cancelled = await manager.createJob('echo', { queue: 'second', args: ['never'] });
  jobs.pending = await manager.createJob('echo', { queue: 'second', args: ['pending'], jobType: 'mail' });
  jobs.flagged = await manager.createJob('jobs.own', { queue: 'second', args: ['flagged', 3], jobType: 'mail' });
  jobs.scheduled = await manager.createJob('echo', { eta: FAR, args: ['scheduled'] });
  jobs.running = await manager.createJob('python.job', { queue: 'python', args: [] });
  await manager.cancelJob(jobs.cancelled);
  // Refused, because the job is Ben's. The audit log records the refusal.
  await ask('ann', 'POST', `/jobs/${jobs.completed}/cancel`);
  await is(jobs.completed, 'completed');
  await is(jobs.failed, 'failed');
  await until(
    () => manager.getJobLogs(jobs.paused),
    (lines) => lines.length >= 3,
    60,
  );
  for (const id of [jobs.own, jobs.resumed, jobs.killed])
    await until(
      () => results.call('GET', `checkpoint:${id}`),
      (text) => text?.includes('"next":4') || text?.includes('"next": 4'),
      60,
    );
  await ask('ann', 'POST', `/jobs/${jobs.paused}/pause`);
  await manager.pauseJob(jobs.own);
  await manager.pauseJob(jobs.resumed);
  await manager.pauseJob(jobs.flagged);
  for (const name of ['rows', 'own', 'resumed']) open(name);
  for (const id of [jobs.paused, jobs.own, jobs.resumed]) await is(id, 'paused');
  const now = new Date().toISOString();
  await results.call(
    'SET',
    'job_meta:legacy-job',
    JSON.stringify({
      task_name: 'old.report',
      status: 'completed',
      created_at: now,
      completed_at: now,
      job_type: 'old',
      user_id: 'ann',
      metadata: { from: 'an older manager' },
    }),
  );

  // A Python program beside it
  const sending = start(python, [here('python.py'), server.url(0), server.url(1), jobs.running], { cwd });
  if ((await sending.ended) !== 0) throw new Error(sending.output);
  await until(
    () => raw.call('XLEN', 'celeriac:quarantine'),
    (length) => length >= 3,
    60,
  );

  // Beats: the times of the last runs, in a file and in Redis
  const beat = run('beat', '-s', './beat-schedule', '-l', 'info');
  await until(() => existsSync(join(cwd, 'beat-schedule')), Boolean, 60);
  await sleep(500);
  await beat.stop();
  const redbeats = run('beat', '-S', 'redbeat.RedBeatScheduler', '-l', 'info');
  await until(
    () => raw.call('ZCARD', 'redbeat::schedule'),
    (count) => count >= 3,
    60,
  );
  await redbeats.stop();
  const redbeat = new RedBeat(app);
  const options = { queue: 'beat' };
  await redbeat.save({ name: 'minute in Redis', task: 'beat.ran', schedule: 60, args: ['minute in Redis'], options });
  await redbeat.save({ name: 'off', task: 'beat.ran', schedule: 60, args: ['off'], options });
  await redbeat.save({
    name: 'mondays',
    task: 'beat.ran',
    schedule: crontab({ dayOfWeek: 'mon', hour: 7, minute: 0 }),
    kwargs: { name: 'mondays' },
    options,
  });
  await redbeat.reschedule('minute in Redis', new Date('2026-01-02T03:04:05Z'));
  await redbeat.disable('off');
  const entries = {};
  for (const name of ['minute in Redis', 'off', 'mondays']) {
    const { enabled, lastRunAt, totalRunCount, task, args, kwargs, schedule } = await redbeat.load(name);
    entries[name] = { enabled, lastRunAt, totalRunCount, task, args, kwargs, schedule };
  }
  await redbeat.close();

  // A second, smaller installation with a key prefix.
  const apart = { ...env, ...prefixed(server) };
  const callApart = async (...args) =>
    JSON.parse((await celeriac(root, ['-A', './tasks.mjs', 'call', ...args, '--json'], { env: apart, cwd })).stdout)
      .task_id;
  const workerApart = start(
    process.execPath,
    [main, '-A', './tasks.mjs', 'worker', '-n', 'apart@%h', '-Q', 'celery,held', '-l', 'info'],
    { env: apart, cwd },
  );
  await workerApart.says(/ready/);
  const prefix = {
    result: await callApart('math.add', '-a', '[1, 2]'),
    held: await callApart('held', '-a', '["prefixed"]', '--queue', 'held'),
    waiting: await callApart('echo', '-a', '["prefixed"]', '--queue', 'letters'),
  };
  const resultsApart = await openRedis(server.port, 3);
  await until(
    () => resultsApart.call('GET', `shop_celery-task-meta-${prefix.held}`),
    (text) => text?.includes('STARTED'),
    60,
  );
  if (
    (
      await celeriac(root, ['-A', './tasks.mjs', 'result', prefix.result, '--timeout', '30'], { env: apart, cwd })
    ).stdout.trim() !== '3'
  )
    throw new Error(workerApart.output);
  workerApart.child.kill('SIGKILL');
  await workerApart.ended;

  // Kill the worker while it has held and parked messages. Then resume a job, which no worker takes.
  await send('echo', ['at last'], 'parked-due', { countdown: DUE_SECONDS });
  await send('again', [], 'result-retry');
  await reaches('result-retry', 'RETRY');
  await until(
    () => raw.call('ZCARD', 'celeriac:parked:celery'),
    (count) => count >= 4,
    60,
  );
  worker.child.kill('SIGKILL');
  await worker.ended;
  const next = await manager.resumeJob(jobs.resumed);
  await serving.stop();
  await manager.close();
  const logs = (await results.call('LRANGE', `job:log:${jobs.paused}`, 0, -1)).map((line) => JSON.parse(line).message);
  await app.close();

  // Remove the TTLs, which would expire as the dump ages.
  for (const client of [raw, results, await openRedis(server.port, 2), resultsApart])
    for (const key of await client.call('KEYS', '*')) await client.call('PERSIST', key);
  await raw.call('CONFIG', 'SET', 'rdbcompression', 'no');
  await raw.call('SAVE');
  const dir = resolve(target);
  mkdirSync(dir, { recursive: true });
  copyFileSync(join(server.dir, 'dump.rdb'), join(dir, 'dump.rdb'));
  copyFileSync(join(cwd, 'beat-schedule'), join(dir, 'beat-schedule'));
  copyFileSync(join(cwd, 'worker-state'), join(dir, 'worker-state'));
  const facts = {
    version: JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).version,
    madeAt: Math.round(Date.now() / 1000),
    dueSeconds: DUE_SECONDS,
    host: HOST,
    daily,
    group: trio.id,
    chord: half.id,
    chain: link.id,
    jobs,
    resumedAs: next,
    prefix,
    order,
    logs,
    redbeat: entries,
    hasPython: true,
  };
  writeFileSync(join(dir, 'facts.json'), `${JSON.stringify(facts, null, 2)}\n`);
  raw.close();
  results.close();
}

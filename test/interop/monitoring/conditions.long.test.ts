/**
 * Causes each condition with real workers, and sees it appear and clear. Each scenario has a manager of its own.
 * operator-actions.long.test.ts does so for `hung-chord`.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { Worker } from '../../../src/app/worker.ts';
import { RedBeatScheduler } from '../../../src/beat/redbeat/scheduler.ts';
import { Beat } from '../../../src/beat/service.ts';
import { examine, examineSetup } from '../../../src/cli/doctor/examine.ts';
import { Celeriac, RedBeat } from '../../../src/index.ts';
import type { Condition as Warning } from '../../../src/console/documents.ts';
import { THRESHOLDS } from '../../../src/operations/health/thresholds.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { keyOf, startJobApi } from '../../support/job-api.ts';
import { findPython, python, startPythonWorker, startWorker } from '../../support/processes.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';
import { untilRecording } from '../../support/history.ts';

const CLI = join(import.meta.dirname, '..', '..', '..', 'dist', 'cli', 'main.js');
const TIMEOUT_MS = 240_000;

function appOf(url: string, settings = {}): Celeriac {
  const app = autoClose(
    new Celeriac('shop', { brokerUrl: url, resultBackend: url, workerSendTaskEvents: true, ...settings }),
  );
  app.configure({ logger: keepingLogger(), env: {} });
  app.task('quick', () => 1);
  return app;
}

async function work(app: Celeriac, nodename = 'node@h', concurrency = 10): Promise<Worker> {
  const worker = testWorker(app, { nodename, concurrency, prefetchMultiplier: 1, withoutGrace: true });
  await worker.start();
  return worker;
}

const send = (app: Celeriac, name: string, count: number, options = {}) =>
  Promise.all(Array.from({ length: count }, () => app.sendTask(name, options)));

async function run(app: Celeriac, name: string, count: number, options = {}): Promise<void> {
  await Promise.all((await send(app, name, count, options)).map((result) => result.get({ propagate: false })));
}

async function watch(url: string, settings = {}, { checksSetup = false } = {}) {
  const api = await startJobApi(url, settings, undefined, async (app) => (checksSetup ? examineSetup(app, 1) : []));
  await untilRecording(api.app);
  const get = (path: string) => api.ask(keyOf('root'), 'GET', path);
  const warnings = async () => (await get('/cluster/warnings')).body['warnings'] as Warning[];
  const incidents = async () => (await warnings()).filter(({ severity }) => severity !== 'info');
  /** Waits until exactly these conditions are listed in this order, each given as its kind and subject. */
  async function shows(
    expected: string[],
    meanwhile?: () => Promise<unknown>,
    { inAnyOrder = false } = {},
  ): Promise<Warning[]> {
    let found: Warning[] = [];
    const names = (): string[] => found.map(({ kind, subject }) => `${kind} ${subject ?? ''}`.trim());
    const matches = async (): Promise<boolean> => {
      await meanwhile?.();
      found = await incidents();
      if (inAnyOrder)
        found.sort((a, b) => expected.indexOf(`${a.kind} ${a.subject}`) - expected.indexOf(`${b.kind} ${b.subject}`));
      return names().join() === expected.join();
    };
    await until('the conditions', matches, 90_000).finally(() => expect(names()).toEqual(expected));
    return found;
  }
  const series = async () => (await get('/metrics')).text.match(/^celeriac_condition\b.*/gmu) ?? [];
  const sees = (pid: number) =>
    until('a heartbeat', async () =>
      (await api.app.history.past()).workers.some((each) => each.pid === pid && each.heartbeatSeconds !== null),
    );
  return { app: api.app, api, get, warnings, incidents, shows, series, sees };
}

(findPython() === undefined ? describe.skip : describe)('conditions', () => {
  const server = useRedis();
  const scenario = (name: string, body: (url: string) => Promise<void>): void =>
    test.concurrent(name, () => body(server.freshDb()), TIMEOUT_MS);

  beforeAll(() => {
    const growth = { growthIntervals: 3, growthIntervalMs: 10_000 };
    Object.assign(THRESHOLDS, {
      ...growth,
      stallMs: 15_000,
      recentMs: 0,
      recentRuns: 20,
      retryMs: 500,
      dropMs: 500,
      jitterShare: 0.2,
      hungMs: 20_000,
      resultMs: 2000,
      chordScanMs: 0,
      chordCheckMs: 500,
    });
  });

  scenario('limited tasks that are left with only a Python worker are named until they are recovered', async (url) => {
    const [{ app, shows }, shop] = [await watch(url), appOf(url)];
    shop.task('tasks.add', { limits: { rate: '1/h' } }, (x: number, y: number) => x + y);
    const worker = await work(shop);
    await run(shop, 'tasks.add', 1, { args: [1, 1] });
    const left = await shop.sendTask('tasks.add', { args: [1, 2] });
    await until('the wait list', async () => (await app.why(left.id)).place === 'limited');
    await worker.stop();
    await startPythonWorker({ broker: url }, { args: ['-E', '-n', 'py@h', '-c', '1'] });
    const [stranded] = await shows(['unconsumed-queue celery']);
    expect(stranded?.text).toMatch(/^1 task waits for a limit .* no celeriac worker consumes.*celeriac recover/u);
    expect(await app.why(left.id, { timeout: 30 })).toMatchObject({
      summary: expect.stringContaining('no celeriac worker consumes this queue'),
      advice: expect.stringContaining('celeriac recover'),
    });
    await until('doctor', async () => (await examine(app, 1)).some(({ text }) => text === stranded?.text));
    await promisify(execFile)(process.execPath, [CLI, '-b', url, 'recover']);
    expect(await left.get({ timeout: 60 })).toBe(3);
    await shows([]);
  });

  scenario('a Python worker that stops reading is named by the warnings, the metrics, doctor and why', async (url) => {
    const [{ app, shows, series }, gate] = [await watch(url), closedGate()];
    const args = ['-E', '-n', 'py@h', '-c', '2'];
    await startPythonWorker({ broker: url }, { app: 'stalled_app', args, env: { STALL_GATE: gate.path } });
    const id = await python({ broker: url }, 'print(json.dumps([add.delay(1, 1).id for _ in range(12)][-1]))');
    const [stall] = await shows(['stalled-queue celery']);
    expect(stall).toMatchObject({ severity: 'critical', affected: 12, since: expect.any(String) });
    expect(await series()).toEqual(['celeriac_condition{kind="stalled-queue",severity="critical",subject="celery"} 1']);
    await Promise.all([
      until('why', async () => (await app.why(id as string)).advice === stall?.text),
      until('doctor', async () => (await examine(app, 1)).some(({ text }) => text === stall?.text)),
    ]);
    gate.open();
    await shows([]);
    expect(await series()).toEqual([]);
  });

  scenario('a queue without workers, then one that grows behind a hung task', async (url) => {
    const [{ shows, series }, app] = [await watch(url), appOf(url)];
    const hang = new AbortController();
    onCleanup(() => hang.abort());
    app.task('call', (ms: number) => delay(ms, null, { signal: hang.signal }).catch(() => null));
    await send(app, 'call', 30, { args: [0] });
    await send(app, 'quick', 1, { queue: 'typo' });
    await shows(['no-workers']);
    expect((await series()).join('\n')).toMatch(/kind="unconsumed-queue".*subject="celery"/u);
    await work(app, 'node@h', 1);
    await send(app, 'call', 1, { args: [TIMEOUT_MS] });
    await shows(['growing-queue celery', 'unconsumed-queue typo', 'slow-task call'], () => send(app, 'quick', 20));
    hang.abort();
    await app.control.addConsumer('typo');
    await shows([]);
  });

  scenario('a new task that hangs before queued or prefetched tasks is named until it is terminated', async (url) => {
    const { api, shows } = await watch(url);
    const hang = async (queue: string, prefetchMultiplier: number) => {
      const app = appOf(url);
      const [started, end] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()];
      app.task(`new.${queue}`, () => (started.resolve(undefined), end.promise));
      const nodename = `${queue}@h`;
      const queues = app.queues.select({ nodename, include: [queue] });
      await testWorker(app, { nodename, queues, concurrency: 1, prefetchMultiplier, withoutGrace: true }).start();
      onCleanup(() => end.resolve(undefined));
      await app.sendTask(`new.${queue}`, { queue });
      await started.promise;
      return send(app, 'quick', 3, { queue });
    };
    const waiting = await hang('queued', 1);
    waiting.push(...(await hang('prefetched', 10)));
    await api.app.sendTask('quick', { queue: 'qeued' });
    const rows = await shows(
      ['unconsumed-queue qeued', 'slow-task new.prefetched', 'slow-task new.queued'],
      undefined,
      { inAnyOrder: true },
    );
    expect(rows.find(({ subject }) => subject === 'qeued')?.summary).toContain('the similar queue "queued" has one');
    const ids = rows.flatMap(({ counts }) => counts?.[0]?.ids ?? []);
    await api.ask(keyOf('root'), 'POST', '/history/revoke', { ids, terminate: true });
    await Promise.all(waiting.map((result) => result.get({ timeout: 60 })));
    await shows(['unconsumed-queue qeued']);
  });

  scenario('a call that Python discards names its worker and its chord, but not the chords that go on', async (url) => {
    const [{ app, shows, incidents }, gate] = [await watch(url), closedGate()];
    const args = ['-E', '-n', 'old@h', '-P', 'threads', '-c', '4', '--without-mingle'];
    await startPythonWorker({ broker: url }, { args, settings: { result_extended: true } });
    await app.control.pauseQueue('later');
    const stranded = await python(
      { broker: url },
      `from celery import chord
chord([echo.s(1), echo.s(1).set(queue='later')], echo.s())()
chord([app.signature('tasks.gated', [${JSON.stringify(gate.path)}])], echo.s())()
print(json.dumps(chord([echo.s(1), app.signature('new', task_id='part')], echo.s())().parent.id))`,
    );
    const [dropped] = await shows(['dropped-task new']);
    expect(dropped?.text).toMatch(/old@h did not have the task(?!.*dead letters)/u);
    await expect(app.history.rerun('part')).rejects.toThrow(/old@h did not have the task.* as a new task$/u);
    // Python does not say which chord its running task belongs to, so each of them may still finish.
    const endMs = Date.now() + 4 * THRESHOLDS.chordCheckMs;
    do expect(await incidents()).toHaveLength(1);
    while (Date.now() < endMs);
    gate.open();
    const [, chord] = await shows(['dropped-task new', `hung-chord ${String(stranded)}`]);
    expect(chord?.summary).toContain('probably a call of new that old@h discarded');
  });

  scenario('a retry that blocks its keepOrder key is named until it is revoked, and a snooze is not', async (url) => {
    const [{ shows }, app] = [await watch(url), appOf(url)];
    const options = { bind: true, limits: { concurrency: 1, by: 'key', keepOrder: true }, maxRetries: null } as const;
    app.task('change', options, (task, key: string, isFirst: boolean) => {
      if (isFirst && key === 'snoozes') throw task.snooze(3600);
      if (isFirst) throw task.retry({ exc: new RangeError('down'), countdown: 3600 });
    });
    await work(app);
    await app.sendTask('change', { args: ['snoozes', true] });
    await app.sendTask('change', { args: ['alone', true] });
    const first = await app.sendTask('change', { args: ['stuck', true] });
    await send(app, 'change', 2, { args: ['snoozes', false] });
    const later = await send(app, 'change', 3, { args: ['stuck', false] });
    const [blocked] = await shows(['retrying-task change']);
    expect(blocked).toMatchObject({
      summary: expect.stringContaining('in 1 call (RangeError), and 3 later tasks'),
      counts: [{ ids: [first.id] }],
    });
    await first.revoke();
    await Promise.all(later.map((result) => result.get({ timeout: 60 })));
    await shows([]);
  });

  scenario('a manager with another result backend, a wrong clock, and a task that always expires', async (url) => {
    const [{ api, shows }, app] = [await watch(url, { resultBackend: server.freshDb() }), appOf(url)];
    app.task('late', () => 1);
    await work(app);
    const behind = 'data:text/javascript,{const{now}=Date;Date.now=()=>now()-300000}';
    const args = ['-E', '-n', 'behind@h', '-P', 'async', '-Q', 'other', '--without-mingle'];
    await startWorker({ broker: url }, { args, env: { NODE_OPTIONS: `--import=${behind}` } });
    const job = (await api.ask(keyOf('root'), 'POST', '/jobs', { task_name: 'quick' })).body['job_id'];
    const traffic = () => Promise.all([run(app, 'quick', 20), run(app, 'late', 1, { expires: new Date(0) })]);
    const expected = ['dropped-task late', 'missing-results', 'wrong-clock behind@h'];
    const [, missing, clock] = await shows(expected, traffic);
    expect(missing?.counts).toMatchObject([{ ids: [job] }]);
    expect(clock?.summary).toContain('about 300 s behind');
  });

  scenario('a worker that dies, and one that keeps dying', async (url) => {
    const { app, shows, sees } = await watch(url);
    await work(appOf(url));
    const kill = async (starting: ReturnType<typeof startWorker>): Promise<void> => {
      await sees((await starting).pid);
      await (await starting).kill();
    };
    const start = () =>
      startWorker({ broker: url }, { args: ['-E', '-n', 'loop@h', '-P', 'async', '--without-mingle'] });
    await kill(startPythonWorker({ broker: url }, { args: ['-E', '-n', 'py@h', '-P', 'threads'] }));
    for (let i = 0; i < THRESHOLDS.crashes; i += 1) await kill(start());
    await start();
    await shows(['crashing-worker loop@h', 'lost-worker py@h']);
    for (const { id } of await app.history.departedWorkers()) await app.history.dismissWorker(id);
    await shows([]);
  });

  scenario('a burst, a deploy, a pause, limits, a capped queue and ETAs raise nothing', async (url) => {
    const { incidents, shows, sees } = await watch(url);
    const release = (): Celeriac => {
      const app = appOf(url);
      app.task('rare', { rateLimit: '1/h' }, () => 1);
      return app;
    };
    const app = release();
    const settings = { task_annotations: { 'tasks.add': { rate_limit: '1/h' } } };
    const args = ['-E', '-n', 'py@h', '-Q', 'py', '-P', 'threads', '-c', '2'];
    const [old] = await Promise.all([work(release(), 'old@h'), startPythonWorker({ broker: url }, { args, settings })]);
    await sees(process.pid);
    await shows([]);
    const [capped, end] = [appOf(url), Promise.withResolvers<undefined>()];
    capped.task('long', () => end.promise);
    const queues = capped.queues.select({ nodename: 'bulk@h', include: ['bulk'] });
    await testWorker(capped, { nodename: 'bulk@h', queues, queueConcurrency: { bulk: 1 } }).start();
    onCleanup(() => end.resolve(undefined));
    await send(app, 'long', 15, { queue: 'bulk' });
    await app.control.pauseQueue('paused');
    await send(app, 'quick', 15, { queue: 'paused' });
    await send(app, 'tasks.add', 20, { args: [1, 1], queue: 'py' });
    await send(app, 'quick', 15, { countdown: 3600 });
    await send(app, 'rare', 15);
    const endMs = Date.now() + THRESHOLDS.stallMs + 5000;
    await old.stop();
    const burst = run(app, 'quick', 300);
    expect(await incidents()).toEqual([]);
    await work(release(), 'new@h');
    do expect(await incidents()).toEqual([]);
    while (Date.now() < endMs);
    await burst;
  });

  scenario('task types that fail, retry and slow down, and a worker on which they fail', async (url) => {
    const [{ shows }, app, broken] = [await watch(url), appOf(url), appOf(url)];
    let isDown = false;
    const call = (): void => {
      if (isDown) throw new RangeError('down');
    };
    app.task('fails', call);
    app.task('retries', { autoretryFor: [RangeError], maxRetries: null, defaultRetryDelay: 0.5 }, call);
    app.task('slows', () => delay(isDown ? 1500 : 0));
    broken.task('fails', () => Promise.reject(new TypeError('no disk')));
    await work(app, 'node@h', 30);
    const runAll = () => Promise.all(['fails', 'retries', 'slows'].map((name) => run(app, name, 20)));
    await runAll();
    isDown = true;
    await Promise.all([run(app, 'fails', 20), run(app, 'slows', 20), send(app, 'retries', 5)]);
    const [failing] = await shows(['failing-task fails', 'slow-task slows', 'retrying-task retries']);
    expect(failing).toMatchObject({
      severity: 'critical',
      affected: 20,
      summary: expect.stringContaining('RangeError'),
    });
    isDown = false;
    await shows([], runAll);
    const worker = await work(broken, 'broken@h');
    await shows(['failing-worker broken@h'], async () => {
      for (let i = 0; i < 20; i += 1) await run(app, 'fails', 1);
    });
    await worker.stop();
    await shows([], runAll);
  });

  scenario(
    'a dead beat is one row, and a periodic task that fails on Python is named until it succeeds',
    async (url) => {
      const { app, shows } = await watch(url, { beatScheduler: 'redbeat' });
      await startPythonWorker({ broker: url }, { args: ['-E', '-n', 'py@h', '-P', 'threads'] });
      const redbeat = autoClose(new RedBeat(app));
      for (const name of ['add', 'echo']) {
        await redbeat.save({ name, task: `tasks.${name}`, args: [1], schedule: 3600 });
        await redbeat.reschedule(name, new Date(Date.now() - 7_200_000));
        // An entry that has never run is not overdue.
        const meta = JSON.parse((await app.broker.command('HGET', `redbeat:${name}`, 'meta')) as string) as object;
        await app.broker.command('HSET', `redbeat:${name}`, 'meta', JSON.stringify({ ...meta, total_run_count: 1 }));
        await app.broker.command('ZADD', 'redbeat::schedule', Date.now() / 1000 - 3600, `redbeat:${name}`);
      }
      expect(await shows(['no-beat'])).toMatchObject([{ severity: 'critical', affected: 2 }]);
      await app.broker.command('SET', 'redbeat::lock', 'of a killed beat');
      await shows(['overdue-schedule']);
      await app.broker.command('DEL', 'redbeat::lock');
      void autoClose(new Beat(app, new RedBeatScheduler(app))).run();
      await shows(['failed-schedule add']);
      await run(app, 'tasks.add', 5, { args: [1] });
      await shows(['failing-task tasks.add']);
      await run(app, 'tasks.add', 20, { args: [1, 1] });
      await shows([]);
    },
  );

  scenario('calls of an unregistered task are one incident, and their dead letters remain after it', async (url) => {
    const [{ app, shows, warnings }, release] = [await watch(url, {}, { checksSetup: true }), appOf(url)];
    const old = await work(appOf(url), 'old@h');
    const [dropped] = await shows(['dropped-task new'], () => run(app, 'new', 5));
    expect(dropped).toMatchObject({
      severity: 'critical',
      summary: expect.stringContaining('old@h did not have the task'),
    });
    await until('the note', async () =>
      (await warnings()).some(({ kind, severity }) => kind === 'dead-letters' && severity === 'info'),
    );
    await app.broker.command('LPUSH', 'celery', 'not a message');
    await shows(['dropped-task new', 'dead-letters']);
    for await (const { id, taskName } of app.deadLetters.each({ limit: 10_000 }))
      if (taskName === null) await app.deadLetters.discard([id]);
    release.task('new', () => 1);
    await Promise.all([old.stop(), work(release)]);
    await run(app, 'new', 20);
    await shows(['dead-letters']);
    // A requeue imports its code on demand, which Jest refuses once another concurrent test has ended.
    await promisify(execFile)(process.execPath, [
      CLI,
      '-b',
      url,
      '--result-backend',
      url,
      'dead-letter',
      'requeue',
      '--all',
    ]);
    await shows([]);
  });

  scenario('a Python worker that drops expired calls, lacks a task, and abandons a message', async (url) => {
    const [{ app, shows, incidents }, release] = [await watch(url, {}, { checksSetup: true }), appOf(url)];
    const args = ['-E', '-n', 'py@h', '-P', 'threads', '--without-mingle'];
    const worker = await startPythonWorker({ broker: url }, { args });
    await shows(['dropped-task', 'dropped-task new'], () =>
      Promise.all([
        send(app, 'tasks.add', 10, { args: [1, 1], expires: new Date(Date.now() - 60_000) }),
        send(app, 'new', 5),
      ]),
    );
    await app.sendTask('tasks.add', { args: [1, 1], countdown: 3000 });
    await run(app, 'tasks.add', 1, { args: [1, 1] });
    await worker.kill();
    await app.broker.command('DEL', 'unacked_mutex');
    // Makes the messages older than the visibility timeout.
    await app.broker.command('ZUNIONSTORE', 'unacked_index', 1, 'unacked_index', 'WEIGHTS', 0.5);
    const kinds = async () => (await incidents()).map(({ kind }) => kind).join();
    await until('the abandoned task', async () => (await kinds()).includes('abandoned-tasks'));
    release.task('new', () => 1);
    release.task('tasks.add', (x: number, y: number) => x + y);
    await work(release);
    await run(app, 'new', 20);
    await until('both to clear', async () => !/abandoned-tasks|dropped-task|unknown/u.test(await kinds()));
  });

  scenario('a second beat duplicates a periodic task until it stops', async (url) => {
    const [{ shows }, app] = [await watch(url, { beatScheduler: 'redbeat' }), appOf(url)];
    let runs = 0;
    app.task('tick', () => (runs += 1));
    await work(app);
    const startBeat = (settings = {}) => {
      const own = appOf(url, { ...settings, beatSchedule: { often: { task: 'tick', schedule: 1 } } });
      const beat = autoClose(new Beat(own, new RedBeatScheduler(own)));
      void beat.run();
      return { beat, entries: autoClose(new RedBeat(own)) };
    };
    const [first, second] = [startBeat(), startBeat({ redbeatKeyPrefix: 'other:' })];
    // Intervals drift under load, and evenly spaced calls would look like those of one beat.
    const keepInStep = async (): Promise<void> => {
      const [one, other] = await Promise.all([first, second].map(({ entries }) => entries.load('often')));
      if (one?.lastRunAt && other?.lastRunAt && Math.abs(one.lastRunAt - other.lastRunAt - 500) < 250)
        await second.entries.reschedule('often', new Date(one.lastRunAt));
    };
    await shows(['duplicated-schedule often'], keepInStep);
    await second.beat.stop();
    runs = 0;
    await until('the first beat to go on', () => runs >= 2);
    await shows([]);
  });

  scenario('a misconfigured worker, and a check that fails', async (url) => {
    const { app, shows, warnings, series } = await watch(url, { beatScheduler: 'redbeat' }, { checksSetup: true });
    const settings = { workerSendTaskEvents: false, brokerTransportOptions: { visibility_timeout: 600 } };
    const [, namesake] = await Promise.all([work(appOf(url)), work(appOf(url, settings))]);
    const kinds = async () =>
      (await warnings()).flatMap(({ kind, text }) => (text.includes('node@h') ? kind : [])).sort();
    await app.broker.command('SET', 'redbeat::schedule', 'of another type');
    await Promise.all([
      shows(['unknown schedules']),
      until('the findings', async () => (await kinds()).join() === 'no-events,other,visibility-timeout'),
    ]);
    expect(await series()).toContain('celeriac_condition{kind="no-events",severity="info",subject="node@h"} 1');
    await Promise.all([namesake.stop(), app.broker.command('DEL', 'redbeat::schedule')]);
    await Promise.all([shows([]), until('the findings to clear', async () => (await kinds()).length === 0)]);
  });

  scenario('a Redis that fills up, refuses writes or may evict', async () => {
    const [broker, results] = await Promise.all([startServer(), startServer()]);
    const { app, get, shows, series } = await watch(broker.url, { resultBackend: results.url });
    const [admin, resultAdmin] = [testPort(broker.url), testPort(results.url)];
    await work(appOf(broker.url));
    await send(app, 'quick', 3, { queue: 'typo' });
    await admin.command('SETRANGE', 'ballast', 80_000_000, 'x');
    const [{ used_bytes: used }] = (await get('/cluster/warnings')).body['redis'] as [{ used_bytes: number }];
    await admin.command('CONFIG', 'SET', 'maxmemory', Math.round(used / 0.9));
    await shows(['redis-nearly-full broker', 'unconsumed-queue typo']);
    await admin.command('CONFIG', 'SET', 'maxmemory', 50_000_000);
    await resultAdmin.command('CONFIG', 'SET', 'maxmemory', '1gb');
    await resultAdmin.command('CONFIG', 'SET', 'maxmemory-policy', 'volatile-lru');
    const [full] = await shows(['redis-full broker', 'redis-evicts results']);
    expect(full).toMatchObject({ severity: 'critical', affected: 3, next: expect.stringContaining('"typo"') });
    expect(await series()).toContain('celeriac_condition{kind="redis-full",severity="critical",subject="broker"} 1');
    expect((await examine(app, 0.1))[0]).toMatchObject({ kind: 'redis-full', cost: 'delays' });
    await admin.command('DEL', 'ballast', 'typo');
    await resultAdmin.command('CONFIG', 'SET', 'maxmemory', 0);
    await admin.command('CONFIG', 'SET', 'min-replicas-to-write', 1);
    await shows(['redis-refuses-writes broker']);
    await admin.command('CONFIG', 'SET', 'min-replicas-to-write', 0);
    await shows([]);
  });
});

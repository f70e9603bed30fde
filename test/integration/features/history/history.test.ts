/** The history with real workers and managers: stored data, retention limits, and reruns of failed tasks. */
import { describe, expect, test } from '@jest/globals';
import express from 'express';
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Celeriac, chain, chord } from '../../../../src/index.ts';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import type { Settings } from '../../../../src/config/config.ts';
import { mountManager } from '../../../../src/express/index.ts';
import { HistoryKeys } from '../../../../src/features/history/keys.ts';
import { Recorder } from '../../../../src/features/history/recorder.ts';
import { ORIGINAL_KEYWORD } from '../../../../src/protocol/job-message.ts';
import { startTestWorker } from '../../../../src/testing/index.ts';
import { autoClose, onCleanup, useRedis } from '../../../support/fixture.ts';
import { API_KEYS, keyOf, startJobApi } from '../../../support/job-api.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';

const server = useRedis();

async function shop(settings: Settings = {}, error = 'declined') {
  const url = server.freshDb();
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url, ...settings }));
  app.configure({ logger: keepingLogger([]) });
  const state = { isMended: false, runs: 0 };
  const work = (order: unknown, password = ''): unknown => {
    state.runs += 1;
    if (!state.isMended && order !== 'good') throw new Error(error);
    return password === '' ? order : [order, password];
  };
  const params = ['order', 'password?'];
  const tasks = {
    charge: app.task('charge', { params }, work),
    once: app.task('once', { params, unique: { by: [] }, acksLate: true }, work),
    listed: app.task('listed', { params, deadLetterQueue: 'failed' }, work),
    job: app.task('job', { params, job: true }, work),
    echo: app.task('echo', (value: unknown) => value),
  };
  autoClose(await startTestWorker(app));
  const fail = async (name: keyof typeof tasks, order: unknown, kwargs = {}): Promise<string> => {
    const { id } = await app.sendTask(name, { args: [order], kwargs });
    await until('the failure to be kept', async () => (await app.history.get(id))?.state === 'FAILURE');
    return id;
  };
  return { app, url, state, tasks, fail, result: (id: string) => app.asyncResult(id).get({ timeout: 60 }) };
}

describe('the task history without a manager', () => {
  test('a failed task is listed without its secrets, and runs again with changed arguments', async () => {
    const { app, fail, result } = await shop();
    const id = await fail('charge', 7, { password: 'hunter2' });
    expect(await app.history.get(id)).toMatchObject({
      ...{
        name: 'charge',
        queue: 'celery',
        args: '(7,)',
        kwargs: "{'password': '********'}",
        exception: "Error('declined')",
      },
      traceback: expect.stringContaining('history.test.ts'),
    });
    expect((await app.history.list({ search: 'hunter2' })).total).toBe(0);
    expect(await app.deadLetters.requeue('all')).toEqual([]);
    await app.history.rerun(id, { args: ['good'] });
    expect(await result(id)).toEqual(['good', 'hunter2']);
    await expect(app.history.rerun(id)).rejects.toThrow('its state is SUCCESS');
    expect(await app.broker.command('EXISTS', 'celeriac:failed', 'celeriac:failed-index')).toBe(0);
  });

  test('why masks the secrets in the reason of a dead letter', async () => {
    const { app } = await shop({ celeriacSecretNames: ['iban'] }, "declined: token='abc', iban='DE89'");
    const { id } = await app.sendTask('listed', { args: [7] });
    await until('the dead letter', async () => (await app.why(id)).place === 'dead-letter');
    const location = await app.why(id);
    expect(location.deadLetter?.reason).toContain("declined: token='********', iban='********'");
    expect(JSON.stringify(location)).not.toMatch(/'abc'|DE89/u);
  });

  test('a corrupt failure record does not prevent listing or rerunning the other failures', async () => {
    const { app, url, fail } = await shop();
    const ids: string[] = [];
    for (let order = 0; order < 6; order += 1) ids.push(await fail('charge', order));
    const odd = { name: 'charge', queue: 'celery', worker: 'w', exception: 5, origin: null, sentAtMs: 1e99 };
    for (const [at, text] of ['{"name": "cha', 'null', '{"name": 7}', JSON.stringify(odd)].entries())
      await app.broker.command('HSET', 'celeriac:failed', `f:${ids[at]}`, text);
    await app.broker.command('HSET', 'celeriac:failed', `m:${ids[4]}`, 'no message');

    const api = await startJobApi(url);
    const { body } = await api.ask(keyOf('root'), 'GET', '/history/tasks?search=charge');
    expect((body['tasks'] as { id: string }[]).map(({ id }) => id).sort()).toEqual(ids.slice(3).sort());
    expect((await api.ask(keyOf('root'), 'GET', '/history/error-groups')).status).toBe(200);
    const { sent, refused } = await api.app.history.rerunAll(ids);
    expect(sent.map(({ taskId }) => taskId)).toEqual([ids[3], ids[5]]);
    expect(refused.at(-1)).toEqual({ taskId: ids[4], reason: expect.stringContaining('corrupt') });
  });

  test('arguments that the sender has hidden stay hidden in a rerun from an extended result', async () => {
    const { app, result } = await shop({ resultExtended: true, celeriacKeepFailed: false });
    const { id } = await app.sendTask('charge', { args: ['4111'], argsrepr: '(<card>,)' });
    await expect(result(id)).rejects.toThrow('declined');
    const stored = `celery-task-meta-${id}`;
    const meta = JSON.parse((await app.broker.command('GET', stored)) as string) as object;
    await app.broker.command('SET', stored, JSON.stringify({ ...meta, queue: 'idle' }));
    await app.history.rerun(id);
    expect(JSON.parse((await app.broker.command('LINDEX', 'idle', 0)) as string)).toMatchObject({
      headers: { id, argsrepr: '...' },
    });
  });

  test('a rerun from an extended result sets the task to PENDING only if its message was sent', async () => {
    const { app, url, result } = await shop({ resultExtended: true, celeriacKeepFailed: false });
    // Like an operator's command, this client does not have the workers' settings.
    const client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
    const { id } = await app.sendTask('charge', { args: [7] });
    await expect(result(id)).rejects.toThrow('declined');
    const key = `celery-task-meta-${id}`;
    const stored = async (): Promise<object> => JSON.parse((await app.broker.command('GET', key)) as string) as object;
    const failed = { ...(await stored()), queue: 'idle' };
    await app.broker.command('SET', key, JSON.stringify(failed));
    await app.broker.command('SET', 'idle', 'no list');
    await expect(client.history.rerun(id)).rejects.toThrow();
    expect(await stored()).toEqual(failed);
    await app.broker.command('DEL', 'idle');
    await client.history.rerun(id);
    expect(await app.asyncResult(id).state()).toBe('PENDING');
    await expect(client.history.rerun(id)).rejects.toThrow('cannot run again');
    expect(await app.broker.command('LLEN', 'idle')).toBe(1);
  });

  test('a rerun that is refused leaves the task and its chain failed', async () => {
    const { app, tasks, result } = await shop();
    const { id } = await chain(tasks.charge.s(1).set({ taskId: 'first' }), tasks.echo.s()).applyAsync();
    await expect(result(id)).rejects.toThrow('declined');
    await until('the failure to be kept', async () => (await app.history.get('first')) !== null);
    // Delete the failure after the rerun has read it.
    const check = (): void => void app.broker.command('DEL', 'celeriac:failed-index');
    await expect(app.history.rerun('first', { check })).rejects.toThrow('has just been dropped');
    for (const each of ['first', id]) await expect(result(each)).rejects.toThrow('declined');
  });

  test.each(['charge', 'once', 'listed'] as const)(
    'only one of five concurrent reruns of the task "%s" is accepted',
    async (name) => {
      const { app, state, fail, result } = await shop();
      const id = await fail(name, 7);
      await until('its message to be kept', async () => name !== 'listed' || (await app.deadLetters.get(id)) !== null);
      state.isMended = true;
      const outcomes = await Promise.allSettled([1, 2, 3, 4, 5].map(() => app.history.rerun(id)));
      expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);
      expect([await result(id), state.runs, await app.deadLetters.list()]).toEqual([7, 2, []]);
    },
  );

  test("rerunAll continues a chain, warns that a chord's body will not run, and refuses a job", async () => {
    const { app, state, tasks, fail } = await shop();
    const chained = await chain(tasks.charge.s(1), tasks.echo.s()).applyAsync();
    const joined = await chord([tasks.charge.s(2)], tasks.echo.s()).applyAsync();
    for (const sent of [chained, joined]) await expect(sent.get({ timeout: 60 })).rejects.toThrow('declined');
    const job = await fail('job', 3);
    // A failure is kept only after its chain or chord has failed.
    await until('all failures to be kept', async () => (await app.history.list({ name: 'charge' })).total === 2);
    state.isMended = true;
    const { sent, refused } = await app.history.rerunAll({});
    expect(sent.flatMap(({ notes }) => notes)).toEqual([expect.stringContaining("the chord's body will not run")]);
    expect(refused).toEqual([{ taskId: job, reason: expect.stringContaining('celeriac jobs restart') }]);
    expect(await app.asyncResult(chained.id).get({ timeout: 60 })).toBe(1);
  });

  test('stored failures are limited by count and size, and an oversized message does not evict the others', async () => {
    const { app, fail } = await shop({ celeriacFailedMaxTasks: 6, celeriacFailedMaxBytes: 40_000 });
    const ids = async (): Promise<string[]> => (await app.history.list()).tasks.map(({ id }) => id);
    const sent = [];
    for (let order = 0; order < 8; order += 1) sent.unshift(await fail('charge', order));
    expect((await ids()).sort()).toEqual(sent.slice(0, 6).sort());
    const huge = await fail('charge', 'x'.repeat(100_000));
    expect(await ids()).toHaveLength(6);
    await expect(app.history.rerun(huge)).rejects.toThrow('too large to keep');
    for (let order = 0; order < 6; order += 1) await fail('charge', 'x'.repeat(5000));
    const [, values, bytes] = await app.broker.transaction([
      ['PING'],
      ['HVALS', 'celeriac:failed'],
      ['HGET', 'celeriac:failed', 'bytes'],
    ]);
    expect((values as string[]).join('').length - String(bytes).length).toBe(Number(bytes));
    expect(Number(bytes)).toBeLessThanOrEqual(40_000);
    expect(await app.broker.command('TTL', 'celeriac:failed')).toBeGreaterThan(600_000);
  });

  test.each<Settings>([{ celeriacHideArguments: true }, { celeriacKeepFailed: false }])(
    'with %j, failed tasks are not stored',
    async (settings) => {
      const { app, tasks } = await shop(settings);
      await expect((await tasks.charge.delay(1)).get({ timeout: 60 })).rejects.toThrow('declined');
      await (await tasks.echo.delay(1)).get({ timeout: 60 });
      expect(await app.broker.command('EXISTS', 'celeriac:failed')).toBe(0);
    },
  );

  test('the tasks command lists and shows failures, and asks for confirmation before it reruns several', async () => {
    const { url, state, fail, result } = await shop();
    const main = join(import.meta.dirname, '..', '..', '..', '..', 'dist', 'cli', 'main.js');
    const celeriac = async (input: string, ...args: string[]): Promise<string> => {
      const running = promisify(execFile)(process.execPath, [main, '-b', url, '--result-backend', url, ...args]);
      running.child.stdin?.end(input);
      return (await running).stdout;
    };
    const [first, second, letter] = [await fail('charge', 1), await fail('charge', 2), await fail('listed', 3)];
    const listed = JSON.parse(
      await celeriac('', 'tasks', 'list', '--state', 'failure', '--name', 'ch*', '--since', '1h', '--json'),
    ) as unknown;
    expect(listed).toMatchObject({ total: 2, tasks: [{ id: second, state: 'FAILURE' }, { id: first }] });
    expect(await celeriac('', 'tasks', 'show', first)).toContain("exception: Error('declined')");
    state.isMended = true;
    await expect(celeriac('n\n', 'tasks', 'rerun', '--name', 'charge')).rejects.toMatchObject({
      code: 1,
      stdout: expect.stringContaining('2 failed tasks'),
    });
    expect(await celeriac('y\n', 'tasks', 'rerun', '--name', 'charge')).toContain('2 tasks sent again.');
    expect(await celeriac('', 'dead-letter', 'requeue', letter)).toBe('1 message requeued.\n');
    expect([await result(first), await result(second)]).toEqual([1, 2]);
  });
});

describe('the task history with managers', () => {
  const withEvents = { workerSendTaskEvents: true };
  const succeeded = async (app: Celeriac): Promise<number> =>
    (await app.history.counts()).reduce((sum, minute) => sum + minute.succeeded, 0);

  /** A recorder subscribes a moment after it has its lease. */
  async function whenRecorded({ app, tasks }: Awaited<ReturnType<typeof shop>>): Promise<void> {
    const ids: string[] = [];
    await until('events to be recorded', async () => {
      const sent = await tasks.echo.delay('probe');
      await sent.get({ timeout: 60 });
      ids.push(sent.id);
      return (await app.history.list({ state: 'success', limit: 1 })).tasks.some(({ id }) => ids.includes(id));
    });
    await until('the last probe', async () => (await app.history.get(ids.at(-1) ?? ''))?.state === 'SUCCESS');
  }

  test('two managers count each task once, and a failover between them is recorded as a gap', async () => {
    const world = await shop(withEvents);
    const { app, url, tasks } = world;
    const first = await startJobApi(url);
    await whenRecorded(world);
    await startJobApi(url);
    const countsEachOnce = async (value: string): Promise<void> => {
      const before = await succeeded(app);
      await Promise.all(Array.from({ length: 50 }, () => tasks.echo.delay(value)));
      await until(
        '50 successes',
        async () => (await app.history.list({ state: 'SUCCESS', search: value })).total === 50,
      );
      expect((await succeeded(app)) - before).toBe(50);
      for (const { steps } of (await app.history.list({ search: value })).tasks)
        expect(steps.map(({ state }) => state)).toEqual(['RECEIVED', 'STARTED', 'SUCCESS']);
    };
    await countsEachOnce('before');
    expect((await app.history.coverage()).gaps).toEqual([]);
    await first.stop();
    await whenRecorded(world);
    await countsEachOnce('after');
    expect(await app.history.coverage()).toMatchObject({ isRecording: true, gaps: [{ reason: 'no-recorder' }] });
  });

  test('an event that arrives before the subscription is confirmed does not shorten the period that is marked as unrecorded', async () => {
    const { app } = await shop();
    const keys = new HistoryKeys(new BrokerKeys());
    await app.broker.command('HSET', keys.recorder, 'until', 1000);
    const bounds = { seconds: 3600, tasks: 100, bytes: 100_000 };
    const recorder = new Recorder({
      ...{ redis: app.broker, keys, hidesArguments: false, logger: keepingLogger() },
      ...{ bounds, failureBounds: bounds, secretNames: [], places: { keys: new BrokerKeys(), prioritySteps: [0] } },
      recorded: () => app.history.recorded(),
      queues: () => Promise.resolve([]),
      receiver: (onEvent, onListening) =>
        app.events.receiver(
          {},
          {
            onListening: () => {
              onEvent({ type: 'task-other' } as never);
              onListening();
            },
          },
        ),
    });
    recorder.start();
    autoClose(recorder);
    await until('a gap', async () => (await app.history.coverage()).gaps.length > 0);
    expect((await app.history.coverage()).gaps).toMatchObject([{ fromMs: 1000, reason: 'no-recorder' }]);
  });

  test('stored events have a size limit, and hidden arguments are neither stored nor searchable', async () => {
    const world = await shop(withEvents);
    const { app, url, tasks } = world;
    await startJobApi(url, { celeriacHistoryMaxBytes: 1500, celeriacHideArguments: true });
    await whenRecorded(world);
    const ids = [];
    for (let round = 0; round < 4; round += 1) {
      const sent = await Promise.all(
        Array.from({ length: 10 }, () => tasks.echo.delay(`visible ${randomBytes(8).toString('hex')}`)),
      );
      const id = sent.at(-1)?.id ?? '';
      await until('the round to be recorded', async () => (await app.history.get(id))?.state === 'SUCCESS');
      ids.push(id);
    }
    expect(Number(await app.broker.command('HGET', 'celeriac:history:recorder', 'bytes'))).toBeLessThanOrEqual(1500);
    expect(await app.history.get(ids[0] ?? '')).toBeNull();
    expect((await app.history.list({ search: 'visible' })).total).toBe(0);
  });

  test('a purge over HTTP fails the rest of a chain, as the command does', async () => {
    const { url, tasks, result } = await shop();
    const api = await startJobApi(url);
    const { id } = await chain(tasks.echo.s(1).set({ queue: 'idle' }), tasks.echo.s()).applyAsync();
    await api.app.broker.command('SADD', '_kombu.binding.idle', 'idle\x06\x16\x06\x16idle');
    expect((await api.ask(keyOf('root'), 'POST', '/cluster/queues/idle/purge', {})).status).toBe(200);
    await expect(result(id)).rejects.toThrow('purged');
  });

  test('a manager that is mounted under a prefix includes the prefix in Location headers', async () => {
    const { app } = await shop({ celeriacManagerApiKeys: API_KEYS });
    const mounted = await mountManager(app);
    const own = express().use('/ops', mounted.handler).listen(0, '127.0.0.1');
    onCleanup(async () => {
      own.close().closeAllConnections();
      await mounted.close();
    });
    await once(own, 'listening');
    const base = `http://127.0.0.1:${(own.address() as AddressInfo).port}/ops`;
    const headers = { ...keyOf('root'), 'content-type': 'application/json' };
    const metrics = await fetch(`${base}/metrics`, { headers, redirect: 'manual' });
    expect(metrics.headers.get('location')).toBe('/ops/api/v1/metrics');
    const job = await fetch(`${base}/api/v1/jobs`, {
      method: 'POST',
      headers,
      body: '{"task_name": "job", "args": [1]}',
    });
    expect(job.headers.get('location')).toMatch(/^\/ops\/api\/v1\/jobs\/[\w-]+$/u);
  });

  test('a rerun over HTTP cannot set the keywords that continue a job', async () => {
    const { url, fail, state } = await shop();
    const ids = [await fail('charge', 1)];
    const api = await startJobApi(url);
    const rerun = (kwargs: object) => api.ask(keyOf('root'), 'POST', '/history/rerun', { ids, kwargs });
    const { status, text } = await rerun({ [ORIGINAL_KEYWORD]: 'another-job' });
    expect([status, text, state.runs]).toEqual([403, expect.stringContaining('is reserved'), 1]);
    expect((await rerun({ password: 'other' })).body['sent']).toHaveLength(1);
  });

  test('a rerun over HTTP obeys celeriac_manager_tasks, and leaves an audit entry without arguments', async () => {
    const { url, fail, result } = await shop();
    const api = await startJobApi(url, { celeriacManagerTasks: ['charge'] });
    const [allowed, other, letter] = [await fail('charge', 1), await fail('once', 2), await fail('listed', 3)];
    await until('the dead letter', () => api.app.deadLetters.get(letter));
    const ask = (path: string, body: unknown) => api.ask(keyOf('root'), 'POST', path, body);
    expect((await ask('/history/rerun', { ids: [other] })).status).toBe(403);
    expect((await ask('/dead-letters/requeue', { ids: [letter] })).status).toBe(403);
    expect((await ask('/history/rerun', { ids: [allowed], args: ['good'] })).body).toMatchObject({
      sent: [{ id: allowed }],
    });
    expect(await result(allowed)).toBe('good');
    const audit = JSON.stringify(await api.app.broker.command('XRANGE', 'celeriac:audit', '-', '+'));
    expect(audit).toMatch(new RegExp(`rerunTasks.*403.*requeueDeadLetters.*403.*rerunTasks.*done.*${allowed}`));
    expect(audit).not.toContain('good');
  });
});

/**
 * A worker can run as a Redis user with only the ACL rule given in docs/reference/redis-keys.md and in error messages.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { aclRule } from '../../../src/broker/base/error-hints.ts';
import { Celeriac } from '../../../src/app/app.ts';
import { FileScheduler } from '../../../src/beat/file-scheduler.ts';
import { chain, JobManager } from '../../../src/index.ts';
import { serve } from '../../../src/manager/api/server.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, tempFolder } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startWorker } from '../../support/processes.ts';
import { startServer, type TestServer } from '../../support/redis.ts';
import { openShop, resultOf } from '../../support/shop.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

let server: TestServer;
let admin: RedisPort;

beforeAll(async () => {
  server = await startServer();
  admin = testPort(`${server.url}/0`);
});

describe.each([
  ['without a key prefix', '', 0],
  ['with a key prefix', 'shop:', 1],
])('%s', (_name, prefix, database) => {
  test('the documented ACL rule lets a worker run tasks and receive control messages, and denies other commands', async () => {
    const rule = aclRule(new BrokerKeys({ globalKeyprefix: prefix })).split(' ');
    await admin.command('ACL', 'SETUSER', 'worker', 'reset', 'on', '>secret', ...rule);
    const url = `redis://worker:secret@127.0.0.1:${server.port}/${database}`;
    const settings = {
      broker_transport_options: { global_keyprefix: prefix },
      result_backend_transport_options: { global_keyprefix: prefix },
    };
    const worker = await startWorker({ broker: url }, { settings });
    const app = autoClose(new Celeriac('acl', { ...settings, broker_url: url, result_backend: url }));
    const asUser = testPort(url);
    const result = await app.sendTask('tasks.add', { args: [2, 3] });
    expect(await result.get({ timeout: 60 })).toBe(5);
    const channel = `${prefix}/${database}.celery.pidbox`;
    const listeners = async (): Promise<unknown> => admin.command('PUBSUB', 'NUMSUB', channel);
    // While the worker is stalled, a second thread of it also subscribes for a while.
    await until('it alone to listen', async () => String(await listeners()) === `${channel},1`);
    await expect(asUser.command('FLUSHDB')).rejects.toThrow(/NOPERM|lacks a permission/);
    if (prefix !== '') await expect(asUser.command('GET', 'other')).rejects.toThrow(/NOPERM|lacks a permission/);
    expect(await worker.stop()).toBe(0);
    expect(worker.output()).not.toMatch(/NOPERM|permission/);
  });
});

test.each(['', 'shop:'])(
  'the documented ACL rule is enough to create a job with the prefix %j over HTTP and run it',
  async (jobPrefix) => {
    const page = readFileSync(new URL('../../../docs/reference/redis-keys.md', import.meta.url), 'utf8');
    const forJobs = jobPrefix === '' ? (/Jobs without a prefix need `([^`]+)`/.exec(page)?.[1] ?? '') : '';
    const forHistory = /history needs `([^`]+)`/.exec(page.replaceAll('\n', ' '))?.[1]?.replaceAll('/0.', '/2.') ?? '';
    const prefix = 'shop:';
    const rule = `${aclRule(new BrokerKeys({ globalKeyprefix: prefix }))} ${forJobs} ${forHistory}`.split(/ +/u);
    await admin.command('ACL', 'SETUSER', 'jobs', 'reset', 'on', '>secret', ...rule);
    const url = `redis://jobs:secret@127.0.0.1:${server.port}/2`;
    const settings = {
      broker_transport_options: { global_keyprefix: prefix },
      result_backend_transport_options: { global_keyprefix: prefix },
      celeriac_job_prefix: jobPrefix,
    };
    const lines: string[] = [];
    const app = autoClose(
      new Celeriac('jobs', {
        ...settings,
        broker_url: url,
        result_backend: url,
        celeriac_manager_api_keys: { key: { key: 'a-key-of-16-chars', role: 'admin' } },
      }),
    );
    app.configure({ logger: keepingLogger(lines) });
    const worker = await startWorker({ broker: url }, { settings });
    const manager = autoClose(await serve(new JobManager(app), { port: 0 }));
    const ask = async (path: string, init: RequestInit = {}): Promise<{ status: number; body: Answer }> => {
      const headers = {
        'X-API-Key': 'a-key-of-16-chars',
        'Content-Type': 'application/json',
        'Idempotency-Key': 'one',
      };
      const response = await fetch(`${manager.url}/api/v1/jobs${path}`, { ...init, headers });
      return { status: response.status, body: (await response.json()) as Answer };
    };
    const create = { method: 'POST', body: JSON.stringify({ task_name: 'tasks.add', args: [2, 3] }) };
    const first = await ask('', create);
    const { job_id: id } = first.body;
    expect([first.status, typeof id, (await ask('', create)).body.job_id]).toEqual([201, 'string', id]);
    await until('it is done', async () => (await ask(`/${id}/status`)).body.status === 'completed');
    await manager.stop();
    await app.close();
    expect(await worker.stop()).toBe(0);
    expect(`${worker.output()}${lines.join('\n')}`).not.toMatch(/NOPERM|permission/);
  },
);

describe.each([
  ['all keys', '', '~* &*', 4],
  ['a prefix', 'shop:', '~shop:* resetchannels &shop:* ~job:* ~job_meta:* ~checkpoint:* ~celeriac:* &job:meta:*', 5],
])("the previous release's rule for %s", (_name, prefix, patterns, database) => {
  async function shopOf(user: string) {
    const rule = `${patterns} +@all -@dangerous +client|id +client|unblock +info`.split(' ');
    await admin.command('ACL', 'SETUSER', user, 'reset', 'on', '>secret', ...rule);
    await admin.command('ACL', 'LOG', 'RESET');
    return openShop(`redis://${user}:secret@127.0.0.1:${server.port}/${database}`, {
      broker_transport_options: { global_keyprefix: prefix },
      result_backend_transport_options: { global_keyprefix: prefix },
      celeriac_job_prefix: '',
      beat_schedule: { hourly: { task: 'hourly', schedule: 3600 } },
      beat_schedule_filename: join(tempFolder(), 'runs'),
    });
  }

  /** Redis also logs the refusals that a script or its caller ignores. Clients try optional commands outside of scripts. */
  async function refusals(): Promise<string[][]> {
    const entries = (await admin.command('ACL', 'LOG')) as string[][];
    return entries.filter((entry) => !entry.includes('command') || entry.includes('lua'));
  }

  test('lets a manager and a worker pause, resume, restart, cancel and purge a job', async () => {
    const [forWorker, { app, jobs, reaches }] = [await shopOf('runner'), await shopOf('manager')];
    const waits = (id: string) => until('the wait', async () => (await jobs.getJob(id)).waiting !== null);
    const pause = async (id: string): Promise<string> => {
      await waits(id);
      await jobs.pauseJob(id);
      await until('the pause', async () => (await app.asyncResult(id).state()) === 'PAUSED');
      return id;
    };
    forWorker.app.task('order', { bind: true, job: true }, async (task) => {
      await task.step('charge', () => 1);
      return task.waitFor('go');
    });
    const worker = testWorker(forWorker.app);
    await worker.start();
    const resumed = await jobs.resumeJob(await pause(await jobs.createJob('order')));
    await jobs.sendToJob(resumed, 'go');
    await reaches(resumed, 'completed');
    const restarted = await jobs.restartJob(await pause(await jobs.restartJob(resumed)));
    expect((await jobs.cancelJob(await pause(restarted))).status).toBe('cancelled');
    const waiting = await jobs.createJob('order');
    await waits(waiting);
    expect((await jobs.cancelJob(waiting)).status).toBe('cancelled');
    const [revoked, paused] = [await pause(await jobs.createJob('order')), await pause(await jobs.createJob('order'))];
    await app.control.revoke(revoked);
    await reaches(revoked, 'cancelled');
    await worker.stop();

    const [begun, queued] = [await jobs.resumeJob(paused), await jobs.createJob('order')];
    await jobs.pauseJob(queued);
    expect(await jobs.resumeJob(queued)).toBe(queued);
    await app.control.purge();
    await Promise.all([reaches(begun, 'failed'), reaches(queued, 'cancelled')]);
    expect(await refusals()).toEqual([]);
  });

  test('lets a worker record its runs, and a beat its entries', async () => {
    const { app, start } = await shopOf('plain');
    const keysLike = async (pattern: string) =>
      (await testPort(`${server.url}/${database}`).command('KEYS', prefix + pattern)) as string[];
    const recorded = app.task('recorded', () => keysLike('celeriac:run-records:*'));
    const count = app.task('count', (keys: string[]) => keys.length);
    app.task('hourly', () => undefined);
    await start();
    expect(await resultOf(chain(recorded.s(), count.s()).applyAsync())).toBe(1);
    let now = Date.now();
    const beat = autoClose(new FileScheduler(app, { wall: () => now, steady: () => now }));
    await beat.open();
    await beat.tick();
    now += 3_600_000;
    await beat.tick();
    await until('no record', async () => (await keysLike('celeriac:run-records:*')).length === 0);
    expect(await keysLike('celeriac:beats:entry:*')).toEqual([expect.any(String)]);
    expect(await refusals()).toEqual([]);
  });
});

test('a plain task uses its checkpoint without access to the keys of jobs', async () => {
  const prefix = { global_keyprefix: 'shop:' };
  const rule = `${aclRule(new BrokerKeys({ globalKeyprefix: 'shop:' }))} ~checkpoint:* ~celeriac:*`.split(' ');
  await admin.command('ACL', 'SETUSER', 'plain', 'reset', 'on', '>secret', ...rule);
  const { app, start } = openShop(`redis://plain:secret@127.0.0.1:${server.port}/3`, {
    broker_transport_options: prefix,
    result_backend_transport_options: prefix,
    celeriac_job_prefix: '',
  });
  const copy = app.task('copy', { bind: true }, async ({ checkpoint }) => {
    await checkpoint.save({ next: 1 });
    const saved = await checkpoint.load();
    await checkpoint.clear();
    return saved;
  });
  await start();
  expect(await resultOf(copy.delay())).toEqual({ next: 1 });
});

interface Answer {
  readonly job_id: string;
  readonly status: string;
}

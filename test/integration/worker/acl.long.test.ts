/**
 * A worker can run as a Redis user with only the ACL rule given in docs/reference/redis-keys.md and in error messages.
 */
import { readFileSync } from 'node:fs';
import { beforeAll, describe, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { aclRule } from '../../../src/broker/base/error-hints.ts';
import { Celeriac } from '../../../src/app/app.ts';
import { JobManager } from '../../../src/index.ts';
import { serve } from '../../../src/manager/api/server.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startWorker } from '../../support/processes.ts';
import { startServer, type TestServer } from '../../support/redis.ts';
import { openShop, resultOf } from '../../support/shop.ts';
import { until } from '../../support/until.ts';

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

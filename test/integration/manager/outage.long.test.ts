/** HTTP requests during a Redis outage: no change is applied partially, or without the caller being informed. */
import { beforeAll, expect, test } from '@jest/globals';
import { Celeriac, JobManager } from '../../../src/index.ts';
import { serve, type RunningServer } from '../../../src/manager/api/server.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { Proxy, pushes } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const KEY = 'alice-key-0123456789';

const redis = useRedis();
let proxy: Proxy;
let port: RedisPort;
let app: Celeriac;
let server: RunningServer;
const lines: string[] = [];

beforeAll(async () => {
  const url = redis.freshDb();
  port = testPort(url);
  proxy = await Proxy.start(url);
  app = autoClose(
    new Celeriac('jobs', {
      brokerUrl: proxy.url,
      resultBackend: proxy.url,
      celeriacManagerApiKeys: { alice: { key: KEY } },
      celeriacManagerUserTasks: ['some.task'],
    }),
  );
  app.configure({ logger: keepingLogger(lines) });
  server = autoClose(await serve(new JobManager(app), { port: 0 }));
});

const list = (): Promise<Response> => fetch(`${server.url}/api/v1/jobs`, { headers: { 'x-api-key': KEY } });

function create(more: Readonly<Record<string, string>> = {}): Promise<Response> {
  const headers = { 'x-api-key': KEY, 'content-type': 'application/json', ...more };
  return fetch(`${server.url}/api/v1/jobs`, { method: 'POST', headers, body: '{"task_name": "some.task"}' });
}

const waiting = async (): Promise<number> => Number(await port.command('LLEN', 'celery'));
const audited = async (): Promise<string[]> => {
  const entries = (await port.command('XRANGE', 'celeriac:audit', '-', '+')) as [string, string[]][];
  return entries.map(
    ([, fields]) => `${fields[fields.indexOf('action') + 1]} ${fields[fields.indexOf('outcome') + 1]}`,
  );
};

test('if Redis stalls during job creation, the caller gets 503, and a retry with the same idempotency key finds the job', async () => {
  const held = proxy.hold('command', pushes());
  const key = { 'idempotency-key': 'once' };
  const answer = create(key);
  const push = await held;
  expect((await answer).status).toBe(503);
  // Further requests fail fast and have no effect.
  expect((await create()).status).toBe(503);
  expect(await waiting()).toBe(0);
  push.pass();
  await until('the job to be sent and noted', async () => (await audited()).length === 1);
  expect(await audited()).toEqual(['create done']);
  let again = await create(key);
  await until('the API to recover', async () => (again = await create(key)).status === 201);
  expect(again.headers.get('idempotent-replayed')).toBe('true');
  expect(await waiting()).toBe(1);
});

test('a request that is rejected during a Redis outage is logged, and is not executed afterwards', async () => {
  const [before, known] = [await waiting(), (await audited()).length];
  lines.length = 0;
  proxy.refuse(true);
  await until('the API to detect the outage', async () => (await list()).status === 503);
  for (let i = 0; i < 3; i += 1) expect((await create()).status).toBe(503);
  proxy.refuse(false);
  // A request that timed out may still create its job, so retries need an idempotency key.
  const key = { 'idempotency-key': 'back' };
  await until('the API to recover', async () => (await create(key)).status === 201);
  expect(await waiting()).toBe(before + 1);
  expect((await audited()).slice(known)).toEqual(['create done']);
  expect(lines.filter((line) => line.includes('audit: alice create: 503')).length).toBeGreaterThanOrEqual(3);
});

test('the manager can be stopped during a Redis outage', async () => {
  proxy.refuse(true);
  await until('the outage to be noticed', async () => (await list()).status === 503);
  let isStopped = false;
  void server.stop().then(() => (isStopped = true));
  await until('the server to stop during the outage', () => isStopped, 30_000);
  await expect(list()).rejects.toThrow('fetch failed');
  proxy.refuse(false);
});

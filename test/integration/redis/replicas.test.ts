/** `celeriac_wait_for_replicas`, with a primary whose replica can be cut off. */
import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { waitingForReplicas } from '../../../src/redis/connection/replicas.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { startServer, type TestServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const settings = { celeriac_wait_for_replicas: 1, celeriac_wait_for_replicas_timeout: 0.2, task_acks_late: true };

let servers: TestServer[];
let url: string;
let primary: RedisPort;
let replica: RedisPort;

beforeAll(async () => {
  servers = await Promise.all([startServer(['--repl-diskless-sync-delay', '0']), startServer()]);
  [primary, replica] = servers.map((server) => testPort(server.url)) as [RedisPort, RedisPort];
  url = `${servers[0]?.url ?? ''}/0`;
});
beforeEach(async () => {
  await replica.command('REPLICAOF', 'NO', 'ONE');
  await until('the replica to be gone', async () =>
    String(await primary.command('INFO')).includes('connected_slaves:0'),
  );
  await primary.command('FLUSHALL');
});

const connectReplica = (): Promise<unknown> => replica.command('REPLICAOF', '127.0.0.1', servers[0]?.port ?? 0);

test('sendTask throws NOREPLICAS if no replica confirms, and confirmed messages are on the replica', async () => {
  const hasty = autoClose(new Celeriac('hasty', { brokerUrl: url, ...settings }));
  const patient = autoClose(
    new Celeriac('patient', { brokerUrl: url, ...settings, celeriac_wait_for_replicas_timeout: 60 }),
  );
  for (const options of [{}, { debounce: { key: 'a', wait: 60 } }]) {
    await expect(hasty.sendTask('tasks.add', { queue: 'unsure', ...options })).rejects.toMatchObject({
      reply: 'NOREPLICAS',
      message: expect.stringMatching(/only 0 of 1 replica.*celeriac_wait_for_replicas.*primary has the write/),
    });
  }
  expect(await primary.command('LLEN', 'unsure')).toBe(1);
  // Commands for workers are not stored, and must get through.
  await hasty.control.enableEvents();

  await connectReplica();
  await patient.sendTask('tasks.add');
  await primary.command('CONFIG', 'RESETSTAT');
  await Promise.all(Array.from({ length: 40 }, () => patient.sendTask('tasks.add')));
  expect(await replica.command('LLEN', 'celery')).toBe(41);
  const [, waits] = /cmdstat_wait:calls=(\d+)/.exec(String(await primary.command('INFO', 'commandstats'))) ?? [];
  expect(Number(waits)).toBeLessThan(10);
});

test('a transaction is applied, but rejects with NOREPLICAS, if no replica confirms it', async () => {
  const port = waitingForReplicas(testPort(url), { replicas: 1, timeoutMs: 10 });
  await expect(port.transaction([['SET', 'key', 'value']])).rejects.toMatchObject({ reply: 'NOREPLICAS' });
  expect(await primary.command('GET', 'key')).toBe('value');
});

test('a write is repeated if its connection is lost before a replica confirms it', async () => {
  const port = testPort(url);
  const id = Number(await port.command('CLIENT', 'ID'));
  const written = waitingForReplicas(port, { replicas: 1, timeoutMs: 60_000 }).pipeline([['SET', 'key', 'value']]);
  await until('it to wait', async () => String(await primary.command('CLIENT', 'LIST')).includes('cmd=wait'));
  // Simulate a failover to a server that lacks the write.
  await primary.pipeline([
    ['DEL', 'key'],
    ['CLIENT', 'KILL', 'ID', id],
  ]);
  await connectReplica();
  await written;
  expect(await replica.command('GET', 'key')).toBe('value');
});

test('a worker acknowledges a message only after a replica confirms its result or next task, which it sends once', async () => {
  const module = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'production.mjs');
  const worker = await startWorker({ broker: url }, { app: module, settings });
  const app = autoClose(new Celeriac('plain', { brokerUrl: url, resultBackend: url }));
  await app.sendTask('tasks.add', { args: [1, 2] });
  const next = app.signature('tasks.add', { args: [4], queue: 'other' });
  await app
    .signature('tasks.add', { args: [1, 2] })
    .pipe(next)
    .applyAsync();
  await until('both to be logged', () =>
    [/results .*only 0 of 1 replica/, /are delayed: only 0 of 1 replica/].every((line) => line.test(worker.output())),
  );
  expect(await primary.command('HLEN', 'unacked')).toBe(2);
  await connectReplica();
  await until('the acknowledgements', async () => (await primary.command('HLEN', 'unacked')) === 0);
  expect(await replica.command('KEYS', 'celery-task-meta-*')).toHaveLength(2);
  expect(await replica.command('LLEN', 'other')).toBe(1);
  expect(await worker.stop()).toBe(0);
});

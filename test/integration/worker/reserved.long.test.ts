/**
 * Tasks that wait behind busy slots are visible as reserved. As a queue's only consumer, a worker reserves as many as
 * Celery does: 8 unacknowledged messages at `-c 2`, so two fewer wait if tasks acknowledge late. With other consumers,
 * it leaves them their share.
 */
import { beforeEach, expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { prefetchBytes } from '../../../src/worker/consumer/prefetch-bytes.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { startWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
let url: string;
let redis: RedisPort;
let client: Celeriac;
beforeEach(() => {
  url = server.freshDb();
  redis = testPort(url);
  client = autoClose(new Celeriac('client', { broker_url: url, result_backend: url }));
});

const queued = async (): Promise<number> => (await redis.command('LLEN', 'celery')) as number;
async function reserved(): Promise<string[]> {
  const nodes = (await client.control.inspect({ timeout: 5, limit: 1 }).reserved()) ?? {};
  return Object.values(nodes).flatMap((requests) => (requests as unknown as { id: string }[]).map(({ id }) => id));
}

test.each([
  ['early', 'tasks.sleep', 8],
  ['late', 'tasks.sleep_late', 6],
])('a worker prefetches as many tasks as Celery does, with %s acks', async (_when, task, count) => {
  await startWorker({ broker: url }, { args: ['-c', '2'] });
  // Send them one by one, to check that the worker also prefetches from a short queue.
  for (let i = 0; i < count + 2; i += 1) await client.sendTask(task, { args: [600] });
  await until('all to be seen', async () => (await queued()) === 0 && (await reserved()).length === count);
  for (let i = 0; i < 20; i += 1) await client.sendTask(task, { args: [600] });
  expect(await reserved()).toHaveLength(count);
  expect(await queued()).toBe(20);
});

test('a worker prefetches only about 16 MiB of large messages, and eventually runs them all', async () => {
  const gate = closedGate();
  const headers = { ballast: 'x'.repeat(2 ** 20) };
  const sent = [];
  for (let i = 0; i < 30; i += 1) sent.push(await client.sendTask('tasks.gated', { args: [gate.path], headers }));
  await startWorker({ broker: url }, { args: ['-c', '1', '--prefetch-multiplier', '100'] });
  const least = Math.floor(prefetchBytes() / 2 ** 20);
  await until('it has taken ahead', async () => (await reserved()).length >= least);
  // Each inspect call takes longer than a fetch, so further prefetching would be noticed.
  for (let i = 0; i < 5; i += 1) expect((await reserved()).length).toBeLessThanOrEqual(18);
  expect(await queued()).toBeGreaterThanOrEqual(11);
  gate.open();
  for (const result of sent) expect(await result.get({ timeout: 60 })).toBe('done');
});

test('a prefetched task can be revoked, and the other tasks still run', async () => {
  const gate = closedGate();
  const worker = await startWorker({ broker: url }, { args: ['-c', '1'] });
  const sent = [];
  for (let i = 0; i < 3; i += 1) sent.push(await client.sendTask<string>('tasks.gated', { args: [gate.path] }));
  await until('two to wait', async () => (await reserved()).length === 2);
  const [first, revoked, last] = sent as [(typeof sent)[0], (typeof sent)[0], (typeof sent)[0]];
  await client.control.revoke(revoked.id, { reply: true, limit: 1, timeout: 60 });
  gate.open();
  await expect(revoked.get({ timeout: 60 })).rejects.toThrow(/revoked/);
  expect([await first.get({ timeout: 60 }), await last.get({ timeout: 60 })]).toEqual(['done', 'done']);
  expect(await worker.stop()).toBe(0);
});

test('workers that share a short queue do not prefetch all of its tasks', async () => {
  const gate = closedGate();
  const workers = [
    await startWorker({ broker: url }, { args: ['-c', '1', '-n', 'one@h'] }),
    await startWorker({ broker: url }, { args: ['-c', '1', '-n', 'other@h'] }),
  ];
  const sent = await Promise.all(
    Array.from({ length: 5 }, () => client.sendTask<string>('tasks.gated', { args: [gate.path] })),
  );
  const active = async (): Promise<number> =>
    Object.values((await client.control.inspect({ timeout: 5, limit: 2 }).active()) ?? {}).flat().length;
  await until('both to be busy', async () => (await active()) === 2);
  // Each worker prefetches a quarter of the waiting tasks.
  expect(await queued()).toBeGreaterThanOrEqual(2);
  gate.open();
  for (const result of sent) expect(await result.get({ timeout: 60 })).toBe('done');
  expect(await Promise.all(workers.map((worker) => worker.stop()))).toEqual([0, 0]);
});

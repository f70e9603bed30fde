/** 100,000 tasks with an ETA use almost no worker memory, delay no other task, and survive the worker's death. */
import { beforeAll, expect, test } from '@jest/globals';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testPort } from '../../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { makeDue } from '../../support/time-passes.ts';
import { until } from '../../support/until.ts';

const keys = new BrokerKeys();
const COUNT = 100_000;
const server = useRedis();
let url: string;
let redis: RedisPort;
let client: Celeriac;

beforeAll(() => {
  url = server.freshDb();
  redis = testPort(url);
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
});

function residentMiB(pid: number): number {
  return Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024;
}

/** Messages of `tasks.add`, each with an id and a tag of its own. */
async function push(count: number, name: string, eta: string | null): Promise<void> {
  for (let from = 0; from < count; from += 1000) {
    const batch = Array.from({ length: Math.min(1000, count - from) }, (_, i) => {
      const id = `${name}-${from + i}`;
      return envelope(
        { headers: { lang: 'py', task: 'tasks.add', id, eta } },
        { delivery_tag: id, correlation_id: id },
      );
    });
    await redis.command('LPUSH', 'celery', ...batch);
  }
}

test(`${COUNT} delayed tasks use less than 20 MB of worker memory, block no other task, and survive a SIGKILL`, async () => {
  const worker = await startWorker({ broker: url }, { args: ['-c', '100', '-l', 'warning'], awaitReady: false });
  // Warm up first, so that the initial growth of the heap is not counted.
  await push(30_000, 'warm', null);
  const isDrained = async (): Promise<boolean> =>
    (await redis.command('LLEN', 'celery')) === 0 &&
    (await redis.command('EXISTS', 'celery-task-meta-warm-29999')) === 1;
  await until('warm', isDrained, 300_000);
  await until('all acknowledged', async () => (await redis.command('HLEN', 'unacked')) === 0);
  const before = residentMiB(worker.pid);

  await push(COUNT, 'later', new Date(Date.now() + 3_600_000).toISOString());
  expect(await (await client.sendTask('tasks.add', { args: [2, 3] })).get({ timeout: 300 })).toBe(5);
  await until('all parked', async () => (await redis.command('ZCARD', keys.parked('celery'))) === COUNT, 300_000);
  await until('back to its size', () => residentMiB(worker.pid) - before < 20);

  await worker.kill();
  expect(await redis.command('ZCARD', keys.parked('celery'))).toBe(COUNT);
  expect(await redis.command('HLEN', 'unacked')).toBe(COUNT);
  await redis.command('FLUSHDB');
}, 900_000);

test('the delayed tasks of a killed worker run once on another worker when they are due', async () => {
  const marks = join(tempFolder(), 'marks');
  writeFileSync(marks, '');
  const first = await startWorker({ broker: url });
  const ids = Array.from({ length: 50 }, (_, i) => `p${i}`);
  for (const id of ids) await client.sendTask('tasks.mark', { args: [marks, id], taskId: id, countdown: 3600 });
  await until('parked', async () => (await redis.command('ZCARD', keys.parked('celery'))) === ids.length);
  await first.kill();
  const second = await startWorker({ broker: url });
  expect(readFileSync(marks, 'utf8')).toBe('');
  await makeDue(redis);
  await Promise.all(ids.map((id) => client.asyncResult(id).get({ timeout: 60 })));
  expect(readFileSync(marks, 'utf8').trim().split('\n').sort()).toEqual([...ids].sort());
  expect(await second.stop()).toBe(0);
  expect(await redis.command('EXISTS', 'unacked', keys.parked('celery'))).toBe(0);
});

/** Limits while Redis is out of memory. Workers must still be able to start and stop, because they drain the queues. */
import { beforeAll, expect, test } from '@jest/globals';
import { Celeriac } from '../../../../src/index.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { testPort } from '../../../support/channel.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { startServer, type TestServer } from '../../../support/redis.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

let server: TestServer;
let redis: RedisPort;

beforeAll(async () => {
  server = await startServer(['--maxmemory-policy', 'noeviction']);
  redis = testPort(server.url);
});

test('a worker starts and runs limited tasks in order while Redis is out of memory', async () => {
  const app = new Celeriac('test', { brokerUrl: server.url, taskIgnoreResult: true });
  const lines: string[] = [];
  const ran: number[] = [];
  app.configure({ logger: keepingLogger(lines) });
  const task = app.task('tasks.limited', { limits: { concurrency: 1 } }, (n: number) => void ran.push(n));
  for (const n of [1, 2, 3]) await task.delay(n);
  await redis.command('CONFIG', 'SET', 'maxmemory', 1);
  const worker = testWorker(app);
  await worker.start();
  await until('all ran', () => ran.length === 3);
  await worker.stop();
  expect(ran).toEqual([1, 2, 3]);
  expect(lines.filter((line) => line.includes('Cannot take messages'))).toEqual([]);
});

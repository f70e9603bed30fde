/** Stopping a worker while Redis is reachable but rejects writes, like a primary that has lost its replicas. */
import { beforeAll, expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { deferred } from '../../../src/util/async/deferred.ts';
import { testPort } from '../../support/channel.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startServer, type TestServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

let server: TestServer;
let redis: RedisPort;

beforeAll(async () => {
  server = await startServer();
  redis = testPort(server.url);
});

test('a worker that stops while Redis rejects writes finishes its task, logs the failed cleanup, and disconnects', async () => {
  const lines: string[] = [];
  const told: string[] = [];
  const gate = deferred<unknown>();
  const app = new Celeriac('test', { brokerUrl: server.url, taskIgnoreResult: true });
  app.configure({ logger: keepingLogger(lines) });
  const task = app.task('tasks.gated', async () => {
    told.push('begun');
    await gate.promise;
    told.push('ended');
  });
  const worker = testWorker(app);
  await worker.start();
  await task.delay();
  await until('it to run', () => told.length > 0);
  await redis.command('CONFIG', 'SET', 'min-replicas-to-write', 1);
  const stopped = worker.stop().then(() => told.push('stopped'));
  await until('the failed cleanup to be logged', () =>
    lines.some((line) => /cannot clean up, .* in Redis: .*NOREPLICAS/u.test(line)),
  );
  gate.resolve(undefined);
  await stopped;
  expect(told).toEqual(['begun', 'ended', 'stopped']);
  await until('nobody to be connected but this test', async () => {
    return ((await redis.command('CLIENT', 'LIST')) as string).trim().split('\n').length === 1;
  });
});

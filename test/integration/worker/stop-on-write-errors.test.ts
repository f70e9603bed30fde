/** Stopping a worker while Redis is reachable but rejects writes, like a primary that has lost its replicas. */
import { beforeAll, describe, expect, jest, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { LeaseRenewal } from '../../../src/broker/leases/lease-renewal.ts';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testChannel, testPort } from '../../support/channel.ts';
import { autoClose, onCleanup } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { startWorker } from '../../support/processes.ts';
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
  const gate = Promise.withResolvers<unknown>();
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

describe('a job that finishes while Redis has refused writes for longer than the lease', () => {
  const keys = new BrokerKeys();
  /** At two a second, these take longer than the five seconds for which an outcome otherwise waits for the lease. */
  const REFUSED_CHECKS = 14;

  async function finishJob() {
    const { url } = await startServer();
    const [port, gate] = [testPort(url), closedGate()];
    const worker = await startWorker({ broker: url }, { settings: { celeriac_lease_seconds: 1 } });
    const client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
    const result = await client.sendTask('tasks.gated', { args: [gate.path], headers: { metadata: {} } });
    await until('the job to run', () => gate.hasBegun());
    await port.command('CONFIG', 'SET', 'min-replicas-to-write', 1);
    const validLeases = () => port.command('ZCOUNT', keys.members, Date.now() / 1000, '+inf');
    await until('the lease to expire', async () => (await validLeases()) === 0);
    gate.open();
    return { port, worker, result, messages: () => port.command('EXISTS', keys.unacked, 'celery') };
  }

  test('is stored by a stopping worker once Redis accepts writes', async () => {
    const { port, worker, result, messages } = await finishJob();
    const ended = worker.stop();
    await until('many checks of Redis, or the exit', async () => {
      const stats = (await port.command('INFO', 'commandstats')) as string;
      const refusals = Number(/^cmdstat_del:.*rejected_calls=(\d+)/mu.exec(stats)?.[1]);
      return refusals > REFUSED_CHECKS || worker.child.exitCode !== null;
    });
    await port.command('CONFIG', 'SET', 'min-replicas-to-write', 0);
    expect([await ended, await result.state(), await messages()]).toEqual([0, 'SUCCESS', 0]);
  });

  test('does not keep the worker from ending on QUIT, and its message stays', async () => {
    const { worker, result, messages } = await finishJob();
    await worker.kill('SIGQUIT');
    expect([await worker.ended, await result.ready(), await messages()]).toEqual([1, false, 1]);
  });

  test('does not wait for the next regular renewal, which may come after its grace period', async () => {
    const { channel } = testChannel((await startServer()).url);
    await channel.start();
    const renew = jest.spyOn(LeaseRenewal.prototype, 'renew');
    onCleanup(() => renew.mockRestore());
    await channel.membership.renewWhenWritable();
    expect(renew).toHaveBeenCalled();
  });
});

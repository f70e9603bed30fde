/**
 * While a task blocks the worker's event loop, lease renewals, heartbeats and `ping` continue, and the log names the
 * task. Also covers a worker that cannot start the thread for this, and one whose log output is not being read.
 */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/app/app.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { startWorker } from '../../support/processes.ts';
import { freePort } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'pools.mjs');

const server = useRedis();
const leaseEnd = async (redis: RedisPort): Promise<number> =>
  Number(((await redis.command('ZRANGE', 'celeriac:members', 0, -1, 'WITHSCORES')) as string[])[1]);

test('a worker answers ping and sends heartbeats while a task blocks its event loop', async () => {
  const url = server.freshDb();
  // A limit of 100 years does not fit 32 bits.
  const settings = { celeriac_lease_seconds: 3, celeriac_loop_block_limit: 3_153_600_000 };
  const worker = await startWorker({ broker: url }, { app: APP, args: ['-P', 'async'], settings });
  const client = autoClose(new Celeriac('client', { broker_url: url, result_backend: url }));
  const beats: number[] = [];
  const receiver = autoClose(client.events.receiver({ 'worker-heartbeat': () => void beats.push(Date.now()) }));
  await receiver.start();
  const gate = closedGate();
  const result = await client.sendTask('pools.compute_gated', { args: [gate.path] });
  await until('it to compute', () => gate.hasBegun());
  const since = beats.length;
  await until(
    'an answer to ping while it computes',
    async () => (await client.control.ping({ timeout: 1, limit: 1 })).length === 1,
  );
  // Wait for three heartbeats: one may have been in flight, and two more take longer than the lease.
  await until('heartbeats', () => beats.length >= since + 3);
  expect(await result.state()).toBe('PENDING');
  gate.open();
  expect(await result.get({ timeout: 60 })).toBe('done');
  await until('the log to name it', () =>
    /The event loop was blocked for \d+\.\ds by task pools\.compute_gated\[.*--pool prefork/.test(worker.output()),
  );
  // The worker has kept its lease, and its main thread answers again.
  await until('its own answer', async () => (await client.control.ping({ timeout: 1, limit: 1 })).length === 1);
  expect(worker.output()).not.toContain('membership');
  expect(await worker.stop()).toBe(0);
});

test('a worker exits when its event loop is blocked beyond the limit, even if its stderr is closed', async () => {
  const url = server.freshDb();
  const worker = await startWorker({ broker: url }, { app: APP, settings: { celeriac_loop_block_limit: 1 } });
  worker.child.stderr?.destroy();
  const client = autoClose(new Celeriac('client', { broker_url: url }));
  await client.sendTask('pools.compute_gated', { args: [closedGate().path] });
  expect(await worker.ended).not.toBe(0);
});

test('a task may block the event loop within its own time limit, which counts only while it runs', async () => {
  const [url, port, gate] = [server.freshDb(), await freePort(), closedGate()];
  const settings = { broker_transport_options: { visibility_timeout: 1 } };
  const worker = await startWorker({ broker: url }, { app: APP, args: ['--health-port', String(port)], settings });
  const client = autoClose(new Celeriac('client', { broker_url: url, result_backend: url }));
  const redis = testPort(url);
  const result = await client.sendTask('pools.compute_gated', { args: [gate.path], timeLimit: 300 });
  await until('it to compute', () => gate.hasBegun());
  const first = await leaseEnd(redis);
  await until('renewals beyond the default limit', async () => (await leaseEnd(redis)) > first + 3);
  expect((await fetch(`http://127.0.0.1:${port}/livez`)).status).toBe(200);
  gate.open();
  expect(await result.get({ timeout: 60 })).toBe('done');
  await client.sendTask('pools.compute_endless');
  expect(await worker.ended).not.toBe(0);
  expect(worker.output()).toContain('over its limit of 1 s');
});

/** Makes thread creation fail, as a thread limit or Node's permission model does. */
const REFUSE_THREADS = `
  import threads from 'node:worker_threads';
  import { syncBuiltinESMExports } from 'node:module';
  threads.Worker = function () { throw new Error('no more threads'); };
  syncBuiltinESMExports();`;

test('a worker that cannot start a thread still renews its lease, and logs the problem once', async () => {
  const url = server.freshDb();
  const NODE_OPTIONS = `--import data:text/javascript,${encodeURIComponent(REFUSE_THREADS)}`;
  const settings = { celeriac_lease_seconds: 1 };
  const worker = await startWorker({ broker: url }, { app: APP, settings, env: { NODE_OPTIONS } });
  const client = autoClose(new Celeriac('client', { broker_url: url, result_backend: url }));
  const redis = testPort(url);
  const gate = closedGate();
  const result = await client.sendTask('pools.gated', { args: [gate.path] });
  await until('it to run', () => gate.hasBegun());
  const first = await leaseEnd(redis);
  await until('a lease that lasts longer', async () => (await leaseEnd(redis)) > first + 2);
  gate.open();
  expect(await result.get({ timeout: 60 })).toBe('done');
  expect(worker.output().match(/no more threads/gu)).toHaveLength(1);
  expect(await worker.stop()).toBe(0);
});

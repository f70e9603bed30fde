/** An expired lease proves no death just after an outage, even to a process that did not see the outage. */
import { expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { brokerSettings } from '../../../src/broker/base/settings.ts';
import { Leases, type Liveness } from '../../../src/broker/leases/leases.ts';
import { JOIN } from '../../../src/broker/leases/scripts.ts';
import { unackedFacts } from '../../../src/cli/doctor/unacked.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testChannel, testPort } from '../../support/channel.ts';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi } from '../../support/job-api.ts';
import { startWorker } from '../../support/processes.ts';
import { Proxy } from '../../support/proxy.ts';
import { ask, startServer } from '../../support/redis.ts';
import { endLeases } from '../../support/time-passes.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const keys = new BrokerKeys();
const server = useRedis();

async function register(redis: RedisPort, instance: string, leaseSeconds: number): Promise<void> {
  await JOIN.run(redis, keys, { instance, queues: [] }, leaseSeconds, { node: instance });
}

async function livenessOn(redis: RedisPort): Promise<Liveness> {
  return (await Leases.of(redis).read(keys)).livenessOf('w');
}

async function livenessForNewClient(url: string): Promise<Liveness> {
  const redis = testPort(url);
  return livenessOn(redis).finally(() => redis.close());
}

test('a worker whose lease has expired is reported as dead, even on a newly created Redis server', async () => {
  const { url } = await startServer();
  const redis = testPort(url);
  await register(redis, 'w', 600);
  expect(await livenessForNewClient(url)).toBe('alive');
  await endLeases(redis);
  expect(await livenessForNewClient(url)).toBe('dead');
});

test.each(['restart', 'failover'])(
  "after a Redis %s, the only worker's liveness is reported as unknown at first, and later as dead",
  async (outage) => {
    const args = ['--dir', tempFolder(), '--repl-diskless-sync-delay', '0'];
    const first = await startServer(args);
    const replica = outage === 'failover' ? await startServer(['--replicaof', '127.0.0.1', String(first.port)]) : null;
    const redis = testPort(first.url);
    if (replica !== null) await redis.command('WAIT', 1, 0);
    await register(redis, 'w', 5);
    await endLeases(redis);
    // The renewal has to be clearly older, or younger, than the second server.
    await redis.command('HINCRBY', keys.member('w'), 'renewed', replica === null ? -60 : 2);
    await (replica === null ? redis.command('SAVE') : redis.command('WAIT', 1, 0));
    await redis.close();
    await first.kill();
    const { url, port } = replica ?? (await startServer(args));
    await ask(port, '127.0.0.1', replica === null ? [] : [['REPLICAOF', 'NO', 'ONE']]);
    expect(await livenessForNewClient(url)).toBe('unknown');
    await until('it is dead', async () => (await livenessForNewClient(url)) === 'dead');
  },
);

test("a worker's liveness is reported as unknown, not dead, if a peer that went silent at the same time has just returned", async () => {
  const url = server.freshDb();
  const redis = testPort(url);
  for (const instance of ['w', 'peer']) {
    await register(redis, instance, 600);
    await redis.command('HINCRBY', keys.member(instance), 'renewed', -1000);
  }
  await endLeases(redis);
  await register(redis, 'peer', 600);
  expect(await livenessForNewClient(url)).toBe('unknown');
  await redis.command('HINCRBY', keys.member('w'), 'renewed', -1000);
  expect(await livenessForNewClient(url)).toBe('dead');
});

test.each(['a lost connection', 'a frozen server'])(
  'a client that has just seen %s reports the liveness of a worker with an expired lease as unknown, not dead',
  async (outage) => {
    const proxy = await Proxy.start((await startServer()).url);
    const redis = testPort(proxy.url);
    await register(redis, 'w', 600);
    expect(await livenessOn(redis)).toBe('alive');
    await endLeases(redis);
    if (outage === 'a lost connection') proxy.cutAll();
    else await redis.command('CLIENT', 'PAUSE', 4000);
    expect(await livenessOn(redis)).toBe('unknown');
  },
);

test('right after a Redis restart, the CLI, the API and new workers do not treat a worker that has yet to reconnect as dead', async () => {
  const args = ['--dir', tempFolder()];
  const first = await startServer(args);
  const settings = { taskTrackStarted: true, resultExtended: true, celeriacLeaseSeconds: 600 };
  const app = join(root, 'test', 'fixtures', 'apps', 'endless.mjs');
  const worker = await startWorker({ broker: first.url }, { app, settings, args: ['-n', 'w@h', '--without-mingle'] });
  const before = await startJobApi(first.url, settings);
  const call = await before.app.sendTask('endless');
  const jobId = await before.create(keyOf('root'), { task_name: 'endless' });
  await until('the task runs', async () => (await call.state()) === 'STARTED');
  await until('the job runs', async () => (await before.manager.getJob(jobId)).status === 'running');
  worker.child.kill('SIGSTOP');
  await before.stop();
  const redis = testPort(first.url);
  await endLeases(redis);
  await redis.command('SAVE');
  await redis.close();
  await first.kill();

  const { url } = await startServer(args);
  const api = await startJobApi(url, settings);
  expect(await api.app.why(call.id)).toMatchObject({ taskState: 'STARTED', worker: { isAlive: null } });
  await expect(api.app.history.rerun(call.id)).rejects.toThrow(call.id);
  expect((await api.ask(keyOf('root'), 'GET', `/jobs/${jobId}`)).body['status']).toBe('running');
  expect((await api.ask(keyOf('root'), 'GET', '/workers')).body).toEqual({ workers: ['w@h'] });
  expect((await unackedFacts(testPort(url), brokerSettings(api.app.config, 'write'))).deadWorkers).toBe(0);
  const main = join(root, 'dist', 'cli', 'main.js');
  const { stderr } = await promisify(execFile)(process.execPath, [main, '-b', url, 'recover']);
  expect(stderr).toContain('Skipped 1 worker that may still be reconnecting after an outage of Redis: w@h.');
  const { channel } = testChannel(url);
  await channel.start();
  expect(channel.canTrustLeases).toBe(false);
  expect(await api.app.broker.command('ZCARD', keys.members)).toBe(2);
}, 120_000);

/** A cluster of two shards. Failovers under load are in test/interop/broker/cluster-faults.long.test.ts. */
import { beforeAll, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { aclRule } from '../../../src/broker/base/error-hints.ts';
import { examine } from '../../../src/cli/doctor/examine.ts';
import { Celeriac, chord, JobManager, RedBeat } from '../../../src/index.ts';
import type { Settings } from '../../../src/types.ts';
import { openRedis } from '../../../src/redis/connection/connection.ts';
import { hashSlotOf } from '../../../src/redis/base/hash-tag.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';
import { TestCluster } from '../../support/cluster.ts';
import { autoClose } from '../../support/fixture.ts';
import { launch, startWorker } from '../../support/processes.ts';
import { ask, startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const module = join(root, 'test', 'fixtures', 'apps', 'production.mjs');

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await TestCluster.start(2, 0);
});

const prefixes = (broker: string, results = broker): Settings => ({
  broker_transport_options: { global_keyprefix: broker },
  result_backend_transport_options: { global_keyprefix: results },
});

const appAt = (url: string, settings: Settings): Celeriac =>
  autoClose(new Celeriac('production', { brokerUrl: url, resultBackend: url, ...settings }));

/** Connects through a node that does not serve the prefix's hash slot. */
async function portFor(prefix: string): Promise<RedisPort> {
  const { url } = await cluster.otherPrimary(prefix);
  return autoClose(openRedis(parseRedisTarget(url, { transportOptions: { global_keyprefix: prefix } })));
}

test.each(['plain', '{celery}:', 'a{b}c{d}', '{}{b}', '{{b}}', '{ü}', '{注文😀}', 'größe', '}{b'])(
  'hashSlotOf(%s) matches CLUSTER KEYSLOT',
  async (key) => {
    expect(hashSlotOf(key)).toBe(await cluster.nodes[0]?.call('CLUSTER', 'KEYSLOT', key));
  },
);

test('a prefix without a hash tag fails with advice for Node and Python, and a database other than 0 fails too', async () => {
  const { url } = await cluster.owner('celery');
  const advice = /Redis Cluster.*brokerTransportOptions.*\{celery\}:.*Python broker_transport_options.*database 0/;
  await expect(appAt(url, prefixes('shop:')).sendTask('tasks.add')).rejects.toThrow(advice);
  await expect(appAt(url.replace(/0$/, '1'), prefixes('{shop}:')).sendTask('tasks.add')).rejects.toThrow(/database/);
  const worker = await startWorker({ broker: url }, { app: module, awaitReady: false });
  expect(await worker.ended).not.toBe(0);
  expect(worker.output()).toMatch(advice);
});

test('a key on another shard fails only its own command in a pipeline', async () => {
  const port = await portFor('{a}');
  expect(await cluster.owner('{b}')).not.toBe(await cluster.owner('{a}'));
  const [foreign, own] = await port.pipeline([
    ['GET', '{b}key'],
    ['SET', '{a}key', 1],
  ]);
  expect([String(foreign), own]).toEqual([expect.stringContaining('MOVED'), 'OK']);
});

test('an ACL user that is limited to the key prefix finds the node that serves it', async () => {
  const rule = aclRule(new BrokerKeys({ globalKeyprefix: '{own}:' })).split(' ');
  for (const node of cluster.nodes) await node.call('ACL', 'SETUSER', 'own', 'on', '>secret', ...rule);
  const { port } = await cluster.otherPrimary('{own}');
  await appAt(`redis://own:secret@127.0.0.1:${port}/0`, prefixes('{own}:')).sendTask('tasks.add');
  expect(await (await cluster.owner('{own}')).call('LLEN', '{own}:celery')).toBe(1);
  const wrong = appAt(`redis://own:wrong@127.0.0.1:${port}/0`, prefixes('{own}:'));
  await expect(wrong.sendTask('tasks.add')).rejects.toThrow(/password is wrong/);
});

test('scripts and transactions wait during a hash slot migration, and then run once', async () => {
  const port = await portFor('{moving}');
  await port.command('SET', '{moving}count', 0);
  const from = await cluster.owner('{moving}');
  const reasons: string[] = [];
  port.on('retrying', (_delayMs, _attempt, error) => reasons.push(String(error)));
  const migration = await cluster.migrate('{moving}');
  // Its declared key is there, so without the guard Redis would run it up to the new key.
  const lua = `local count = redis.call('INCR', KEYS[1]); redis.call('SET', KEYS[1] .. ':new', 1); return {count, #KEYS}`;
  const script = port.run({ name: 'two-writes', lua }, ['{moving}count'], []);
  const transaction = port.transaction([
    ['INCR', '{moving}other'],
    ['EXISTS', '{moving}count'],
  ]);
  await until('the connection to wait', () => reasons.some((reason) => reason.includes('is being migrated')));
  expect(await from.call('GET', '{moving}count')).toBe('0');
  await migration.finish();
  expect(await Promise.all([script, transaction])).toEqual([
    [1, 1],
    [1, 1],
  ]);
});

test('workers, beat and jobs keep running with the broker and results on different shards, before and after a slot migration', async () => {
  const settings = prefixes('{a}:', '{b}:');
  const { url } = await cluster.otherPrimary('{a}');
  const app = appAt(url, settings);
  const worker = await startWorker(
    { broker: url },
    { app: module, settings, args: ['-E', '-P', 'prefork', '-c', '2'] },
  );
  const call = async (name: string, ...args: unknown[]): Promise<unknown> =>
    (await app.sendTask(`tasks.${name}`, { args })).get({ timeout: 60 });
  const header = [1, 2].map((x) => app.signature('tasks.add', { args: [x, x] }));
  expect(await (await chord(header, app.signature('tasks.sum')).applyAsync()).get({ timeout: 60 })).toBe(6);
  expect(await Promise.all([call('limited', 'k', 1), call('limited', 'k', 2), call('rated', 3)])).toEqual([1, 2, 3]);
  expect(await Promise.all([call('unique', 4), call('retried')])).toEqual([4, 1]);

  const debounced = await app.sendTask('tasks.add', { args: [3, 4], priority: 6, debounce: { key: 'k', wait: 0.1 } });
  expect(await Promise.all([debounced.get({ timeout: 60 }), call('cached', 8)])).toEqual([7, 8]);
  await expect(call('unheard')).rejects.toThrow(/unheard/);
  await until('a dead letter', async () => (await app.deadLetters.list()).length === 1);
  const revoked = await app.sendTask('tasks.add', { args: [0, 0], countdown: 600 });
  await revoked.revoke();
  await expect(revoked.get({ timeout: 60 })).rejects.toThrow(/revoked/i);

  const manager = autoClose(new JobManager(app));
  const id = await manager.createJob('tasks.job', { userId: 'ann' });
  const reaches = (status: string): Promise<void> =>
    until(status, async () => (await manager.getJob(id)).status === status);
  await reaches('running');
  await manager.pauseJob(id);
  await reaches('paused');

  const from = await cluster.owner('{a}');
  await (await cluster.migrate('{a}')).finish();
  const newJobId = await manager.resumeJob(id);
  expect(await app.asyncResult(newJobId).get({ timeout: 60 })).toBe('resumed');
  expect((await manager.listJobs({ userId: 'ann' })).jobs).toHaveLength(2);
  const listeners = async (): Promise<string> =>
    String(await (await cluster.owner('{a}')).call('PUBSUB', 'NUMSUB', '{a}:/0.celery.pidbox'));
  await until('the subscriber to follow', async () => (await listeners()).endsWith(',1'));
  expect(Object.values((await app.control.inspect({ timeout: 60, limit: 1 }).ping()) ?? {})).toEqual([{ ok: 'pong' }]);

  const redbeat = autoClose(new RedBeat(app));
  await redbeat.save({ name: 'often', task: 'tasks.add', args: [1, 1], schedule: 1 });
  const env = { ...process.env, INTEROP_BROKER: url, INTEROP_BACKEND: url, INTEROP_SETTINGS: JSON.stringify(settings) };
  await launch(
    process.execPath,
    [join(root, 'dist/cli/main.js'), '-A', module, 'beat', '-S', 'redbeat.RedBeatScheduler'],
    env,
    null,
  );
  await until('the beat to send', async () => Number((await redbeat.load('often'))?.totalRunCount) > 0);

  const { port } = await cluster.owner('{a}');
  expect((await examine(app, 0.1)).map(({ text }) => text).join()).toContain(
    `slot ${hashSlotOf('a')}, which 127.0.0.1:${port} serves`,
  );
  const keys = (await Promise.all(cluster.nodes.map((node) => node.call('KEYS', '*')))).flat() as string[];
  expect(keys).toEqual(
    expect.arrayContaining([`{b}:job:meta:${id}`, `{b}:job:log:${id}`, '{a}:redbeat:often', '{a}:redbeat::lock']),
  );
  expect(keys.filter((key) => !key.startsWith('{'))).toEqual([]);
  expect(await from.call('CLUSTER', 'COUNTKEYSINSLOT', hashSlotOf('a'))).toBe(0);
  expect(await worker.stop()).toBe(0);
  expect(worker.output()).not.toMatch(/CRITICAL|CROSSSLOT/);
});

test('on a standalone server, a hash tag prefix does not rename job or RedBeat keys, or require more ACL rights', async () => {
  const server = await startServer();
  const app = appAt(server.url, { ...prefixes('{a}:'), celeriac_job_prefix: '' });
  const id = await autoClose(new JobManager(app)).createJob('tasks.job');
  await autoClose(new RedBeat(app)).save({ name: 'often', task: 'tasks.add', schedule: 1 });
  expect(await app.broker.command('KEYS', '*')).toEqual(
    expect.arrayContaining(['{a}:celery', `job:meta:${id}`, `celeriac:job:${id}`, 'redbeat:often']),
  );

  await ask(server.port, '127.0.0.1', [['ACL', 'SETUSER', 'narrow', 'on', '>secret', '~{c}:key', '+@all']]);
  const transportOptions = { global_keyprefix: '{c}:' };
  const port = autoClose(
    openRedis(parseRedisTarget(`redis://narrow:secret@127.0.0.1:${server.port}`, { transportOptions })),
  );
  expect(await port.run({ name: 'count', lua: `return redis.call('INCR', KEYS[1])` }, ['{c}:key'], [])).toBe(1);
});

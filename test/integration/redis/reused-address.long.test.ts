/** The address of a cluster's node passes to another server, as in Kubernetes. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/index.ts';
import { parseRedisTarget, type RedisTarget } from '../../../src/redis/address/url.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { openRedis } from '../../../src/redis/connection/connection.ts';
import { TestCluster, type ClusterNode } from '../../support/cluster.ts';
import { autoClose, onCleanup } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { ask, startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const PREFIX = '{celery}:';
const KEY = `${PREFIX}key`;
const transportOptions = { global_keyprefix: PREFIX };

async function startCluster(shards: number, ports: readonly number[] = []): Promise<TestCluster> {
  return TestCluster.start(shards, 0, ports);
}

/** A cluster of two shards: the owner of the hash slot, and the other node. */
async function twoNodes(): Promise<{ cluster: TestCluster; owner: ClusterNode; other: ClusterNode }> {
  const cluster = await startCluster(2);
  // The other node goes on redirecting to a dead owner, until the test lets it take over.
  for (const node of cluster.nodes) await node.call('CONFIG', 'SET', 'cluster-node-timeout', 600_000);
  return { cluster, owner: await cluster.owner(KEY), other: await cluster.otherPrimary(KEY) };
}

/** Stands in for an election, at a moment that the test chooses. */
async function takeOver(node: ClusterNode): Promise<void> {
  await node.call('CLUSTER', 'SETSLOT', Number(await node.call('CLUSTER', 'KEYSLOT', KEY)), 'NODE', node.id);
}

const targetOf = (url: string): RedisTarget => parseRedisTarget(url, { transportOptions });

/** Opens a connection that stays down after a loss, until the next command. */
function open(url: string): RedisPort {
  const port = openRedis(targetOf(url), { holdsProcess: false });
  onCleanup(() => port.destroy());
  return port;
}

test.each<[string, (port: number) => Promise<unknown>]>([
  ['another cluster', (port) => startCluster(1, [port])],
  ['a standalone server', (port) => startServer([], { port })],
  ['a server with a password', (port) => startServer(['--requirepass', 'theirs'], { port })],
])(
  "if %s takes the address of a dead cluster node, a command waits for the hash slot's new owner",
  async (_name, startStranger) => {
    const { cluster, owner, other } = await twoNodes();
    const port = open(other.url);
    await port.command('SET', KEY, 'before');
    await cluster.kill(owner);
    await startStranger(owner.port);
    const errors: string[] = [];
    port.on('retrying', (_delayMs, _attempt, error) => errors.push(String(error)));
    const set = port.command('SET', KEY, 'after');
    expect(await Promise.race([set, until('a retry', () => errors.length > 0).then(() => 'waits')])).toBe('waits');
    expect(errors[0]).toContain('the cluster does not serve slot');
    await takeOver(other);
    await set;
    expect(await other.call('GET', KEY)).toBe('after');
  },
);

test('a new client does not follow a redirect to a node of another cluster', async () => {
  const { owner, other } = await twoNodes();
  // The node announces an address at which another cluster listens, but stays connected to its own.
  const stranger = await (await startCluster(1)).owner(KEY);
  // Nodes exchange their addresses at least twice in this time.
  await other.call('CONFIG', 'SET', 'cluster-node-timeout', 4_000);
  await owner.call('CONFIG', 'SET', 'cluster-announce-bus-port', owner.port + 10_000);
  await owner.call('CONFIG', 'SET', 'cluster-announce-port', stranger.port);
  await until('the redirect', async () =>
    String(await other.call('GET', KEY).catch(String)).endsWith(`:${stranger.port}`),
  );
  const port = openRedis(targetOf(other.url), { busyLimitMs: 0, retryOnConnect: false });
  onCleanup(() => port.destroy());
  await expect(port.command('SET', KEY, 1)).rejects.toThrow('is not a node of this cluster');
  expect(await stranger.call('DBSIZE')).toBe(0);
});

test('a client skips a seed URL that points to another cluster, if a second seed points to the original one', async () => {
  const { cluster, owner, other } = await twoNodes();
  const port = open(`${owner.url};${other.url}`);
  await port.command('SET', KEY, 'before');
  await cluster.kill(owner);
  await startCluster(1, [owner.port]);
  await takeOver(other);
  await port.command('SET', KEY, 'after');
  expect(await other.call('GET', KEY)).toBe('after');
});

test('a client reconnects to a cluster that was rebuilt at the same addresses', async () => {
  const { cluster, other } = await twoNodes();
  const port = open(other.url);
  await port.command('SET', KEY, 'before');
  await Promise.all(cluster.nodes.map((node) => cluster.kill(node)));
  const rebuilt = await startCluster(
    2,
    cluster.nodes.map((node) => node.port),
  );
  await port.command('SET', KEY, 'after');
  expect(await (await rebuilt.owner(KEY)).call('GET', KEY)).toBe('after');
});

test('a client connects through a previously discovered node while the seed node is down', async () => {
  const { cluster, owner, other } = await twoNodes();
  await open(other.url).command('SET', KEY, 'before');
  await cluster.kill(other);
  expect(await open(other.url).command('SET', KEY, 'after')).toBe('OK');
  expect(await owner.call('GET', KEY)).toBe('after');
});

test("a user who may not call CLUSTER finds the hash slot's new owner through the seed node", async () => {
  const { cluster, owner, other } = await twoNodes();
  const allow = ({ port }: ClusterNode): Promise<unknown> =>
    ask(port, '127.0.0.1', [['ACL', 'SETUSER', 'narrow', 'on', '>secret', '~*', '+@all', '-cluster']]);
  await Promise.all([allow(owner), allow(other)]);
  const port = open(`redis://narrow:secret@127.0.0.1:${other.port}/0`);
  await port.command('SET', KEY, 'before');
  await cluster.kill(owner);
  await allow(await (await startCluster(1, [owner.port])).owner(KEY));
  await takeOver(other);
  await port.command('SET', KEY, 'after');
  expect(await other.call('GET', KEY)).toBe('after');
});

test("a worker follows a failover, and does not use another cluster that took the dead node's address", async () => {
  const { cluster, owner, other } = await twoNodes();
  const settings = { broker_transport_options: transportOptions, result_backend_transport_options: transportOptions };
  const module = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'production.mjs');
  const worker = await startWorker({ broker: other.url }, { app: module, settings });
  const app = autoClose(new Celeriac('production', { brokerUrl: other.url, resultBackend: other.url, ...settings }));
  const add = async (): Promise<unknown> => (await app.sendTask('tasks.add', { args: [2, 3] })).get({ timeout: 60 });
  // The first message starts the lease thread.
  expect(await add()).toBe(5);
  await cluster.kill(owner);
  const stranger = await (await startCluster(1, [owner.port])).owner(KEY);
  await takeOver(other);
  expect(await add()).toBe(5);
  await until('the subscriber', async () =>
    String(await other.call('PUBSUB', 'NUMSUB', `${PREFIX}/0.celery.pidbox`)).endsWith(',1'),
  );
  await until('a lease', async () => (await other.call('EXISTS', `${PREFIX}celeriac:members`)) === 1);
  expect(await worker.stop()).toBe(0);
  expect(await stranger.call('INFO', 'commandstats')).not.toMatch(/cmdstat_(?:eval|p?subscribe|lpush|blmove|publish)/);
});

/** A real Redis Cluster on loopback, with helpers for failovers, node crashes and hash slot migrations. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { autoClose, keepForFile } from './cleanup.ts';
import { startServer, type TestServer } from './redis.ts';
import { until } from './until.ts';

const SLOTS = 16_384;

export interface ClusterNode {
  readonly id: string;
  readonly port: number;
  /** The URL of database 0. */
  readonly url: string;
  /** Sends a command to this node only. A redirect is an error. */
  call(name: string, ...args: (string | number)[]): Promise<unknown>;
}

/** A hash slot migration in progress: the slot's keys are split between two nodes. */
export interface Migration {
  /** Moves up to `count` keys. Returns false if none were left. */
  moveKeys(count: number): Promise<boolean>;
  /** Moves the remaining keys and assigns the hash slot to its new owner. */
  finish(): Promise<void>;
}

export class TestCluster {
  readonly nodes: ClusterNode[] = [];
  readonly #directory: string;
  readonly #running = new Map<number, { readonly server: TestServer; readonly client: Redis }>();

  private constructor(directory: string) {
    this.#directory = directory;
  }

  /** Starts a cluster, and waits until all nodes are up and all replicas are in sync. The first nodes use `ports`. */
  static async start(shards: number, replicasEach: number, ports: readonly number[] = []): Promise<TestCluster> {
    const cluster = new TestCluster(await mkdtemp(join(tmpdir(), 'celeriac-cluster-')));
    autoClose(cluster);
    const { nodes } = cluster;
    for (let index = 0; index < shards * (1 + replicasEach); index += 1) {
      const port = await cluster.#startNode(index, ports[index]);
      const call: ClusterNode['call'] = async (name, ...args) => cluster.#running.get(port)?.client.call(name, ...args);
      nodes.push({ id: String(await call('CLUSTER', 'MYID')), port, url: `redis://127.0.0.1:${port}/0`, call });
    }
    for (const [shard, node] of nodes.slice(0, shards).entries()) {
      const [from, to] = [shard, shard + 1].map((edge) => Math.floor((SLOTS * edge) / shards)) as [number, number];
      await node.call('CLUSTER', 'SET-CONFIG-EPOCH', shard + 1);
      await node.call('CLUSTER', 'ADDSLOTS', ...Array.from({ length: to - from }, (_, offset) => from + offset));
    }
    for (const [index, node] of nodes.entries())
      for (const other of nodes.slice(0, index)) await node.call('CLUSTER', 'MEET', '127.0.0.1', other.port);
    for (const [index, node] of nodes.slice(shards).entries()) {
      const { id } = nodes[index % shards] as ClusterNode;
      await until('the replica to know its primary', () => node.call('CLUSTER', 'REPLICATE', id).catch(() => false));
    }
    await cluster.settled(shards * replicasEach);
    return cluster;
  }

  /** Waits until every node is healthy and knows `replicas` replicas, and all replicas are connected. */
  async settled(replicas: number): Promise<void> {
    for (const node of this.nodes) {
      await until(`node ${node.port} to be well`, async () => {
        const answers = [node.call('CLUSTER', 'INFO'), node.call('CLUSTER', 'NODES'), node.call('INFO', 'replication')];
        const [info = '', nodes = '', replication = ''] = (await Promise.all(answers)).map(String);
        const isKnown = nodes.split('slave').length - 1 === replicas && !nodes.includes('fail');
        return info.includes('cluster_state:ok') && isKnown && !replication.includes('master_link_status:down');
      });
    }
  }

  /** Returns the running primary that serves the key's hash slot. */
  async owner(key: string): Promise<ClusterNode> {
    let found: ClusterNode | undefined;
    await until(`an owner of ${key}`, async () => {
      const answers = await Promise.all(this.nodes.map((node) => node.call('EXISTS', key).catch(() => undefined)));
      found = this.nodes.find((_, index) => answers[index] !== undefined);
      return found;
    });
    return found as ClusterNode;
  }

  /** Returns a primary that does not serve the key's hash slot. */
  async otherPrimary(key: string): Promise<ClusterNode> {
    const owner = await this.owner(key);
    const roles = await Promise.all(this.nodes.map((node) => roleOf(node)));
    return this.nodes.find((node, index) => node !== owner && roles[index]?.[0] === 'master') as ClusterNode;
  }

  /** Performs a manual failover: the replica takes over once it has all writes. */
  async failOver(key: string): Promise<void> {
    const { port } = await this.owner(key);
    const roles = await Promise.all(this.nodes.map((node) => roleOf(node)));
    const replica = this.nodes.find((_, index) => roles[index]?.[2] === port) as ClusterNode;
    await replica.call('CLUSTER', 'FAILOVER');
    await until('the replica to take over', async () => (await roleOf(replica))?.[0] === 'master');
  }

  async kill({ port }: ClusterNode): Promise<void> {
    const { server, client } = this.#running.get(port) ?? {};
    this.#running.delete(port);
    client?.disconnect();
    await server?.kill();
    await server?.stop();
  }

  /** Starts a killed node again, without its data. */
  async revive(node: ClusterNode): Promise<void> {
    await this.#startNode(this.nodes.indexOf(node), node.port);
  }

  /** Starts migrating the key's hash slot to another primary. The caller moves the keys. */
  async migrate(key: string): Promise<Migration> {
    const [from, to] = [await this.owner(key), await this.otherPrimary(key)];
    const slot = Number(await from.call('CLUSTER', 'KEYSLOT', key));
    await to.call('CLUSTER', 'SETSLOT', slot, 'IMPORTING', from.id);
    await from.call('CLUSTER', 'SETSLOT', slot, 'MIGRATING', to.id);
    const moveKeys = async (count: number): Promise<boolean> => {
      const keys = (await from.call('CLUSTER', 'GETKEYSINSLOT', slot, count)) as string[];
      if (keys.length > 0) await from.call('MIGRATE', '127.0.0.1', to.port, '', 0, 60_000, 'KEYS', ...keys);
      return keys.length > 0;
    };
    const finish = async (): Promise<void> => {
      while (await moveKeys(100));
      for (const node of [to, from]) await node.call('CLUSTER', 'SETSLOT', slot, 'NODE', to.id);
    };
    return { moveKeys, finish };
  }

  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => this.kill(node)));
    await rm(this.#directory, { recursive: true, force: true });
  }

  async #startNode(index: number, port?: number): Promise<number> {
    const settings = {
      'cluster-enabled': 'yes',
      'cluster-config-file': join(this.#directory, `${index}.conf`),
      'cluster-node-timeout': '4000',
      'cluster-allow-replica-migration': 'no',
      'repl-diskless-sync-delay': '0',
      'repl-ping-replica-period': '1',
    };
    const args = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value]);
    // A node that a test revives belongs to the cluster, and must outlive that test.
    const server = await keepForFile(() => startServer(args, port === undefined ? {} : { port }));
    this.#running.set(server.port, { server, client: new Redis(server.port, '127.0.0.1', { protocol: 2 }) });
    return server.port;
  }
}

/** Returns the reply to ROLE, or undefined if the node is down. */
async function roleOf(node: ClusterNode): Promise<readonly unknown[] | undefined> {
  return (await node.call('ROLE')) as readonly unknown[] | undefined;
}

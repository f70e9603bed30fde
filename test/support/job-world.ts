/**
 * A test environment for jobs: one Redis, two workers and two managers, which a test can stop or kill and replace. Jobs
 * log each item that they process, so a test can check what ran, in which process and in which order.
 */
import { randomUUID } from 'node:crypto';
import { rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BrokerKeys } from '../../src/broker/base/keys.ts';
import { Celeriac, JobManager } from '../../src/index.ts';
import { STANDARD_KEYS } from '../../src/features/jobs/store/format/keys.ts';
import type { RedisPort } from '../../src/redis/base/port.ts';
import { testPort } from './channel.ts';
import { keepForFile, onCleanup } from './cleanup.ts';
import { startWorker, type RunningWorker } from './processes.ts';
import { Proxy } from './proxy.ts';
import { keepingLogger } from './quiet-logger.ts';
import type { Random } from './random.ts';
import { testRedis, type TestRedis } from './redis.ts';

const root = join(import.meta.dirname, '..', '..');

/** A fault that hits a job once: it fails or retries at item 3, or expires before it starts. */
export type Trouble = 'none' | 'fails' | 'retries' | 'expires';

const sourceFor = (checkout: string): string => `
import { randomUUID } from 'node:crypto';
import { Celeriac } from ${JSON.stringify(join(checkout, 'dist', 'index.js'))};
const url = process.env.INTEROP_BROKER;
export const app = new Celeriac('jobs', {
  brokerUrl: url, resultBackend: url, celeriacLeaseSeconds: 600, celeriacRecoveryInterval: 0.2, celeriacMaxCrashes: 0,
});
const redis = async (...command) => (await app.backend()).redis.command(...command);
const items = Array.from({ length: 8 }, (_, i) => i);
app.task('jobs.steps', { bind: true, job: true }, (task, name, trouble) => {
  const run = randomUUID();
  const note = (item, what) =>
    redis('RPUSH', 'did:' + name, JSON.stringify({ run, job: task.request.id, pid: process.pid, item, what }));
  return task.processWithCheckpoints(items, async (item) => {
    await note(item, 'begins');
    await new Promise((resolve) => setTimeout(resolve, 15));
    if (item === 3 && ['fails', 'retries'].includes(trouble) && (await redis('INCR', 'trouble:' + name)) === 1) {
      if (trouble === 'retries') throw task.retry({ countdown: 0.02 });
      throw new Error('as it should');
    }
    await note(item, 'ends');
  }, { every: 1 });
});
app.task('jobs.other', { acksLate: true }, () => 0);
app.task('jobs.follow', { acksLate: true }, (_result, name) => redis('RPUSH', 'followed:' + name, 'run'));
app.task('jobs.failed', { acksLate: true }, (_id, name) => redis('RPUSH', 'failed:' + name, 'run'));
`;

/** A log entry for the start or the end of an item. */
export interface Did {
  readonly run: string;
  readonly job: string;
  readonly pid: number;
  readonly item: number;
  readonly what: 'begins' | 'ends';
}

interface Office {
  readonly proxy: Proxy;
  readonly app: Celeriac;
  readonly manager: JobManager;
}

export class JobWorld {
  readonly port: RedisPort;
  /** A client for operations that do not go through a job manager. */
  readonly app: Celeriac;
  /** The pids of killed workers. */
  readonly killed = new Set<number>();
  readonly lines: string[] = [];
  readonly #redis: TestRedis;
  readonly #url: string;
  readonly #modules: readonly string[];
  readonly #workers: RunningWorker[] = [];
  readonly #outputs: (() => string)[] = [];
  readonly #offices: Office[] = [];
  /** The checkout whose build each worker runs. */
  readonly #checkouts: readonly string[];

  private constructor(redis: TestRedis, checkouts: readonly string[]) {
    this.#redis = redis;
    this.#url = redis.freshDb();
    this.port = testPort(this.#url);
    this.app = this.#newApp(this.#url);
    this.#checkouts = checkouts;
    this.#modules = checkouts.map(() => join(tmpdir(), `celeriac-world-${randomUUID()}.mjs`));
  }

  /** @param checkouts - the checkout whose build each worker runs. By default, two workers run this checkout. */
  static async start(checkouts: readonly string[] = [root, root]): Promise<JobWorld> {
    const world = new JobWorld(await testRedis(), checkouts);
    const hire = async (checkout: string, place: number): Promise<void> => {
      await writeFile(world.#modules[place] as string, sourceFor(checkout));
      await world.#hire(place);
    };
    await Promise.all(checkouts.map(hire));
    await world.#open(0);
    await world.#open(1);
    onCleanup(() => world.#end());
    return world;
  }

  manager(random: Random): JobManager {
    return random.pick(this.#offices).manager;
  }

  /** Kills a random worker, expires its lease, and starts a replacement. */
  async killWorker(random: Random): Promise<void> {
    const place = random.below(this.#workers.length);
    const worker = this.#workers[place] as RunningWorker;
    const { pid } = worker;
    this.killed.add(pid);
    await worker.kill();
    const keys = new BrokerKeys();
    for (const member of (await this.port.command('ZRANGE', keys.members, 0, -1)) as string[]) {
      if (Number(await this.port.command('HGET', keys.member(member), 'pid')) === pid)
        await this.port.command('ZADD', keys.members, 'XX', 1, member);
    }
    await this.#hire(place);
  }

  async stopWorker(random: Random): Promise<void> {
    const place = random.below(this.#workers.length);
    await this.#workers[place]?.stop();
    await this.#hire(place);
  }

  /** Disconnects a random manager from Redis, leaving its operations half done, and starts a replacement. */
  async killManager(random: Random): Promise<void> {
    const place = random.below(this.#offices.length);
    const { proxy, app, manager } = this.#offices[place] as Office;
    proxy.refuse(true);
    await this.#open(place);
    await manager.close();
    await app.close();
    await proxy.close();
  }

  async did(name: string): Promise<Did[]> {
    const lines = (await this.port.command('LRANGE', `did:${name}`, 0, -1)) as string[];
    return lines.map((line) => JSON.parse(line) as Did);
  }

  /** Returns a job's stored state and the worker log lines that mention it, for debugging a failed test. */
  async about(id: string): Promise<string> {
    const kept = await this.port.pipeline([
      ['HGETALL', STANDARD_KEYS.record(id)],
      ['GET', STANDARD_KEYS.meta(id)],
      ['GET', `celery-task-meta-${id}`],
    ]);
    const written = this.#outputs.flatMap((output) => output().split('\n')).filter((line) => line.includes(id));
    return [...kept.map((value) => JSON.stringify(value)), ...written].join('\n');
  }

  async count(key: string): Promise<number> {
    return Number(await this.port.command('LLEN', key));
  }

  async #end(): Promise<void> {
    await Promise.all(this.#workers.map((worker) => worker.stop()));
    for (const { proxy, app, manager } of this.#offices) {
      await manager.close();
      await app.close();
      await proxy.close();
    }
    await this.app.close();
    await this.port.close();
    await this.#redis.stop();
    for (const module of this.#modules) await rm(module, { force: true });
  }

  #newApp(url: string): Celeriac {
    const app = new Celeriac('client', { brokerUrl: url, resultBackend: url, celeriacLeaseSeconds: 2 });
    app.configure({ logger: keepingLogger(this.lines) });
    return app;
  }

  async #hire(place: number): Promise<void> {
    const args = ['-c', '4', '-n', `${randomUUID()}@%h`];
    const options = { app: this.#modules[place] as string, checkout: this.#checkouts[place] as string, args };
    const worker = await keepForFile(() => startWorker({ broker: this.#url }, options));
    this.#workers[place] = worker;
    this.#outputs.push(() => worker.output());
  }

  async #open(place: number): Promise<void> {
    const proxy = await keepForFile(() => Proxy.start(this.#url));
    const app = this.#newApp(proxy.url);
    const manager = new JobManager(app);
    await manager.start();
    this.#offices[place] = { proxy, app, manager };
  }
}

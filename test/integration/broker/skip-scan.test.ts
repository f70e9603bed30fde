/** The scan past skipped messages, call by call, while other clients change the list. No worker runs. */
import { beforeEach, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { Sources } from '../../../src/broker/base/sources.ts';
import { TAKE } from '../../../src/broker/fetching/scripts.ts';
import { SkippedTasks } from '../../../src/broker/fetching/skipped-tasks.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { useRedis } from '../../support/fixture.ts';
import { seededRandom } from '../../support/random.ts';

const keys = new BrokerKeys();
const server = useRedis();
let redis: RedisPort;
let skipped: SkippedTasks;
/** The scan's clock. No audit runs while it stands at 0. */
let now: number;
/** How many skipped messages the calls have read on their way, and how many their removals have passed. */
let cost: { read: number; passed: number };
let sent = 0;

beforeEach(async () => {
  redis = testPort(server.freshDb());
  await redis.command('HSET', keys.member('w'), 'node', 'w');
  skipped = new SkippedTasks();
  skipped.throttle('py');
  now = 0;
  cost = { read: 0, passed: 0 };
});

const message = (task: string, bytes = 0): string =>
  JSON.stringify({ body: 'x'.repeat(bytes), headers: { task }, properties: { delivery_tag: String((sent += 1)) } });
const theirs = (count: number, bytes = 0): string[] => Array.from({ length: count }, () => message('py', bytes));

async function takeOnce(free: number, queues = ['celery']): Promise<string[]> {
  const lists = new Sources(keys, [0], 'priority', queues).withInboxes([]);
  const request = { free, room: 0, ahead: 0, maxBytes: 1e8, maxMessageBytes: 1e8, served: 1 };
  const anchors = skipped.anchors.request(queues, now > 0, now);
  const filters = { skipped: skipped.text, anchors, limited: '', numbering: '' };
  const { taken, scans, removalDepth } = await TAKE.run(redis, keys, 'w', lists, request, filters);
  for (const [i, queue] of queues.entries())
    skipped.anchors.record(queue, queue, scans.find(({ list }) => list === i)?.report, now);
  cost.read += scans.flatMap(({ report }) => report.trail ?? []).filter((step) => typeof step === 'string').length;
  cost.passed += removalDepth;
  return taken.map((row) => String(row.message));
}

async function takeAll(queues?: string[]): Promise<string[]> {
  const taken: string[] = [];
  for (let call = 0; call < 300; call += 1) {
    taken.push(...(await takeOnce(100, queues)));
    if (!skipped.anchors.isUnfinished) return taken;
  }
  throw new Error('the scan does not end');
}

/** Changes the list at random, and keeps a copy of it in the order of consumption. */
class Scenario {
  list: string[] = [];
  readonly below: (limit: number) => number;
  readonly #repeats: string[] | undefined;

  /** @param hasRepeats - send identical messages, and requeue popped ones unchanged */
  constructor(seed: number, hasRepeats: boolean) {
    const random = seededRandom(seed);
    this.below = (limit) => random.below(limit);
    this.#repeats = hasRepeats ? theirs(2) : undefined;
  }

  get runnable(): string[] {
    return this.list.filter((raw) => !skipped.has('celery', /"task":"(\w+)"/u.exec(raw)?.[1] ?? ''));
  }

  remove(messages: readonly string[]): void {
    for (const raw of messages) this.list.splice(this.list.indexOf(raw), 1);
  }

  async change(): Promise<void> {
    const [kind, count] = [this.below(44), 1 + this.below(this.below(3) === 0 ? 1200 : 4)];
    if (kind < 14) {
      const batch = this.#batch(count);
      this.list.push(...batch);
      await redis.command('LPUSH', 'celery', ...batch);
    } else if (kind < 21) {
      await this.#requeue(this.#batch(count));
    } else if (kind < 30) {
      const popped = this.list.splice(0, count);
      await redis.command('RPOP', 'celery', count);
      if (this.#repeats !== undefined && kind < 25) await this.#requeue([...popped.slice(0, -1), message('ours')]);
    } else if (kind < 37) {
      const start = kind < 33 ? Math.max(this.list.length - count, 0) : this.below(this.list.length + 1);
      const rest = this.list.toSpliced(start, count);
      await this.#purge();
      if (rest.length > 0) await this.#requeue(rest);
    } else if (kind === 37) await this.#purge();
    else this.#toggle(kind % 2 === 0 ? 'first' : 'second');
  }

  #toggle(task: string): void {
    if (skipped.has('celery', task)) skipped.remove('celery', [task]);
    else skipped.add('celery', task);
  }

  #batch(count: number): string[] {
    return Array.from({ length: count }, () => {
      const task = ['ours', 'first', 'second'][this.below(count + 3)];
      return task === undefined ? (this.#repeats?.[this.below(2)] ?? message('py')) : message(task);
    });
  }

  async #requeue(batch: readonly string[]): Promise<void> {
    this.list.unshift(...batch);
    await redis.command('RPUSH', 'celery', ...batch.toReversed());
  }

  async #purge(): Promise<void> {
    this.list = [];
    await redis.command('DEL', 'celery');
  }
}

test.each([1, 2, 3, 4, 5, 6])(
  'a scan takes all messages that this worker can run, oldest first, and leaves the rest in order: seed %i',
  async (seed) => {
    const scenario = new Scenario(seed, false);
    for (let round = 1; round <= 80; round += 1) {
      for (let changes = scenario.below(4); changes > 0; changes -= 1) await scenario.change();
      const taken = await (round % 10 === 0 ? takeAll() : takeOnce(1 + scenario.below(8)));
      expect(taken).toEqual(scenario.runnable.slice(0, round % 10 === 0 ? Infinity : taken.length));
      scenario.remove(taken);
    }
    expect(await redis.command('LRANGE', 'celery', 0, -1)).toEqual(scenario.list.toReversed());
  },
);

test.each([1, 2, 3])(
  'a scan finds all messages that this worker can run, even among identical and requeued ones: seed %i',
  async (seed) => {
    const scenario = new Scenario(seed, true);
    for (let round = 0; round < 40; round += 1) {
      for (let changes = scenario.below(4); changes > 0; changes -= 1) await scenario.change();
      for (let call = 0; call < 200 && scenario.runnable.length > 0; call += 1) {
        now += 250;
        const taken = await takeOnce(8);
        expect(scenario.runnable).toEqual(expect.arrayContaining(taken));
        scenario.remove(taken);
      }
      expect(scenario.runnable).toEqual([]);
    }
    expect(await redis.command('LRANGE', 'celery', 0, -1)).toEqual(scenario.list.toReversed());
  },
);

test('after one full scan of a queue, one cheap call finds a new task, even while messages are pushed and popped', async () => {
  await redis.command('LPUSH', 'celery', ...theirs(10_000));
  await takeAll();
  expect(cost.read).toBe(10_000);
  for (let round = 0; round < 20; round += 1) {
    cost = { read: 0, passed: 0 };
    const ours = message('ours');
    await redis.command('RPOP', 'celery', 30);
    await redis.command('LPUSH', 'celery', ours, ...theirs(5));
    expect(await takeOnce(2)).toEqual([ours]);
    expect(cost.read).toBeLessThan(60);
    expect(cost.passed).toBe(5);
  }
});

test("a worker finds its task at once behind other workers' messages that were popped and requeued unchanged", async () => {
  const ours = message('ours');
  await redis.command('LPUSH', 'celery', ...theirs(2000));
  await takeAll();
  const popped = (await redis.command('RPOP', 'celery', 50)) as string[];
  await redis.command('RPUSH', 'celery', ours, ...popped.toReversed());
  expect(await takeOnce(1)).toEqual([ours]);
});

test.each([
  [1, 100, 50_000],
  [3, 3, 1_200_000],
  [12, 300, 0],
])('a worker finds its own tasks in %i list(s) behind %i skipped messages of %i bytes', async (lists, count, bytes) => {
  const queues = Array.from({ length: lists }, (_, i) => `queue ${i}`);
  for (const queue of queues) await redis.command('LPUSH', queue, ...theirs(count, bytes), message('ours'));
  const first = await takeOnce(100, queues);
  expect(cost.read).toBeLessThanOrEqual(Math.min(500, Math.ceil(2 ** 20 / bytes)));
  expect([...first, ...(await takeAll(queues))]).toHaveLength(lists);
  expect(cost.read).toBe(lists * count);
});

test('scanning a long queue list does not keep the worker from scanning the next list', async () => {
  const ours = message('ours');
  await redis.command('LPUSH', 'long', ...theirs(5000));
  await redis.command('LPUSH', 'short', ...theirs(30), ours);
  await takeOnce(1, ['long', 'short']);
  expect(await takeOnce(1, ['long', 'short'])).toEqual([ours]);
});

test('a task that is skipped for a while does not cause another pass over the backlog', async () => {
  const unknown = [message('unknown'), message('unknown')] as const;
  await redis.command('LPUSH', 'celery', ...theirs(3000));
  await takeAll();
  skipped.add('celery', 'unknown');
  await redis.command('RPUSH', 'celery', unknown[0]);
  await redis.command('LPUSH', 'celery', unknown[1], ...theirs(9));
  expect(await takeAll()).toEqual([]);
  skipped.remove('celery', ['unknown']);
  expect(await takeOnce(9)).toEqual(unknown);
});

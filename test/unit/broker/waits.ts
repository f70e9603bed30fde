/** A fetcher for tests that control each Redis reply. The clock never advances, so a mistaken wait never ends. */
import { jest } from '@jest/globals';
import type { Delivery } from '../../../src/broker/holding/delivery.ts';
import type { Demand } from '../../../src/broker/fetching/demand.ts';
import { Fetcher } from '../../../src/broker/fetching/fetcher.ts';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { SkippedTasks } from '../../../src/broker/fetching/skipped-tasks.ts';
import { ThrottledTasks } from '../../../src/broker/fetching/throttled-tasks.ts';
import { Sources } from '../../../src/broker/base/sources.ts';
import { ParkedBodies } from '../../../src/broker/holding/parked-bodies.ts';
import type { Unacked } from '../../../src/broker/holding/unacked.ts';
import type { WaitListSource } from '../../../src/broker/base/waiting.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope } from '../../support/channel.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

export interface Call {
  /** A script's name, or a command's. */
  readonly name: string;
  readonly args: readonly unknown[];
  readonly answer: (reply: unknown) => void;
  readonly refuse: (error: Error) => void;
}

/** Returns the demand that a `take` call sent. */
export function requestOf({ args }: Call): Demand {
  return JSON.parse(args[0] as string) as Demand;
}

export const NOTHING_TAKEN = [1, [], [], [], 0, []];
export const NOTHING_DUE = [[], null];

function limits(limited: string, dueAt: number, take: WaitListSource['take']): WaitListSource {
  const mayDelay = (task: string): boolean => task === limited;
  const maintain = (): Promise<void> => Promise.resolve();
  return {
    dueAt,
    capacity: 1,
    fairQueues: new Set(),
    fairPending: 0,
    limited: '',
    mayDelay,
    take,
    maintain,
  } as Partial<WaitListSource> as WaitListSource;
}

export class FetcherRig {
  demand: Demand = { free: 1, room: 0, ahead: 0 };
  /** The name of a task that has a limit. */
  limited: string | undefined;
  /** The time at which the next task in a limit's wait list may start. */
  startsAt = Infinity;
  readonly skippedTasks = new SkippedTasks();
  readonly deliveries: Delivery[] = [];
  /** The ids that the fetcher has reported as no longer registered. */
  readonly lostInstances: string[] = [];
  readonly fetcher: Fetcher;
  #calls: Call[] = [];

  constructor() {
    jest.useFakeTimers({ doNotFake: ['setImmediate', 'nextTick', 'queueMicrotask', 'performance'] });
    const keys = new BrokerKeys();
    const port = this.#port();
    const claim: Unacked['claim'] = async (messages) => ({
      fields: messages.map(({ tag }) => tag),
      hasMore: (await port.run({ name: 'claim', lua: '' }, [], [])) as boolean,
    });
    const start: WaitListSource['take'] = async () => {
      this.startsAt = Infinity;
      return (await port.run({ name: 'start', lua: '' }, [], [])) as [];
    };
    this.fetcher = new Fetcher(
      {
        redis: this.#port(),
        openBlocking: () => this.#port(),
        keys,
        logger: keepingLogger(),
        sources: new Sources(keys, [0], 'round_robin', ['celery']),
        skippedTasks: this.skippedTasks,
        throttled: new ThrottledTasks({
          whenDelivered: () => Promise.resolve(),
          skippedTasks: this.skippedTasks,
          isBroadcast: () => false,
          requeue: () => Promise.resolve(),
          wake: () => undefined,
        }),
        waiting: () => (this.limited === undefined ? undefined : limits(this.limited, this.startsAt, start)),
        demand: () => this.demand,
        deliver: (deliveries) => this.deliveries.push(...deliveries),
        onMembershipLost: (instance) => void this.lostInstances.push(instance),
        onLost: () => undefined,
        leaseSeconds: 20,
        maxMessageBytes: 1000,
      },
      { instance: 'i', bodies: new ParkedBodies(), claim, reveal: () => Promise.resolve() } as unknown as Unacked,
    );
    this.fetcher.start();
  }

  /** Waits some event loop turns for the next call with this name. Replies to irrelevant calls automatically. */
  async next(name: string): Promise<Call> {
    for (let turn = 0; turn < 50; turn += 1) {
      const at = this.#calls.findIndex((call) => call.name === name);
      if (at !== -1) return this.#calls.splice(at, 1)[0] as Call;
      await new Promise((resolve) => setImmediate(resolve));
    }
    throw new Error(`no call of ${name}: the fetcher waits (calls open: ${this.#calls.map((c) => c.name).join(', ')})`);
  }

  /** Returns a `take` reply with one message. */
  static taken(): unknown[] {
    return [1, [], [1, 'tag', Buffer.from(envelope())], [], 0, []];
  }

  destroy(): void {
    this.fetcher.destroy();
    jest.useRealTimers();
  }

  #port(): RedisPort {
    const call = (name: string, args: readonly unknown[]): Promise<unknown> => {
      if (name === 'CLIENT') return Promise.resolve(7);
      if (['ZRANGE', 'LRANGE'].includes(name)) return Promise.resolve([]);
      if (['requeue-inboxes', 'reveal'].includes(name)) return Promise.resolve(0);
      return new Promise((answer, refuse) => this.#calls.push({ name, args, answer, refuse }));
    };
    return {
      on: () => undefined,
      destroy: () => undefined,
      connect: () => Promise.resolve(),
      command: (name: string, ...args: unknown[]) => call(name, args),
      commandBuffers: async (name: string, ...args: unknown[]) => {
        const reply = await call(name, args);
        return typeof reply === 'string' ? Buffer.from(reply) : reply;
      },
      runBuffers: ({ name }: { name: string }, _keys: unknown, args: readonly unknown[]) => call(name, args),
      run: ({ name }: { name: string }, _keys: unknown, args: readonly unknown[]) => call(name, args),
    } as unknown as RedisPort;
  }
}

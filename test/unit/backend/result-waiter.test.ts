import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { ResultKeys } from '../../../src/backend/redis/keys.ts';
import { ResultWaiter } from '../../../src/backend/redis/result-waiter.ts';
import { BackendError, BrokerConnectionError, DecodeError, TimeoutError } from '../../../src/errors.ts';
import type { MessageListener, RedisEvents, SubscriberPort } from '../../../src/redis/base/port.ts';
import { recordingLogger, type LogLine } from './recording-logger.ts';

interface Meta {
  status: string;
  result?: unknown;
}

/**
 * A fake subscriber that records its calls in a shared list. The waiter's correctness depends on the order of calls
 * across both connections.
 */
class FakeSubscriber implements SubscriberPort {
  isReady = true;
  refusal: Error | null = null;
  closed = 0;
  destroyed = 0;
  readonly channels = new Set<string>();
  readonly #steps: string[];
  #listener: MessageListener = () => {};
  #ready: () => void = () => {};

  constructor(steps: string[]) {
    this.#steps = steps;
  }
  async connect(): Promise<void> {
    if (this.refusal !== null) throw this.refusal;
  }
  async subscribe(...channels: string[]): Promise<void> {
    await Promise.resolve();
    for (const channel of channels) this.channels.add(channel);
    this.#steps.push(`subscribe ${channels.length}`);
  }
  async unsubscribe(...channels: string[]): Promise<void> {
    for (const channel of channels) this.channels.delete(channel);
    this.#steps.push(`unsubscribe ${channels.length}`);
  }
  async psubscribe(): Promise<void> {}
  async punsubscribe(): Promise<void> {}
  onMessage(listener: MessageListener): void {
    this.#listener = listener;
  }
  on<E extends keyof RedisEvents>(event: E, listener: RedisEvents[E]): void {
    if (event === 'ready') this.#ready = listener as () => void;
  }
  async close(): Promise<void> {
    this.closed += 1;
  }
  destroy(): void {
    this.destroyed += 1;
  }
  reconnect(): void {
    this.#ready();
  }
  publish(id: string, payload: string): void {
    const channel = `celery-task-meta-${id}`;
    if (this.channels.has(channel)) this.#listener(channel, Buffer.from(payload), null);
  }
}

let steps: string[];
let stored: Map<string, Meta | Error>;
let subscriber: FakeSubscriber;
let lines: LogLine[];
let opened: number;
let onFetch: () => void;
let waiter: ResultWaiter<Meta>;

beforeEach(() => {
  steps = [];
  stored = new Map();
  lines = [];
  opened = 0;
  onFetch = () => {};
  subscriber = new FakeSubscriber(steps);
  waiter = new ResultWaiter<Meta>({
    keys: new ResultKeys(),
    logger: recordingLogger(lines),
    openSubscriber: () => {
      opened += 1;
      return subscriber;
    },
    fetchMany: async (ids) => {
      steps.push(`fetch ${ids.length}`);
      const metas = ids.map((id) => stored.get(id) ?? { status: 'PENDING' });
      await Promise.resolve();
      onFetch();
      return metas;
    },
    decode: async (payload) => {
      try {
        return JSON.parse(payload.toString()) as Meta;
      } catch (error) {
        throw new DecodeError('no JSON', { cause: error });
      }
    },
  });
});

afterEach(() => void jest.useRealTimers());

const idle = async (): Promise<void> => {
  for (let i = 0; i < 4; i += 1) await new Promise((resolve) => setImmediate(resolve));
};
const done = (result: unknown): string => JSON.stringify({ status: 'SUCCESS', result });

describe('waiting for one result', () => {
  test('subscribes, reads once, and resolves with an already stored result', async () => {
    stored.set('a', { status: 'SUCCESS', result: 1 });
    await expect(waiter.wait('a')).resolves.toEqual({ status: 'SUCCESS', result: 1 });
    await idle();
    expect(steps).toEqual(['subscribe 1', 'fetch 1', 'unsubscribe 1']);
    expect(waiter.size).toBe(0);
  });

  test('resolves with a SUCCESS, FAILURE or REVOKED that is published later', async () => {
    for (const status of ['SUCCESS', 'FAILURE', 'REVOKED']) {
      const result = waiter.wait('a');
      await idle();
      subscriber.publish('a', JSON.stringify({ status }));
      await expect(result).resolves.toEqual({ status });
      await idle();
    }
    expect(opened).toBe(1);
    expect(subscriber.channels.size).toBe(0);
  });

  test('receives a result that is published during the initial read', async () => {
    onFetch = () => subscriber.publish('a', done('in time'));
    await expect(waiter.wait('a')).resolves.toMatchObject({ result: 'in time' });
  });

  test('passes intermediate states to onUpdate, and logs an error that it throws', async () => {
    stored.set('a', { status: 'STARTED' });
    const seen: string[] = [];
    const result = waiter.wait('a', {
      onUpdate: ({ status }) => {
        seen.push(status);
        if (status === 'PROGRESS') throw new Error('listener');
      },
    });
    await idle();
    subscriber.publish('a', '{"status": "PROGRESS"}');
    subscriber.publish('a', '{"status": "RETRY"}');
    subscriber.publish('a', done(1));
    await result;
    expect(seen).toEqual(['STARTED', 'PROGRESS', 'RETRY']);
    expect(lines).toMatchObject([{ level: 'error' }]);
  });

  test('rejects with TimeoutError after the timeout, and unsubscribes', async () => {
    const result = waiter.wait('a', { timeoutMs: 20 });
    await expect(result).rejects.toBeInstanceOf(TimeoutError);
    await expect(result).rejects.toThrow('task a was not ready after 0.02 s');
    await idle();
    expect(subscriber.channels.size).toBe(0);
    expect(waiter.size).toBe(0);
  });

  test('does not time out immediately if the timeout exceeds the range of setTimeout', async () => {
    const result = waiter.wait('a', { timeoutMs: 1e12 });
    await idle();
    subscriber.publish('a', done(1));
    await expect(result).resolves.toBeDefined();
  });

  test('rejects with the abort reason if the signal aborts before or during the wait', async () => {
    const abort = new AbortController();
    const result = waiter.wait('a', { signal: abort.signal });
    await idle();
    const reason = new Error('enough');
    abort.abort(reason);
    await expect(result).rejects.toBe(reason);
    await expect(waiter.wait('b', { signal: abort.signal })).rejects.toBe(reason);
    await idle();
    expect(steps).toEqual(['subscribe 1', 'fetch 1', 'unsubscribe 1']);
  });

  test('rejects with the decode error if the stored value is corrupt', async () => {
    stored.set('a', new DecodeError('stored rubbish'));
    await expect(waiter.wait('a')).rejects.toThrow('stored rubbish');
  });

  test('rejects an empty task id', async () => {
    await expect(waiter.wait('')).rejects.toBeInstanceOf(BackendError);
  });
});

describe('concurrent waits for results', () => {
  test('share batched commands and one subscriber if they start in the same tick', async () => {
    const ids = Array.from({ length: 1200 }, (_, i) => `id${i}`);
    const all = Promise.all(ids.map((id) => waiter.wait(id)));
    await idle();
    await idle();
    expect(steps).toEqual(['subscribe 500', 'fetch 500', 'subscribe 500', 'fetch 500', 'subscribe 200', 'fetch 200']);
    for (const id of ids) subscriber.publish(id, done(id));
    expect(await all).toHaveLength(1200);
    await idle();
    expect(steps.slice(6)).toEqual(['unsubscribe 500', 'unsubscribe 500', 'unsubscribe 200']);
    expect(opened).toBe(1);
  });

  test('share one subscription per id until the last wait ends', async () => {
    const first = waiter.wait('a', { timeoutMs: 5 });
    const second = waiter.wait('a');
    await expect(first).rejects.toBeInstanceOf(TimeoutError);
    await idle();
    expect(subscriber.channels.size).toBe(1);
    subscriber.publish('a', done(2));
    await expect(second).resolves.toMatchObject({ result: 2 });
    expect(steps.filter((step) => step.startsWith('fetch'))).toEqual(['fetch 1']);
  });

  test('re-read an id and stay subscribed if it is cancelled and awaited again in the same tick', async () => {
    const abort = new AbortController();
    const first = waiter.wait('a', { signal: abort.signal });
    await idle();
    abort.abort();
    await expect(first).rejects.toThrow();
    const second = waiter.wait('a');
    await idle();
    subscriber.publish('a', done(2));
    await expect(second).resolves.toMatchObject({ result: 2 });
    expect(steps.slice(0, 4)).toEqual(['subscribe 1', 'fetch 1', 'subscribe 1', 'fetch 1']);
  });
});

describe('result waiter errors', () => {
  test('undecodable messages are logged once and ignored', async () => {
    const result = waiter.wait('a');
    await idle();
    for (let i = 0; i < 5; i += 1) subscriber.publish('a', 'rubbish');
    await idle();
    subscriber.publish('a', done(1));
    await result;
    expect(lines).toMatchObject([{ level: 'warn', message: expect.stringContaining('celery-task-meta-a') as unknown }]);
  });

  test('an undecodable message rejects the wait if the stored value is also corrupt', async () => {
    const result = waiter.wait('a');
    await idle();
    stored.set('a', new DecodeError('stored rubbish'));
    subscriber.publish('a', 'rubbish');
    await expect(result).rejects.toThrow('stored rubbish');
    expect(lines).toEqual([]);
  });

  test('after a reconnect everything awaited is read again, since messages were missed', async () => {
    const all = [waiter.wait('a'), waiter.wait('b')];
    await idle();
    stored.set('a', { status: 'SUCCESS', result: 'while away' });
    subscriber.reconnect();
    await expect(all[0]).resolves.toMatchObject({ result: 'while away' });
    expect(steps).toEqual(['subscribe 2', 'fetch 2', 'fetch 2']);
    subscriber.publish('b', done('later'));
    await expect(all[1]).resolves.toMatchObject({ result: 'later' });
  });

  test('waits reject if the subscriber cannot connect, and the next wait tries again', async () => {
    subscriber.refusal = new BrokerConnectionError('no');
    await expect(waiter.wait('a')).rejects.toBeInstanceOf(BackendError);
    expect(subscriber.destroyed).toBe(1);
    subscriber.refusal = null;
    stored.set('a', { status: 'SUCCESS' });
    await expect(waiter.wait('a')).resolves.toBeDefined();
    expect(opened).toBe(2);
  });

  test('close() rejects pending waits, closes the subscriber and clears its timers', async () => {
    // The process's real timers include those of Jest and of earlier test files.
    jest.useFakeTimers({ doNotFake: ['setImmediate', 'nextTick', 'queueMicrotask'] });
    const result = waiter.wait('a', { timeoutMs: 60_000 });
    const settled = expect(result).rejects.toThrow(/closed while/);
    await idle();
    expect(jest.getTimerCount()).toBe(1);
    await waiter.close();
    await settled;
    expect(jest.getTimerCount()).toBe(0);
    expect(subscriber.closed).toBe(1);
    await expect(waiter.wait('b')).rejects.toThrow(/closed/);
    await waiter.close();
    expect(subscriber.closed).toBe(1);
  });
});

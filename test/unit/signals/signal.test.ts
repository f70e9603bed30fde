import { beforeEach, describe, expect, test } from '@jest/globals';
import { Signal, type SignalPayload } from '../../../src/signals/signal.ts';
import { signals } from '../../../src/signals/signals.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

interface Payload extends SignalPayload {
  readonly value: number;
}

let count = 0;
let signal: Signal<Payload>;
let log: string[];

beforeEach(() => {
  // Use a unique name, because signals with the same name share their receivers.
  signal = new Signal(`test-${count++}`);
  log = [];
});

function send(value = 1, sender: string | null = 'tasks.add'): Promise<readonly unknown[]> {
  return signal.send({ sender, value }, keepingLogger(log));
}

describe('connecting to a signal', () => {
  test('a signal starts without receivers, and calls them in connection order', async () => {
    const calls: string[] = [];
    expect(signal.isListened).toBe(false);
    signal.connect(({ value }) => calls.push(`first ${value}`));
    signal.connect(({ value }) => calls.push(`second ${value}`));
    expect(signal.isListened).toBe(true);
    await send(5);
    expect(calls).toEqual(['first 5', 'second 5']);
  });

  test('a function connected twice is called once, unless the senders differ', async () => {
    const calls: unknown[] = [];
    const receiver = ({ sender }: Payload): unknown => calls.push(sender);
    signal.connect(receiver);
    signal.connect(receiver);
    await send();
    expect(calls).toEqual(['tasks.add']);
    signal.connect(receiver, { sender: 'tasks.add' });
    await send();
    expect(calls).toHaveLength(3);
  });

  test('receivers with the same dispatchUid are connected only once', async () => {
    const calls: number[] = [];
    for (const version of [1, 2]) signal.connect(() => calls.push(version), { dispatchUid: 'tracer' });
    await send();
    expect(calls).toEqual([1]);
    expect(signal.disconnect(() => undefined, { dispatchUid: 'tracer' })).toBe(true);
    expect(signal.isListened).toBe(false);
  });

  test.each([['a name', 'tasks.add'] as const, ['a task', { name: 'tasks.add' }] as const])(
    "a receiver with a sender filter (%s) gets only that sender's signals",
    async (_, sender) => {
      const calls: unknown[] = [];
      signal.connect(({ sender: from }) => calls.push(from), { sender });
      await send(1, 'tasks.add');
      await send(1, 'tasks.other');
      await send(1, null);
      expect(calls).toEqual(['tasks.add']);
      expect(signal.hasListeners('tasks.add')).toBe(true);
      expect(signal.hasListeners('tasks.other')).toBe(false);
      expect(signal.hasListeners()).toBe(true);
    },
  );

  test('disconnect() needs the original sender, but the function returned by connect() does not', async () => {
    const receiver = (): undefined => undefined;
    const off = signal.connect(receiver, { sender: 'tasks.add' });
    expect(signal.disconnect(receiver)).toBe(false);
    expect(signal.disconnect(receiver, { sender: 'tasks.add' })).toBe(true);
    expect(signal.disconnect(receiver, { sender: 'tasks.add' })).toBe(false);
    expect(off()).toBe(false);
    const again = signal.connect(receiver);
    expect(again()).toBe(true);
    expect(signal.isListened).toBe(false);
    await send();
  });

  test('once() calls its receiver only once, even if the receiver sends the signal again', async () => {
    let calls = 0;
    signal.once(async () => {
      calls += 1;
      await send();
    });
    await send();
    await send();
    expect(calls).toBe(1);
    expect(signal.isListened).toBe(false);
  });

  test('a non-function receiver is rejected with an error that names the signal and the value', () => {
    expect(() => signal.connect(undefined as never)).toThrow(
      /^signals\.test-\d+ needs a function to call, not undefined$/,
    );
  });
});

describe('sending a signal', () => {
  test('synchronous receivers are done before send returns', () => {
    const calls: number[] = [];
    signal.connect(() => calls.push(1));
    signal.connect(() => calls.push(2));
    void send();
    expect(calls).toEqual([1, 2]);
  });

  test('an asynchronous receiver is awaited before the next is called', async () => {
    const calls: string[] = [];
    signal.connect(async () => {
      await new Promise((resolve) => setImmediate(resolve));
      calls.push('slow');
    });
    signal.connect(() => calls.push('fast'));
    await send();
    expect(calls).toEqual(['slow', 'fast']);
  });

  test("send() returns the receivers' return values", async () => {
    signal.connect(() => 1);
    signal.connect(() => Promise.resolve(2));
    expect(await send()).toEqual([1, 2]);
  });

  const proxy = new Proxy(
    {},
    {
      get: () => {
        throw new Error('no');
      },
      getPrototypeOf: () => {
        throw new Error('no');
      },
    },
  );
  test.each<[string, () => unknown]>([
    ['throws', () => fail(new RangeError('broken'))],
    ['rejects', () => Promise.reject(new RangeError('broken'))],
    ['throws a string', () => fail('broken')],
    ['throws undefined', () => fail(undefined)],
    ['throws an uninspectable proxy', () => fail(proxy)],
  ])('a receiver that %s is logged by its name, and the others are called', async (_, broken) => {
    let calls = 0;
    signal.connect(function tracer() {
      return broken();
    });
    signal.connect(() => (calls += 1));
    await send();
    expect(calls).toBe(1);
    expect(log).toHaveLength(1);
    expect(log[0]).toMatch(/^ERROR The receiver tracer of the signal test-\d+ failed: ./);
  });

  test('a receiver can disconnect itself while the signal is being sent', async () => {
    const calls: number[] = [];
    const off = signal.connect(() => {
      calls.push(1);
      off();
    });
    signal.connect(() => calls.push(2));
    await send();
    await send();
    expect(calls).toEqual([1, 2, 2]);
  });
});

test('signal receivers are shared between two loaded copies of celeriac', async () => {
  const calls: number[] = [];
  signal.connect(({ value }) => calls.push(value));
  const copy = new Signal<Payload>(signal.name);
  expect(copy.isListened).toBe(true);
  await copy.send({ sender: null, value: 7 }, keepingLogger(log));
  expect(calls).toEqual([7]);
});

test('every built-in signal is named after its key and starts without receivers', () => {
  for (const [key, each] of Object.entries(signals)) {
    expect(each.name).toBe(key);
    expect(each.isListened).toBe(false);
  }
});

function fail(thrown: unknown): never {
  throw thrown;
}

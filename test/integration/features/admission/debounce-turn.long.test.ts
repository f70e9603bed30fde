/** After `maxWait`, a debounced call takes over the turn of the call that it replaces. Records do not pile up. */
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { CLOSE_DEBOUNCED } from '../../../../src/features/admission/debounce/debounced.ts';
import { Celeriac, type AsyncResult, type SendOptions } from '../../../../src/index.ts';
import { ADMIT } from '../../../../src/features/admission/limits/scripts.ts';
import { ENTER_UNIQUE } from '../../../../src/features/admission/unique/scripts.ts';
import type { Worker } from '../../../../src/app/worker.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { calls, Proxy } from '../../../support/proxy.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

type Settings = ConstructorParameters<typeof Celeriac>[1];

const OVERDUE = { key: 'k', wait: 0.001, maxWait: 0.001 };
const FOR_AN_HOUR = { debounce: { key: 'k', wait: 3600 } };
const server = useRedis();
let url: string;
let proxy: Proxy;
let client: Celeriac;
let worker: Worker | undefined;
let ran: string[];
let gates: Map<string, PromiseWithResolvers<undefined>>;

beforeEach(async () => {
  url = server.freshDb();
  proxy = await Proxy.start(url);
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  [ran, gates, worker] = [[], new Map<string, PromiseWithResolvers<undefined>>(), undefined];
});
afterEach(() => {
  for (const gate of gates.values()) gate.resolve(undefined);
});

async function start(concurrency: number, settings: Settings = {}): Promise<void> {
  const app = new Celeriac('test', {
    brokerUrl: proxy.url,
    resultBackend: url,
    celeriacRecoveryInterval: 0.2,
    ...settings,
  });
  app.configure({ logger: keepingLogger() });
  const run = async (name: string, _key: string): Promise<string> => {
    ran.push(name);
    await gates.get(name)?.promise;
    return name;
  };
  const params = ['name', 'key'];
  const ordered = { concurrency: 1, by: 'key', keepOrder: true };
  app.task('plain', run);
  app.task('late', { acksLate: true }, run);
  app.task('limited', { params, limits: { concurrency: 1, by: 'key' } }, run);
  app.task('ordered', { params, limits: { ...ordered, name: 'docs' } }, run);
  app.task('rated', { params, limits: { ...ordered, name: 'docs' }, rateLimit: '1/h' }, run);
  app.task('unique', { params, unique: { by: 'key' } }, run);
  app.task('after', { params, unique: { by: 'key', onDuplicate: 'after' } }, run);
  app.task('skip', { params, limits: { concurrency: 1 }, unique: { by: 'key' } }, run);
  app.task('both', { params, limits: { concurrency: 1 }, unique: { by: 'key', onDuplicate: 'after' } }, run);
  worker = testWorker(app, { nodename: 'w@h', concurrency, prefetchMultiplier: 8 });
  await worker.start();
}

const redis = (name: string, ...args: (string | number)[]): Promise<unknown> => client.broker.command(name, ...args);
const send = (task: string, name: string, key = 'a'): Promise<AsyncResult> =>
  client.sendTask(task, { args: [name, key] });
const call = (task: string, name: string, key = 'a', more: SendOptions = {}): Promise<AsyncResult> =>
  client.sendTask(task, { args: [name, key], debounce: OVERDUE, ...more });
const outcomes = (...results: AsyncResult[]): Promise<unknown[]> =>
  Promise.all(results.map((each) => each.get({ timeout: 60 })));

async function block(task: string, name = 'blocks', key = 'a'): Promise<() => void> {
  gates.set(name, Promise.withResolvers());
  await send(task, name, key);
  await until(`${name} to run`, () => ran.includes(name));
  return () => gates.get(name)?.resolve(undefined);
}

/** Waits until the call is in a wait list, or waits for a slot in the worker. */
async function waiting(sending: Promise<AsyncResult>): Promise<AsyncResult> {
  const result = await sending;
  await until('it to wait', async () => {
    const fields = (await redis('ZRANGE', 'celeriac:waiting:celery', 0, -1)) as string[];
    const limited = fields.length === 0 ? [] : await redis('HMGET', 'unacked', ...fields);
    const reserved = await client.control.inspect({ limit: 1, timeout: 60 }).reserved();
    return JSON.stringify([limited, reserved]).includes(result.id);
  });
  return result;
}

describe("after maxWait, the newest debounced call takes the first call's position in the queue", () => {
  test.each([
    ['a limit', 'limited', 'limited', 2],
    ['a keepOrder limit', 'ordered', 'ordered', 2],
    ['a slot', 'plain', 'plain', 1],
    ['a slot, with a late ack', 'late', 'plain', 1],
  ])('if the first call waits for %s', async (_, task, blocker, concurrency) => {
    await start(concurrency);
    const release = await block(blocker);
    const first = await waiting(call(task, 'first'));
    const behind = await waiting(send(task, 'behind'));
    const later = [await call(task, 'second'), await call(task, 'third')];
    release();
    expect(await outcomes(first, ...later, behind)).toEqual(['third', 'third', 'third', 'behind']);
    expect(ran).toEqual(['blocks', 'third', 'behind']);
  });

  test('if no worker has taken the first call yet', async () => {
    await start(1);
    const first = await call('plain', 'first', 'a', FOR_AN_HOUR);
    await worker?.stop();
    const behind = await send('plain', 'behind');
    await call('plain', 'second');
    await start(1);
    expect([await outcomes(first, behind), ran]).toEqual([
      ['second', 'behind'],
      ['second', 'behind'],
    ]);
  });

  test("even if a requeue has restored the first call's original message", async () => {
    await start(1);
    const release = await block('plain');
    const first = await waiting(call('plain', 'first'));
    const entry = (await redis('HGETALL', 'unacked')) as string[];
    await call('plain', 'second');
    await redis('HSET', 'unacked', ...entry);
    release();
    expect(await outcomes(first)).toEqual(['second']);
  });

  test('even if the Redis reply that delivers it is lost, and a further call is made', async () => {
    await start(1);
    await redis('SCRIPT', 'LOAD', CLOSE_DEBOUNCED.lua);
    const release = await block('plain');
    const first = await waiting(call('plain', 'first'));
    await call('plain', 'second');
    const closing = proxy.hold('reply', calls(CLOSE_DEBOUNCED));
    release();
    const held = await closing;
    const next = await call('plain', 'next');
    held.cut();
    expect(await outcomes(first, next)).toEqual(['second', 'next']);
  });

  test("even if a worker receives the first call's original message only after it has expired", async () => {
    const first = await call('plain', 'first', 'a', { expires: new Date(Date.now() - 1000) });
    const entry = (await redis('HGETALL', 'unacked')) as string[];
    await call('plain', 'second');
    await redis('HSET', 'unacked', ...entry);
    await start(1);
    expect([await outcomes(first), ran]).toEqual([['second'], ['second']]);
  });

  test('even if the first call has expired meanwhile', async () => {
    await start(1);
    const release = await block('plain');
    const expires = new Date(Date.now() + 3000);
    const first = await waiting(call('plain', 'first', 'a', { expires }));
    await call('plain', 'second');
    await until('it to expire', () => Date.now() > expires.getTime());
    release();
    expect(await outcomes(first)).toEqual(['second']);
  });
});

test('a debounced task eventually runs even if calls keep arriving and its limit is always busy', async () => {
  await start(2);
  const release = await block('limited');
  for (let i = 0; i < 20; i += 1) await send('limited', 'ahead');
  const first = await waiting(call('limited', 'call 0'));
  release();
  for (let i = 1; !ran.some((name) => name.startsWith('call')); i += 1)
    await Promise.all([call('limited', `call ${i}`), send('limited', 'other')]);
  expect(await outcomes(first)).toEqual([ran[21]]);
});

describe('a debounced call uses its own key, not that of the call that it replaces,', () => {
  test.each(['limited', 'ordered'])('for the limit of the %s task', async (task) => {
    await start(3);
    const [releaseA, releaseB] = [await block(task, 'a', 'a'), await block(task, 'b', 'b')];
    const first = await waiting(call(task, 'first', 'a'));
    const behind = await waiting(send(task, 'behind', 'a'));
    await call(task, 'second', 'b');
    releaseA();
    await outcomes(behind);
    await waiting(Promise.resolve(first));
    expect(ran).toEqual(['a', 'b', 'behind']);
    releaseB();
    expect(await outcomes(first)).toEqual(['second']);
  });

  test('for the uniqueness check', async () => {
    await start(2);
    const releaseB = await block('unique', 'b', 'b');
    const release = await block('plain');
    const first = await waiting(call('unique', 'first', 'a'));
    await call('unique', 'second', 'b');
    release();
    await waitingForKey(first, 'unique:b');
    expect(await redis('HKEYS', 'celeriac:uniques')).toEqual(['unique:b']);
    releaseB();
    expect(await outcomes(first)).toEqual(['second']);
  });
});

/** Waits until the call waits for this unique key. */
const waitingForKey = ({ id }: AsyncResult, key: string): Promise<void> =>
  until(`it to wait for ${key}`, () => redis('HEXISTS', `celeriac:waiting-unique:${key}`, id));

describe('a debounced call that must wait again for a different key can still be replaced', () => {
  test.each(['limited', 'ordered'])('while it waits for the limit of the %s task', async (task) => {
    await start(3);
    const [releaseA, releaseB] = [await block(task, 'a', 'a'), await block(task, 'b', 'b')];
    const first = await waiting(call(task, 'first', 'a'));
    const behind = await waiting(send(task, 'behind', 'a'));
    await call(task, 'second', 'b');
    releaseA();
    await outcomes(behind);
    await waiting(Promise.resolve(first));
    const third = await call(task, 'third', 'b');
    releaseB();
    expect([await outcomes(first, third), ran]).toEqual([
      ['third', 'third'],
      ['a', 'b', 'behind', 'third'],
    ]);
  });

  test.each([
    ['the same key', 'b'],
    ['a third key', 'c'],
  ])('while it waits for a unique key, by a call with %s', async (_, key) => {
    await start(2);
    const [releaseB, release] = [await block('after', 'b', 'b'), await block('plain')];
    const first = await waiting(call('after', 'first', 'a'));
    await call('after', 'second', 'b');
    release();
    await waitingForKey(first, 'after:b');
    const third = await call('after', 'third', key);
    releaseB();
    expect([await outcomes(first, third), ran]).toEqual([
      ['third', 'third'],
      ['b', 'blocks', 'third'],
    ]);
  });

  test('while its worker is still checking the limit of the new key', async () => {
    await start(3);
    const [releaseA, releaseB] = [await block('limited', 'a', 'a'), await block('limited', 'b', 'b')];
    const first = await waiting(call('limited', 'first', 'a'));
    await call('limited', 'second', 'b');
    const admitting = proxy.hold('command', calls(ADMIT));
    releaseA();
    const held = await admitting;
    const third = await call('limited', 'third', 'b');
    held.pass();
    releaseB();
    expect(await outcomes(first, third)).toEqual(['third', 'third']);
  });
});

test.each<[string, string, number, Settings]>([
  ['a slot, with keepOrder', 'ordered', 1, {}],
  ['a slot, as a unique task', 'after', 1, {}],
  ['a limit of their queue', 'limited', 2, { celeriacQueueLimits: { celery: { concurrency: 1 } } }],
])(
  "debounced calls whose keys keep changing keep the first call's position among waiting tasks while they wait for %s",
  async (_, task, concurrency, settings) => {
    await start(concurrency, settings);
    const release = await block('plain');
    const first = await waiting(call(task, 'call 0', 'key 0'));
    gates.set('behind', Promise.withResolvers());
    await waiting(send(task, 'behind', 'other'));
    await call(task, 'call 1', 'key 1');
    release();
    let shared = 'call 1';
    for (let i = 2; ran.length === 1; i += 1) {
      const { id } = await call(task, `call ${i}`, `key ${i}`);
      if (id === first.id) shared = `call ${i}`;
    }
    expect(ran[1]).toBe(shared);
    expect(await outcomes(first)).toEqual([shared]);
  },
);

describe('a debounced call with a different unique key than the call that it replaces', () => {
  test('stops waiting for the old key', async () => {
    await start(3);
    const [releaseA] = [await block('after', 'a', 'a'), await block('after', 'b', 'b')];
    const first = await call('after', 'first', 'a');
    await waitingForKey(first, 'after:a');
    await call('after', 'second', 'b');
    await waitingForKey(first, 'after:b');
    expect(await redis('EXISTS', 'celeriac:waiting-unique:after:a')).toBe(0);
    releaseA();
    expect(await outcomes(await send('after', 'later', 'a'))).toEqual(['later']);
  });

  test('releases the old key while it still waits for its delay', async () => {
    await start(2);
    const release = await block('skip', 'blocks', 'c');
    await waiting(call('skip', 'first', 'a'));
    await call('skip', 'second', 'b', FOR_AN_HOUR);
    const later = await send('skip', 'later', 'a');
    release();
    expect(await outcomes(later)).toEqual(['later']);
  });

  test('runs after a call with the same key that was sent between the replaced call and its replacement', async () => {
    await start(3);
    const release = await block('both', 'blocks', 'c');
    const first = await waiting(call('both', 'first', 'a'));
    const between = await waiting(send('both', 'between', 'b'));
    await call('both', 'second', 'b');
    release();
    expect([await outcomes(between, first), ran]).toEqual([
      ['between', 'second'],
      ['blocks', 'between', 'second'],
    ]);
  });

  test('does not deadlock if two calls swap their keys', async () => {
    await start(2);
    const release = await block('both', 'blocks', 'c');
    const other = { debounce: { ...OVERDUE, key: 'other' } };
    const sent = [await waiting(call('both', 'a', 'a')), await waiting(call('both', 'b', 'b', other))];
    await call('both', 'now b', 'b');
    await call('both', 'now a', 'a', other);
    release();
    expect(await outcomes(...sent)).toEqual(['now b', 'now a']);
  });
});

test.each([
  ['before', { debounce: { key: 'k', wait: 0.001 } }],
  ['after', {}],
])(
  'a debounced call that is replaced %s maxWait, during its uniqueness check, does not end as a duplicate',
  async (_, more) => {
    await start(2);
    await block('unique');
    const entering = proxy.hold('reply', calls(ENTER_UNIQUE));
    const first = await call('unique', 'first', 'a');
    const held = await entering;
    await call('unique', 'second', 'b', more);
    const outcome = outcomes(first);
    held.pass();
    expect(await outcome).toEqual(['second']);
  },
);

test('the ETA of a debounced call does not exceed maxWait', async () => {
  await call('plain', 'first', 'a', FOR_AN_HOUR);
  await redis('HINCRBYFLOAT', 'celeriac:debounce:plain:k', 'since', -3000);
  await call('plain', 'third', 'a', { debounce: { key: 'k', wait: 3600, maxWait: 3600 } });
  const [, eta = ''] = /"eta": "([^"]+)"/u.exec(String(await redis('HVALS', 'unacked'))) ?? [];
  expect(Date.parse(eta) - Date.now()).toBeLessThanOrEqual(600_000);
});

test('a debounced call that a newer one replaces releases the keepOrder concurrency slot reserved for it', async () => {
  await start(2);
  await outcomes(await send('rated', 'uses the token'));
  await waiting(call('rated', 'first'));
  await call('rated', 'second', 'a', FOR_AN_HOUR);
  expect(await outcomes(await send('ordered', 'other'))).toEqual(['other']);
});

test('above 50,000 due calls, the oldest debounce records are deleted unless their message is still unacknowledged', async () => {
  const keyOf = (key: string): string => `celeriac:debounce:plain:${key}`;
  const debounced = (key: string) => call('plain', key, 'a', { debounce: { key, wait: 0.001 } });
  const waits = await debounced('waits');
  await debounced('run by Python');
  await redis('HDEL', 'unacked', String(await redis('HGET', keyOf('run by Python'), 'tag')));
  await debounced('within the bound');
  await redis('HDEL', 'unacked', String(await redis('HGET', keyOf('within the bound'), 'tag')));
  const fill = `local now = redis.call('TIME')[1]
    for i = 1, 3 do redis.call('ZADD', KEYS[1], 'XX', now - 100 + i, ARGV[i]) end
    for i = 1, 49999 do redis.call('ZADD', KEYS[1], now - 10, i) end`;
  const names = ['waits', 'run by Python', 'within the bound'].map(keyOf);
  await redis('EVAL', fill, 1, 'celeriac:debounced', ...names);
  await call('plain', 'any', 'a', FOR_AN_HOUR);
  expect(await Promise.all(names.map((name) => redis('EXISTS', name)))).toEqual([1, 0, 1]);
  expect(await redis('ZSCORE', 'celeriac:expiry', keyOf('run by Python'))).toBeNull();
  expect((await debounced('waits')).id).toBe(waits.id);
});

/**
 * Remote control of a worker: persistent revokes, terminating tasks, adding and canceling queues, and invalid messages.
 */
import { describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { Requesters } from '../../../src/broker/control/requesters.ts';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { Celeriac } from '../../../src/app/app.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const redis = useRedis();

interface Rig {
  readonly url: string;
  readonly admin: RedisPort;
  readonly app: Celeriac;
  readonly start: (name: string, ...args: string[]) => Promise<RunningWorker>;
}

function setUp(): Rig {
  const url = redis.freshDb();
  const admin = testPort(url);
  const app = autoClose(new Celeriac('steering', { broker_url: url, result_backend: url }));
  const settings = { celeriac_lease_seconds: 2, celeriac_recovery_interval: 0.5, celeriac_terminate_grace: 0.5 };
  return {
    url,
    admin,
    app,
    start: (name, ...args) => startWorker({ broker: url }, { args: ['-n', `${name}@h`, ...args], settings }),
  };
}

const stateOf = async (app: Celeriac, id: string): Promise<string> => await app.asyncResult(id).state();

describe('revoking tasks', () => {
  test('revokes by id and by stamp apply on a new worker after the worker that received them has died', async () => {
    const { app, admin, start } = setUp();
    const first = await start('first');
    const [id, later, stamped] = [randomUUID(), randomUUID(), randomUUID()];
    await app.sendTask('tasks.add', { args: [1, 2], countdown: 600, taskId: later });
    await until('it is parked', async () => (await admin.command('ZCARD', 'celeriac:parked:celery')) === 1);
    await app.control.revoke([id, later], { reply: true, limit: 1, timeout: 60 });
    await app.control.broadcast(
      'revoke_by_stamped_headers',
      { headers: { tenant: ['acme'] } },
      { reply: true, limit: 1, timeout: 60 },
    );
    expect(await stateOf(app, id)).toBe('REVOKED');
    const goesAt = Number(await admin.command('ZSCORE', 'celeriac:expiry', 'celeriac:revoked'));
    expect(goesAt - Date.now() / 1000).toBeGreaterThan(10_000);
    await until('the parked one to end', () => first.output().includes(`Discarding revoked task: tasks.add[${later}]`));
    await first.kill();
    const second = await start('second');
    await app.sendTask('tasks.add', { args: [1, 2], taskId: later, countdown: 600 });
    await app.sendTask('tasks.add', { args: [1, 2], taskId: id });
    await app.sendTask('tasks.add', {
      args: [1, 2],
      taskId: stamped,
      headers: { stamped_headers: ['tenant'], stamps: { tenant: ['acme'] } },
    });
    const free = await app.sendTask('tasks.add', { args: [1, 2] });
    expect(await free.get({ timeout: 60 })).toBe(3);
    for (const each of [id, later, stamped]) {
      await until(`${each} is revoked`, () => second.output().includes(`Discarding revoked task: tasks.add[${each}]`));
      await until('that is stored', async () => (await stateOf(app, each)) === 'REVOKED');
    }
  }, 300_000);

  test('terminating a task that ignores its abort signal frees its slot after the grace period', async () => {
    const { app, start } = setUp();
    const worker = await start('only', '-c', '1', '-E');
    const deaf = await app.sendTask('tasks.sleep', { args: [600] });
    await until('it runs', async () => {
      const active = await app.control.inspect({ limit: 1, timeout: 60 }).active();
      return (active?.['only@h'] as unknown[] | undefined)?.length === 1;
    });
    const [reply] = await app.control.revoke(deaf.id, { terminate: true, reply: true, limit: 1, timeout: 60 });
    expect(reply).toEqual({ 'only@h': { ok: `terminate: ${deaf.id}` } });
    const next = await app.sendTask('tasks.add', { args: [1, 2] });
    expect(await next.get({ timeout: 60 })).toBe(3);
    await until('that is stored', async () => (await stateOf(app, deaf.id)) === 'REVOKED');
    await until('the warning is logged', () => worker.output().includes('is still running after it was terminated'));
    expect(await worker.stop()).toBe(0);
  }, 300_000);
});

test('a running worker can add and cancel queues, including its last one', async () => {
  const { app, start } = setUp();
  await start('only');
  const says = (method: string, args: object): Promise<unknown> =>
    app.control.broadcast(method, { ...args }, { reply: true, limit: 1, timeout: 60 });
  expect(await says('add_consumer', { queue: 'more' })).toEqual([{ 'only@h': { ok: 'add consumer more' } }]);
  await says('add_consumer', { queue: 'topics', exchange: 'news', exchange_type: 'topic', routing_key: 'a.#' });
  expect(await (await app.sendTask('tasks.add', { args: [1, 2], queue: 'more' })).get({ timeout: 60 })).toBe(3);
  await says('cancel_consumer', { queue: 'more' });
  await says('cancel_consumer', { queue: 'topics' });
  await says('cancel_consumer', { queue: 'celery' });
  const left = await app.sendTask('tasks.add', { args: [1, 2] });
  expect(Object.values((await app.control.inspect({ limit: 1, timeout: 60 }).activeQueues()) ?? {})).toEqual([[]]);
  expect(await left.state()).toBe('PENDING');
  await says('add_consumer', { queue: 'celery' });
  expect(await left.get({ timeout: 60 })).toBe(3);
  expect(await says('add_consumer', { queue: 'loud', exchange_type: 'fanout' })).toEqual([
    { 'only@h': { error: expect.stringContaining('broadcast') } },
  ]);
}, 300_000);

test('a worker still answers commands and runs tasks after malformed control messages and events', async () => {
  const { app, admin, url, start } = setUp();
  const worker = await start('only');
  const db = new URL(url).pathname.slice(1);
  const message = (body: unknown, headers: unknown = {}): string =>
    JSON.stringify({
      body: Buffer.from(typeof body === 'string' ? body : JSON.stringify(body)).toString('base64'),
      'content-type': 'application/json',
      'content-encoding': 'utf-8',
      headers,
      properties: { body_encoding: 'base64', delivery_tag: 'x', delivery_info: {} },
    });
  const to = { exchange: 'reply.celery.pidbox', routing_key: 'gone' };
  for (const text of [
    'no json',
    '{}',
    message('no json'),
    message(null),
    message([1, 2]),
    message({ method: 5 }),
    message({ method: 'ping', arguments: [1], reply_to: to }),
    message({ method: 'ping', arguments: { a: { b: [] } }, reply_to: 'somewhere' }),
    message({ method: 'ping', destination: 'only@h', reply_to: { exchange: 7 } }),
    message({ method: '__proto__', reply_to: to, ticket: 9 }),
    message({ method: 'ping', pattern: '(', matcher: 'pcre', reply_to: to }),
    message({ method: 'ping', reply_to: to }, { clock: 'late', expires: 'never' }),
    message({ method: 'ping', reply_to: to }, { clock: 1e300 }),
  ]) {
    await admin.command('PUBLISH', `/${db}.celery.pidbox`, text);
  }
  const event = { type: 'worker-heartbeat', hostname: 'odd@h', pid: 1, utcoffset: 0, timestamp: 1 };
  for (const clock of [null, 'text', 9e15, -1, {}]) {
    await admin.command('PUBLISH', `/${db}.celeryev/worker.heartbeat`, message({ ...event, clock, freq: 'often' }));
  }
  for (const body of ['no json', null, [event], { type: 'worker-elect', id: 5 }, { type: 'worker-elect-ack' }, 7]) {
    await admin.command('PUBLISH', `/${db}.celeryev/worker.elect`, message(body));
  }
  // The invalid values have not advanced the logical clock.
  const clocks = (await app.control.broadcast('clock', {}, { reply: true, limit: 1, timeout: 60 })) as Record<
    string,
    { clock: number }
  >[];
  expect(clocks[0]?.['only@h']?.clock).toBeLessThan(1000);
  expect(await admin.command('KEYS', '*gone*')).toEqual([]);
  expect(
    await app.control.broadcast(
      'election',
      { id: 'e', topic: 'nothing', action: null },
      { reply: true, limit: 1, timeout: 60 },
    ),
  ).toEqual([{ 'only@h': null }]);
  await until('it won, alone', () => worker.output().includes("I won the election 'e'"));
  expect(await (await app.sendTask('tasks.add', { args: [1, 2] })).get({ timeout: 60 })).toBe(3);
  expect(await worker.stop()).toBe(0);
}, 300_000);

test('a flood of valid and invalid events neither stalls a worker nor floods its log', async () => {
  const { app, admin, url, start } = setUp();
  const worker = await start('only');
  const channel = `/${new URL(url).pathname.slice(1)}.celeryev/worker.heartbeat`;
  const event = (i: number): string => {
    const body = { type: 'worker-heartbeat', hostname: `w${i}@far`, pid: 1, freq: 60, clock: i, utcoffset: 0 };
    return JSON.stringify({
      body: i % 2 === 0 ? 'not base64 of JSON' : Buffer.from(JSON.stringify(body)).toString('base64'),
      'content-type': 'application/json',
      'content-encoding': 'utf-8',
      headers: { hostname: `w${i}@far` },
      properties: { body_encoding: 'base64', delivery_tag: 'x', delivery_info: {} },
    });
  };
  const results = [];
  for (let at = 0; at < 30_000; at += 1000) {
    await admin.pipeline(Array.from({ length: 1000 }, (_, i) => ['PUBLISH', channel, event(at + i)] as const));
    results.push(await app.sendTask('tasks.add', { args: [at, 1] }));
  }
  for (const [i, result] of results.entries()) expect(await result.get({ timeout: 60 })).toBe(i * 1000 + 1);
  expect(await app.control.ping({ limit: 1, timeout: 60 })).toEqual([{ 'only@h': { ok: 'pong' } }]);
  const told = worker.output().match(/An event can't be read and is dropped/gu) ?? [];
  expect(told.length).toBeGreaterThan(0);
  expect(told.length).toBeLessThanOrEqual(15);
}, 300_000);

test('a worker answers custom control commands that the app defines', async () => {
  // The app of the test worker registers these commands.
  const { app, start } = setUp();
  await start('only');
  expect(await app.control.broadcast('queue_age', { of: 'celery' }, { reply: true, limit: 1, timeout: 60 })).toEqual([
    { 'only@h': { of: 'celery', node: 'only@h' } },
  ]);
  expect(await app.control.broadcast('no_data', {}, { reply: true, limit: 1, timeout: 60 })).toEqual([
    { 'only@h': { error: expect.stringContaining('EncodeError') } },
  ]);
});

describe('cleanup after dead workers and clients', () => {
  test("a killed worker's remote control queue is unbound, unless a worker has restarted under its name", async () => {
    const { admin, start } = setUp();
    const members = async (): Promise<string[]> =>
      ((await admin.command('SMEMBERS', '_kombu.binding.celery.pidbox')) as string[]).map(
        (member) => member.split('\x16').at(-1) as string,
      );
    const [gone, back] = [await start('gone'), await start('back')];
    await Promise.all([gone.kill(), back.kill()]);
    await start('back');
    await until('it is unbound', async () => !(await members()).includes('gone@h.celery.pidbox'));
    expect(await members()).toEqual(['back@h.celery.pidbox']);
  }, 300_000);

  test('the periodic cleanup unbinds the reply queue of a dead client, and keeps that of an active one', async () => {
    const admin = testPort(redis.freshDb());
    const askers = new Requesters(admin, new BrokerKeys());
    const exchange = 'reply.celery.pidbox';
    const member = (id: string): string => `${id}\x06\x16\x06\x16${id}.${exchange}`;
    const now = Date.now();
    await admin.command('SADD', `_kombu.binding.${exchange}`, member('dead'), member('alive'));
    for (const id of ['dead', 'alive', 'done']) askers.track({ exchange, routingKey: id }, now / 1000 + 1, now);
    expect(await askers.sweep(now + 5_000)).toBe(0);
    expect(await askers.sweep(now + 12_000)).toBe(0);
    askers.track({ exchange, routingKey: 'alive' }, now / 1000 + 14, now + 13_000);
    expect(await askers.sweep(now + 20_000)).toBe(1);
    expect(await admin.command('SMEMBERS', `_kombu.binding.${exchange}`)).toEqual([member('alive')]);
  });
});

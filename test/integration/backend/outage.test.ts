import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { BackendError } from '../../../src/errors.ts';
import type { ResultRecord } from '../../../src/protocol/result-meta.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { Proxy } from '../../support/proxy.ts';
import { startServer, type TestServer } from '../../support/redis.ts';
import { testBackend, testConnection, until } from './harness.ts';

let server: TestServer;
let url: string;
let redis: RedisPort;

beforeEach(async () => {
  server = await startServer();
  url = `${server.url}/0`;
  redis = testConnection(url);
});

afterEach(() => {
  jest.useRealTimers();
});

const ONE_RETRY = { resultBackendTransportOptions: { retry_policy: { max_retries: 1 } } };
const key = (id: string): string => `celery-task-meta-${id}`;
const record = (taskId: string, state: string, result: unknown = null): ResultRecord => ({ taskId, state, result });
const levels = (log: readonly { level: string }[]): string[] => log.map(({ level }) => level);

test.each([0, 1])('with max_retries %i, the first read waits for its connection to open', async (retries) => {
  const settings = { resultBackendTransportOptions: { retry_policy: { max_retries: retries } } };
  const proxy = await Proxy.start(url);
  const { backend } = testBackend(proxy.url, { retryForever: false, settings });
  // The read waits for one second, which a busy machine can use up. So timeouts pass only as the test advances them.
  jest.useFakeTimers({
    doNotFake: ['setImmediate', 'setInterval', 'clearInterval', 'nextTick', 'queueMicrotask', 'performance'],
  });
  const opening = proxy.hold('command', () => true);
  const read = backend.fetch('a');
  const handshake = await opening;
  jest.advanceTimersByTime(999);
  handshake.pass();
  await expect(read).resolves.toMatchObject({ status: 'PENDING' });
});

describe('when the server dies', () => {
  test('results are buffered and written in order after the restart, and the outage and recovery are logged once', async () => {
    const { backend, log } = testBackend(url);
    await backend.store(record('before', 'SUCCESS', 0));
    await server.kill();
    const stores = Array.from({ length: 50 }, (_, i) => backend.store(record(`id${i}`, 'FAILURE')));
    stores.push(backend.store(record('id7', 'SUCCESS', 7)), backend.store(record('id7', 'FAILURE')));
    await until(() => log.length > 0, 'the outage is told');
    expect(backend.pendingStores).toBe(52);
    server = await startServer([], { port: server.port });
    await Promise.all(stores);
    expect((await backend.fetch('id7')).status).toBe('SUCCESS');
    expect(await redis.command('DBSIZE')).toBe(50);
    await until(() => log.length > 1, 'the end is told');
    expect(levels(log)).toEqual(['error', 'info']);
  });

  test('a pending wait receives a result that is stored after the restart', async () => {
    const { backend } = testBackend(url);
    const worker = testBackend(url).backend;
    const result = backend.wait('a', { timeoutMs: 60_000 });
    await until(async () => String(await redis.command('PUBSUB', 'CHANNELS')) === key('a'), 'the subscription');
    await server.kill();
    server = await startServer([], { port: server.port });
    await worker.store(record('a', 'SUCCESS', 1));
    await expect(result).resolves.toMatchObject({ result: 1 });
  });

  test("a client's store, fetch and forget fail once its retry policy is exhausted", async () => {
    const { backend } = testBackend(url, { retryForever: false, settings: ONE_RETRY });
    await backend.store(record('before', 'SUCCESS', 0));
    await server.kill();
    await until(async () => (await Promise.allSettled([backend.fetch('before')]))[0].status === 'rejected', 'a loss');
    await expect(backend.store(record('a', 'SUCCESS', 1))).rejects.toThrow(/no connection for 1 s/);
    await expect(backend.fetch('a')).rejects.toMatchObject({ code: 'CELERIAC_BACKEND' });
    await expect(backend.forget('a')).rejects.toMatchObject({ code: 'CELERIAC_BACKEND' });
  });

  test('close gives up after its timeout, and logs the results that were not stored', async () => {
    const { backend, log } = testBackend(url, { closeTimeoutMs: 100 });
    await backend.store(record('before', 'SUCCESS', 0));
    await server.kill();
    const store = backend.store(record('a', 'SUCCESS', 1));
    const rejected = expect(store).rejects.toThrow(
      'result of task a (SUCCESS) not stored: Redis was unreachable at shutdown',
    );
    await backend.close();
    await rejected;
    expect(log.at(-1)).toMatchObject({ level: 'error', fields: { results: ['result of task a (SUCCESS)'] } });
  });

  test('repeated disconnects lose no result', async () => {
    const { backend } = testBackend(url);
    const stores: Promise<void>[] = [];
    for (let round = 0; round < 20; round += 1) {
      for (let i = 0; i < 20; i += 1) stores.push(backend.store(record(`r${round}-${i}`, 'SUCCESS', i)));
      if (round % 4 === 0) await redis.command('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes');
      await new Promise((resolve) => setImmediate(resolve));
    }
    await Promise.all(stores);
    expect(await redis.command('DBSIZE')).toBe(400);
  });
});

describe('when Redis rejects writes', () => {
  test('results are buffered while Redis is out of memory, and written afterwards', async () => {
    const { backend, log } = testBackend(url);
    await redis.command('CONFIG', 'SET', 'maxmemory', '1');
    const stores = ['a', 'b'].map((id) => backend.store(record(id, 'SUCCESS', id)));
    await until(() => log.length > 0, 'the outage is told');
    expect(log[0]?.message).toContain('OOM');
    expect(await redis.command('DBSIZE')).toBe(0);
    await redis.command('CONFIG', 'SET', 'maxmemory', '0');
    await Promise.all(stores);
    expect(await redis.command('DBSIZE')).toBe(2);
  });

  test('the backend buffers results and reconnects while Redis is a read-only replica', async () => {
    const { backend } = testBackend(url);
    await backend.store(record('a', 'STARTED'));
    const connection = async (): Promise<string | undefined> =>
      /id=(\d+) .*name=backend /.exec(String(await redis.command('CLIENT', 'LIST')))?.[1];
    const before = await connection();
    await redis.command('REPLICAOF', '127.0.0.1', '1');
    let isStored = false;
    const store = backend.store(record('a', 'SUCCESS', 1)).then(() => (isStored = true));
    await until(async () => ![undefined, before].includes(await connection()), 'a new connection');
    expect(isStored).toBe(false);
    await redis.command('REPLICAOF', 'NO', 'ONE');
    await store;
    expect((await backend.fetch('a')).status).toBe('SUCCESS');
  });

  test("a client's store fails after max_retries attempts", async () => {
    const { backend } = testBackend(url, { retryForever: false, settings: ONE_RETRY });
    await redis.command('CONFIG', 'SET', 'maxmemory', '1');
    await expect(backend.store(record('a', 'SUCCESS', 1))).rejects.toThrow(/failed after 2 attempts: .*OOM/);
    await redis.command('CONFIG', 'SET', 'maxmemory', '0');
  });
});

describe('when the Redis user lacks a permission', () => {
  const as = (user: string): string => url.replace('redis://', `redis://${user}:secret@`);

  test('a forbidden key fails only its own result in a batch', async () => {
    await redis.command('ACL', 'SETUSER', 'some', 'on', '>secret', '+@all', '&*', '~celery-task-meta-ok*');
    const { backend } = testBackend(as('some'));
    const settled = await Promise.allSettled(
      ['ok1', 'no', 'ok2'].map((id) => backend.store(record(id, 'SUCCESS', id))),
    );
    expect(settled.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
    const reason: unknown = (settled[1] as PromiseRejectedResult).reason;
    expect(reason).toBeInstanceOf(BackendError);
    expect(String(reason)).toMatch(/result of task no .*permission/);
    expect(await redis.command('DBSIZE')).toBe(2);
  });

  test('results are stored without channel access, and the failure to publish is logged once', async () => {
    await redis.command('ACL', 'SETUSER', 'mute', 'on', '>secret', '+@all', '~*', 'resetchannels');
    const { backend, log } = testBackend(as('mute'));
    await backend.store(record('a', 'SUCCESS', 1));
    await backend.store(record('b', 'SUCCESS', 1));
    expect(await redis.command('DBSIZE')).toBe(2);
    expect(log).toMatchObject([{ level: 'error', message: expect.stringContaining('not published') as unknown }]);
    await expect(backend.wait('c')).rejects.toMatchObject({ code: 'CELERIAC_BACKEND' });
  });

  test('every store fails with a permission error if scripts are forbidden', async () => {
    await redis.command('ACL', 'SETUSER', 'plain', 'on', '>secret', '+@all', '-@scripting', '~*', '&*');
    const { backend } = testBackend(as('plain'));
    const settled = await Promise.allSettled(['a', 'b'].map((id) => backend.store(record(id, 'SUCCESS', id))));
    expect(settled.map(({ status }) => status)).toEqual(['rejected', 'rejected']);
    expect(String((settled[0] as PromiseRejectedResult).reason)).toMatch(/permission/);
  });
});

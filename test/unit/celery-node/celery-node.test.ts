import { afterEach, describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import celery, { createClient, createWorker } from '../../../src/celery-node/celery-node.ts';
import { settingsOf } from '../../../src/celery-node/conf.ts';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';

const URL = 'redis://localhost:1/0';
const conf = (fields: object = {}) => ({
  CELERY_BROKER: URL,
  CELERY_BROKER_OPTIONS: {},
  CELERY_BACKEND: 'redis://localhost:1/1',
  CELERY_BACKEND_OPTIONS: {},
  CELERY_QUEUE: 'q',
  TASK_PROTOCOL: 2,
  ...fields,
});

describe('conf', () => {
  test("is initialized from createClient's arguments, and can be changed until first use", () => {
    const client = createClient(URL, 'redis://localhost:1/1', 'q');
    expect(client.conf).toEqual(conf());
    client.conf.CELERY_QUEUE = 'other';
    expect(client.app.config.taskDefaultQueue).toBe('other');
    expect(client.app.config.brokerUrl).toBe(URL);
  });

  test("createClient's URL overrides CELERY_BROKER_URL, and extra settings are applied", () => {
    process.env['CELERY_BROKER_URL'] = 'redis://elsewhere:1/0';
    const { app } = createClient(URL, URL, 'celery', { taskSerializer: 'msgpack' });
    expect(app.config.brokerUrl).toBe(URL);
    expect(app.config.taskSerializer).toBe('msgpack');
  });
  afterEach(() => {
    delete process.env['CELERY_BROKER_URL'];
  });

  test.each<[what: string, fields: object, settings: object]>([
    [
      'password and db apply if the URL has none',
      { CELERY_BROKER: 'redis://localhost:1', CELERY_BROKER_OPTIONS: { password: 'a/b', db: 3 } },
      { brokerUrl: 'redis://:a%2Fb@localhost:1/3' },
    ],
    [
      'credentials and db in the URL take precedence',
      { CELERY_BROKER: 'redis://u:p@localhost:1/2', CELERY_BROKER_OPTIONS: { username: 'x', password: 'y', db: 3 } },
      { brokerUrl: 'redis://u:p@localhost:1/2' },
    ],
    [
      'tls',
      { CELERY_BACKEND_OPTIONS: { tls: { rejectUnauthorized: false, ca: Buffer.from('PEM') } } },
      {
        resultBackend: 'rediss://localhost:1/1',
        redisBackendUseSsl: { ssl_cert_reqs: 'none', ssl_ca_data: 'PEM' },
      },
    ],
    [
      'tls verifies certificates by default',
      { CELERY_BROKER_OPTIONS: { tls: {} } },
      { brokerUrl: 'rediss://localhost:1/0', brokerUseSsl: { ssl_cert_reqs: 'required' } },
    ],
    [
      'keyPrefix',
      { CELERY_BROKER_OPTIONS: { keyPrefix: 'a:' }, CELERY_BACKEND_OPTIONS: { keyPrefix: 'b:' } },
      {
        brokerTransportOptions: { global_keyprefix: 'a:' },
        resultBackendTransportOptions: { global_keyprefix: 'b:' },
      },
    ],
    [
      'a list of authorities',
      { CELERY_BROKER_OPTIONS: { tls: { ca: ['A', Buffer.from('B')] } } },
      { brokerUrl: 'rediss://localhost:1/0', brokerUseSsl: { ssl_cert_reqs: 'required', ssl_ca_data: 'A\nB' } },
    ],
    ['reconnect options are ignored', { CELERY_BROKER_OPTIONS: { maxRetriesPerRequest: null } }, {}],
    ['protocol 1, sent as 2', { TASK_PROTOCOL: 1 }, {}],
  ])('options of ioredis: %s', (_, fields, settings) => {
    const common = { brokerUrl: URL, resultBackend: 'redis://localhost:1/1', taskDefaultQueue: 'q' };
    expect(settingsOf(conf(fields))).toEqual({ ...common, ...settings });
  });

  test.each<[url: string, db: number, servers: object[]]>([
    ['redis+socket:///run/r@1/r.sock', 2, [{ socketPath: '/run/r@1/r.sock', password: null }]],
    ['unix://:own@/run/r.sock?socket_timeout=1', 2, [{ socketPath: '/run/r.sock', password: 'own' }]],
    ['redis+socket:///run/r.sock?virtual_host=5', 5, [{ socketPath: '/run/r.sock' }]],
    ['redis://cache?db=5', 5, [{ address: { host: 'cache' } }]],
  ])('with the option db: 2, %s uses the database %d', (url, db, servers) => {
    const { brokerUrl } = settingsOf(conf({ CELERY_BROKER: url, CELERY_BROKER_OPTIONS: { db: 2 } }));
    expect(parseRedisTarget(brokerUrl as string)).toMatchObject({ db, servers });
  });

  test('the options apply to each server of a list', () => {
    const options = { password: 'a;b', db: 2, tls: {} };
    const fields = { CELERY_BROKER: 'redis://one:1;redis://:own@two:1, redis://three', CELERY_BROKER_OPTIONS: options };
    expect(settingsOf(conf(fields)).brokerUrl).toBe(
      'rediss://:a%3Bb@one:1/2;rediss://:own@two:1/2;rediss://:a%3Bb@three/2',
    );
  });

  test.each<[url: string, server: object]>([
    ['redis://cache:1/2', { address: { host: 'cache', port: 1 } }],
    ['redis://', { address: { host: 'localhost', port: 6379 } }],
    ['redis:///2', { address: { host: 'localhost', port: 6379 } }],
    ['redis+socket:///run/r@1/r.sock', { socketPath: '/run/r@1/r.sock' }],
    ['redis+socket:///run/redis.sock', { socketPath: '/run/redis.sock' }],
  ])('every user name and password of printable ASCII is added to %s unchanged', async (url, server) => {
    // Random characters seldom form an escape.
    const escape = fc.stringMatching(/^%[\dA-Fa-f]{2}$/u);
    const text = fc.string({ unit: fc.oneof(fc.stringMatching(/^[ -~]$/u), escape), minLength: 1 });
    await fc.assert(
      fc.property(fc.option(text), text, (username, password) => {
        const options = { username, password };
        const { brokerUrl, resultBackend } = settingsOf(
          conf({
            CELERY_BROKER: url,
            CELERY_BROKER_OPTIONS: options,
            CELERY_BACKEND: url,
            CELERY_BACKEND_OPTIONS: options,
          }),
        );
        for (const written of [brokerUrl, resultBackend])
          expect(parseRedisTarget(written as string).servers).toMatchObject([{ ...server, ...options }]);
      }),
      { seed: 146, numRuns: 500 },
    );
  });

  test.each<[fields: object, message: string]>([
    [{ TASK_PROTOCOL: 3 }, 'conf.TASK_PROTOCOL must be 1 or 2, not 3'],
    [{ CELERY_BROKER_OPTIONS: { sentinels: [] } }, 'conf.CELERY_BROKER_OPTIONS: celeriac has no "sentinels"'],
    [{ CELERY_BROKER_OPTIONS: { tls: true } }, 'conf.CELERY_BROKER_OPTIONS: tls must be an object'],
    [{ CELERY_BROKER_OPTIONS: { tls: { cert: 'x' } } }, 'conf.CELERY_BROKER_OPTIONS: tls.cert is not supported'],
    [{ CELERY_BROKER_OPTIONS: { password: {} } }, 'conf.CELERY_BROKER_OPTIONS: password must be a string, not object'],
    [{ CELERY_BROKER: 'nonsense', CELERY_BROKER_OPTIONS: { db: 1 } }, 'conf.CELERY_BROKER is not a URL'],
  ])('%j is rejected with an error that names the field', (fields, message) => {
    expect(() => settingsOf(conf(fields))).toThrow(message);
  });
});

describe("celery-node's default, amqp://", () => {
  const said = 'amqp:// is not supported, celeriac talks to Redis only';

  test('is rejected when a client sends a task', () => {
    expect(() => createClient().createTask('tasks.add').delay(1)).toThrow(said);
  });

  test('is rejected when a worker starts', async () => {
    await expect(createWorker().start()).rejects.toThrow(said);
  });
});

describe('a worker', () => {
  test("rejects a missing or duplicate handler with celery-node's error messages", () => {
    const worker = createWorker(URL, URL);
    expect(() => worker.register('tasks.add', undefined as never)).toThrow('Undefined handler');
    worker.register('tasks.add', () => 1);
    expect(() => worker.register('tasks.add', () => 1)).toThrow('Handler is already set');
  });

  test('can be drained and stopped before it was started', async () => {
    const worker = createWorker(URL, URL);
    await worker.whenCurrentJobsFinished();
    await worker.stop();
    await worker.disconnect();
  });
});

test("a client rejects invalid args or kwargs synchronously, with celery-node's error messages", () => {
  const task = celery.createClient(URL, URL).createTask('tasks.add');
  expect(() => task.applyAsync('x' as never)).toThrow('args is not array');
  expect(() => task.applyAsync([], 'x' as never)).toThrow('kwargs is not object');
});

test('an unserializable call makes get() and status() reject with the encode error', async () => {
  const client = createClient(URL, URL);
  const lines: unknown[] = [];
  client.app.logger.error = (message) => void lines.push(message);
  const cycle: unknown[] = [];
  cycle.push(cycle);
  const result = client.createTask('tasks.add').delay(cycle);
  await expect(result.get()).rejects.toMatchObject({ code: 'CELERIAC_ENCODE' });
  await expect(result.status()).rejects.toMatchObject({ code: 'CELERIAC_ENCODE' });
  expect(lines).toEqual([expect.stringContaining(`Task tasks.add[${result.taskId}] could not be sent`)]);
  await client.disconnect();
});

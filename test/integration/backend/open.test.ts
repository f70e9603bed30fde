import { beforeAll, describe, expect, test } from '@jest/globals';
import { DisabledBackend, type Backend } from '../../../src/backend/backend.ts';
import { openBackend } from '../../../src/backend/open.ts';
import type { Config } from '../../../src/config/config.ts';
import { BackendError, BrokerConnectionError, ConfigError } from '../../../src/errors.ts';
import { autoClose } from '../../support/fixture.ts';
import { freePort, startServer, type TestServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';
import { configWith } from '../../unit/backend/config-with.ts';
import { recordingLogger, type LogLine } from '../../unit/backend/recording-logger.ts';
import { lifetime, noBroker, testConnection } from './harness.ts';

let server: TestServer;

beforeAll(async () => {
  server = await startServer(['--requirepass', 'secret']);
});

async function open(config: Partial<Config>, retryForever = false, lines: LogLine[] = []): Promise<Backend> {
  const backend = await openBackend(configWith(config), recordingLogger(lines), { retryForever, broker: noBroker });
  return autoClose(backend);
}

describe('without result_backend', () => {
  test.each([[{}], [{ resultBackend: null }], [{ resultBackend: '' }], [{ resultBackend: 'disabled://' }]])(
    'with settings %j, store does nothing and reads throw an error that names result_backend',
    async (config) => {
      const backend = await open(config);
      expect(backend).toBeInstanceOf(DisabledBackend);
      expect(backend.isEnabled).toBe(false);
      await backend.store({ taskId: 'a', state: 'SUCCESS', result: 1 });
      for (const verb of [backend.fetch('a'), backend.fetchMany(['a']), backend.wait('a'), backend.forget('a')]) {
        await expect(verb).rejects.toThrow(BackendError);
        await expect(verb).rejects.toThrow(/set result_backend/);
      }
    },
  );

  const part = { groupId: 'g', groupIndex: 0, taskId: 'a', state: 'SUCCESS', result: 1 };
  test.each<[call: string, subject: string, use: (backend: Backend) => unknown]>([
    ['watch', 'no result backend', (backend) => backend.watch(['a'], () => undefined)],
    ['metas.key', 'no result backend', ({ metas }) => metas.key('a')],
    ['chords.addToSize', 'chords', ({ chords }) => chords.addToSize('g')],
    ['chords.add', 'chords', ({ chords }) => chords.add(part, 'token')],
    ['chords.read', 'chords', ({ chords }) => chords.read('g')],
    ['chords.size', 'chords', ({ chords }) => chords.size('g')],
    ['chords.hold', 'chords', ({ chords }) => chords.hold('g', 'token')],
    ['chords.end', 'chords', ({ chords }) => chords.end('g', 'token', 'sent')],
    ['groups.save', 'groups', ({ groups }) => groups.save('g', [['g', null], []])],
    ['groups.restore', 'groups', ({ groups }) => groups.restore('g')],
    ['groups.delete', 'groups', ({ groups }) => groups.delete('g')],
    ['values.get', 'checkpoints', ({ values }) => values.get('k')],
    ['values.getMany', 'checkpoints', ({ values }) => values.getMany(['k'])],
    ['values.set', 'checkpoints', ({ values }) => values.set('k', 'v', 60)],
    ['values.delete', 'checkpoints', ({ values }) => values.delete('k')],
    ['values.append', 'job logs', ({ values }) => values.append('k', ['line'], 10, 60)],
    ['values.takeTurn', 'throttles', ({ values }) => values.takeTurn('k', 1, 60)],
  ])('%s fails with an error that begins with "%s" and names result_backend', async (_call, subject, use) => {
    const used = open({}).then(use);
    await expect(used).rejects.toThrow(BackendError);
    await expect(used).rejects.toThrow(new RegExp(`^${subject} .*: set result_backend`, 'u'));
  });
});

describe('backend settings', () => {
  test('the key prefix, TTL, database, password, time zone and result_extended are applied', async () => {
    const backend = await open({
      resultBackend: `redis://127.0.0.1:${server.port}`,
      redisPassword: 'secret',
      redisDb: 3,
      resultExpires: 7700,
      resultExtended: true,
      timezone: 'Asia/Kolkata',
      resultBackendTransportOptions: { global_keyprefix: 'app' },
    });
    expect(backend.displayUrl).not.toContain('secret');
    const extended = { name: 't', args: [], kwargs: {}, worker: 'w', retries: 0, queue: 'q' };
    await backend.store({ taskId: 'a', state: 'SUCCESS', result: 1, extended });
    const redis = testConnection(`redis://:secret@127.0.0.1:${server.port}/3`);
    const stored = JSON.parse((await redis.command('GET', 'app_celery-task-meta-a')) as string) as {
      date_done: string;
    };
    expect(stored).toMatchObject({ name: 't', queue: 'q' });
    expect(stored.date_done).toMatch(/\+05:30$/);
    expect(await lifetime(redis, 'app_celery-task-meta-a')).toBe(7700);
  });

  test.each([
    // The three expiry settings, then the expected TTLs of a result, a failure, a chord and its saved header.
    [600, null, null, [600, 600, 600, 600]],
    [600, 6000, 7000, [600, 6000, 7000, 7000]],
    [6000, 600, 700, [6000, 600, 700, 6000]],
    [null, 600, 700, [-1, 600, 700, -1]],
    [600, 0, 0, [600, -1, -1, -1]],
  ])(
    'TTLs follow result_expires %s, result_failure_expires %s and result_chord_expires %s',
    async (expires, failure, chord, expected) => {
      const resultBackend = `redis://:secret@127.0.0.1:${server.port}/4`;
      const settings = { resultExpires: expires, resultFailureExpires: failure, resultChordExpires: chord };
      const backend = await open({ resultBackend, ...settings });
      const redis = testConnection(resultBackend);
      await redis.command('FLUSHDB');
      await backend.store({ taskId: 'a', state: 'SUCCESS', result: 1 });
      await backend.store({ taskId: 'b', state: 'FAILURE', result: null });
      await backend.chords.setSize('g', 2);
      await backend.groups.save('g', [['g', null], []], { isHeader: true });
      const keys = ['celery-task-meta-a', 'celery-task-meta-b', 'celery-taskset-meta-g.s', 'celery-taskset-meta-g'];
      const lifetimes = (): Promise<number[]> => Promise.all(keys.map((key) => lifetime(redis, key)));
      expect(await lifetimes()).toEqual(expected);
      await backend.chords.add({ groupId: 'g', groupIndex: 0, taskId: 'a', state: 'SUCCESS', result: 1 }, 'token');
      expect(await lifetimes()).toEqual(expected);
    },
  );

  test.each<[Partial<Config>]>([
    [{ resultBackend: 'amqp://localhost' }],
    [{ resultBackend: 'redis://x', resultSerializer: 'yamll' }],
    [{ resultBackend: 'redis://x', resultSerializer: 'raw' }],
    [{ resultBackend: 'redis://x', resultAcceptContent: ['pickel'] }],
    [{ resultBackend: 'redis://x', resultExpires: -1 }],
    [{ resultBackend: 'redis://x', resultBackendTransportOptions: { global_keyprefix: 7 } }],
    [{ resultBackend: 'redis://x', resultBackendTransportOptions: { retry_policy: { max_retries: 'a' } } }],
  ])('the invalid settings %j throw ConfigError', async (config) => {
    await expect(open(config)).rejects.toBeInstanceOf(ConfigError);
  });
});

describe("a worker's backend", () => {
  // The tests need the server's reply to the first attempt, however late it arrives.
  const redisSocketConnectTimeout = 60;

  test('opening fails if the database number does not exist', async () => {
    const resultBackend = `redis://:secret@127.0.0.1:${server.port}/9999`;
    await expect(open({ resultBackend, redisSocketConnectTimeout }, true)).rejects.toBeInstanceOf(
      BrokerConnectionError,
    );
  });

  test('a wrong password logs a warning, and results are buffered until Redis accepts it', async () => {
    const resultBackend = `redis://:wrong@127.0.0.1:${server.port}/0`;
    const lines: LogLine[] = [];
    const backend = await open({ resultBackend, redisSocketConnectTimeout }, true, lines);
    expect(lines).toMatchObject([
      { level: 'warn', message: expect.stringMatching(/results are buffered: .*password/) },
    ]);
    const store = backend.store({ taskId: 'mended', state: 'SUCCESS', result: 1 });
    const admin = testConnection(`redis://:secret@127.0.0.1:${server.port}/0`);
    await admin.command('CONFIG', 'SET', 'requirepass', 'wrong');
    await store;
    expect(await backend.fetch('mended')).toMatchObject({ result: 1 });
    await admin.command('CONFIG', 'SET', 'requirepass', 'secret');
  });

  test('a critical line is logged if Redis starts later and lacks the database number', async () => {
    const port = await freePort();
    const lines: LogLine[] = [];
    await open({ resultBackend: `redis://127.0.0.1:${port}/9999` }, true, lines);
    await startServer([], { port });
    await until('the critical line', () => lines.some(({ level }) => level === 'critical'));
    expect(lines.find(({ level }) => level === 'critical')?.message).toMatch(
      /^gave up connecting to the result backend: .*9999/u,
    );
  });

  test('the backend opens while Redis is down, and writes its results once Redis starts', async () => {
    const port = await freePort();
    const lines: LogLine[] = [];
    const backend = await open({ resultBackend: `redis://127.0.0.1:${port}/0` }, true, lines);
    expect(lines).toMatchObject([{ level: 'warn' }]);
    const store = backend.store({ taskId: 'a', state: 'SUCCESS', result: 1 });
    await startServer([], { port });
    await store;
    expect(await backend.fetch('a')).toMatchObject({ result: 1 });
  });
});

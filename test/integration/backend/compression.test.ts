/** `result_compression`: compressed results are read and preserved regardless of the reader's settings. */
import zlib from 'node:zlib';
import { beforeEach, describe, expect, test } from '@jest/globals';
import type { Backend } from '../../../src/backend/backend.ts';
import { openBackend } from '../../../src/backend/open.ts';
import type { Config } from '../../../src/config/config.ts';
import { ConfigError, DecodeError } from '../../../src/errors.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { configWith } from '../../unit/backend/config-with.ts';
import { recordingLogger, type LogLine } from '../../unit/backend/recording-logger.ts';
import { noBroker, testConnection, until } from './harness.ts';

const server = useRedis();
let url: string;
let redis: RedisPort;
let log: LogLine[];

beforeEach(() => {
  url = server.freshDb();
  redis = testConnection(url);
  log = [];
});

async function open(config: Partial<Config> = {}): Promise<Backend> {
  const backend = await openBackend(configWith({ resultBackend: url, ...config }), recordingLogger(log), {
    broker: noBroker,
  });
  return autoClose(backend);
}

const key = (id: string): string => `celery-task-meta-${id}`;
const stored = async (name: string): Promise<Buffer> => (await redis.commandBuffers('GET', name)) as Buffer;
const failure = { exc_type: 'ValueError', exc_message: ['no'], exc_module: 'builtins' };
const long = 'text '.repeat(1000);

describe.each([
  ['gzip', 'application/x-gzip'],
  ['brotli', 'application/x-brotli'],
  ['zstd', 'application/zstd'],
])('with result_compression %s', (resultCompression, contentType) => {
  test("a result gets Celery's compression header, and a client without the setting can read it", async () => {
    const backend = await open({ resultCompression });
    const reader = await open();
    const waits = reader.wait('a', { timeoutMs: 60_000 });
    await until(async () => String(await redis.command('PUBSUB', 'CHANNELS')).includes(key('a')), 'the subscription');
    await backend.store({ taskId: 'a', state: 'SUCCESS', result: long });
    const payload = await stored(key('a'));
    expect(payload.toString('latin1').startsWith(`\0celery-compressed\0${contentType}\0`)).toBe(true);
    expect(payload.length).toBeLessThan(500);
    expect(await waits).toMatchObject({ status: 'SUCCESS', result: long });
    expect(await reader.fetch('a')).toMatchObject({ status: 'SUCCESS', result: long });
    expect(await reader.metas.read('a', payload)).toMatchObject({ status: 'SUCCESS', result: long });
  });

  test('chord header results and saved groups are compressed, and read without the setting', async () => {
    const backend = await open({ resultCompression });
    const reader = await open();
    await backend.chords.setSize('g', 2);
    const part = { groupId: 'g', state: 'SUCCESS' };
    await backend.chords.add({ ...part, groupIndex: 1, taskId: 'b', result: long }, 'one');
    await reader.chords.add({ ...part, groupIndex: 0, taskId: 'a', result: 1 }, 'two');
    expect((await reader.chords.read('g')).map(({ result }) => result)).toEqual([1, long]);
    await backend.groups.save('s', [['s', null], []]);
    expect((await stored('celery-taskset-meta-s'))[0]).toBe(0);
    expect(await reader.groups.restore('s')).toEqual([['s', null], []]);
  });
});

test('a compressed SUCCESS is never overwritten, any other compressed state is', async () => {
  const backend = await open({ resultCompression: 'gzip' });
  const plain = await open();
  await backend.store({ taskId: 'done', state: 'SUCCESS', result: 1 });
  for (const other of [plain, backend]) {
    await other.store({ taskId: 'done', state: 'REVOKED', result: failure });
    expect(await other.fetch('done')).toMatchObject({ status: 'SUCCESS', result: 1 });
  }
  const states = ['STARTED', 'RETRY', 'STARTED', 'FAILURE', 'SUCCESS'];
  await Promise.all(
    states.map((state) => backend.store({ taskId: 'run', state, result: state === 'SUCCESS' ? 2 : failure })),
  );
  expect(await plain.fetch('run')).toMatchObject({ status: 'SUCCESS', result: 2 });
  expect(log).toEqual([]);
});

test('a result that decompresses to more than celeriac_max_message_bytes is rejected', async () => {
  const bomb = Buffer.concat([
    Buffer.from('\0celery-compressed\0application/x-gzip\0'),
    zlib.deflateSync(Buffer.from(`{"status": "SUCCESS", "task_id": "a", "result": "${'0'.repeat(1_000_000)}"}`)),
  ]);
  await redis.command('SET', key('a'), bomb);
  const bounded = await open({ celeriacMaxMessageBytes: 100_000 });
  await expect(bounded.fetch('a')).rejects.toThrow(/more than 100000 bytes/);
  expect((await (await open()).fetch('a')).status).toBe('SUCCESS');
});

test.each([
  ['an unknown compression', '\0celery-compressed\0application/x-snappy\0data'],
  ['no compression named', '\0celery-compressed\0'],
  ['damaged data', '\0celery-compressed\0application/x-gzip\0data'],
])('fetchMany returns a DecodeError for a result with %s, and still returns the others', async (_, text) => {
  const backend = await open();
  await redis.command('SET', key('bad'), Buffer.from(text, 'latin1'));
  await backend.store({ taskId: 'good', state: 'SUCCESS', result: 1 });
  expect(await backend.fetchMany(['bad', 'good'])).toEqual([
    expect.any(DecodeError),
    expect.objectContaining({ status: 'SUCCESS' }),
  ]);
});

describe('result_compression', () => {
  test('an unknown compression throws ConfigError', async () => {
    await expect(open({ resultCompression: 'snappy' })).rejects.toThrow(ConfigError);
  });

  test('bzip2, which only Python can write, logs a warning and leaves results uncompressed', async () => {
    const backend = await open({ resultCompression: 'bzip2' });
    expect(log).toMatchObject([{ level: 'warn', message: expect.stringContaining('use gzip, brotli or zstd') }]);
    await backend.store({ taskId: 'a', state: 'SUCCESS', result: 1 });
    expect((await stored(key('a'))).toString()).toContain('"SUCCESS"');
  });

  test('compression is turned off with a warning if the URL has decode_responses', async () => {
    const backend = await open({ resultCompression: 'gzip', resultBackend: `${url}?decode_responses=true` });
    expect(log).toMatchObject([{ level: 'warn', message: expect.stringContaining('decode_responses') }]);
    await backend.store({ taskId: 'a', state: 'SUCCESS', result: 1 });
    expect((await stored(key('a'))).toString()).toContain('"SUCCESS"');
  });
});

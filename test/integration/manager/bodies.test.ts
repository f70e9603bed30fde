/** A job runs with exactly the values in the HTTP request body, or the request is rejected. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { Agent, request, type IncomingMessage } from 'node:http';
import { text as textOf } from 'node:stream/consumers';
import { brotliCompressSync, constants, deflateSync, gzipSync } from 'node:zlib';
import type { Celeriac } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi, tokenOf, type JobApi } from '../../support/job-api.ts';
import { until } from '../../support/until.ts';

const alice = keyOf('alice');

const redis = useRedis();
let api: JobApi;

function setUp(app: Celeriac): void {
  app.task('t.types', (...args: unknown[]) => args.map((arg) => `${typeof arg} ${String(arg)}`));
  app.task('t.one', (x: unknown) => x);
}

beforeAll(async () => {
  api = await startJobApi(redis.freshDb(), {}, setUp);
  autoClose(await startTestWorker(api.app, { concurrency: 2 }));
});

async function resultOf(id: string): Promise<unknown> {
  let job: Readonly<Record<string, unknown>> = {};
  await until('it to end', async () => {
    ({ body: job } = await api.ask(alice, 'GET', `/jobs/${id}`));
    return job['completed_at'] !== null;
  });
  return job['result'];
}

test('requests that offer HTTP/2 keep their bodies, their connection and their event stream', async () => {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  const offer = { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': 'AAMAAABk' };
  const send = async (
    method: string,
    path: string,
    ...chunks: string[]
  ): Promise<[isReused: boolean, text: string]> => {
    const headers = { ...alice, ...offer, 'content-type': 'application/json' };
    const sent = request(`${api.server.url}/api/v1${path}`, { method, headers, agent });
    for (const chunk of chunks.slice(0, -1)) sent.write(chunk);
    const [response] = (await once(sent.end(chunks.at(-1)), 'response')) as [IncomingMessage];
    return [sent.reusedSocket, await textOf(response)];
  };
  try {
    const [, whole] = await send('POST', '/jobs', '{"task_name": "t.one", "args": [1]}');
    const [isReused, chunked] = await send('POST', '/jobs', '{"task_name": "t.one", ', '"args": [2]}');
    const ids = [whole, chunked].map((text) => (JSON.parse(text) as { job_id: string }).job_id);
    expect([isReused, ...(await Promise.all(ids.map(resultOf)))]).toEqual([true, 1, 2]);
    expect((await send('GET', `/jobs/${ids[0]}/events`))[1]).toContain('event: job');
  } finally {
    agent.destroy();
  }
});

test('integers above 2^53 reach the task without losing precision', async () => {
  const body = '{"task_name": "t.types", "args": [9007199254740993, -123456789012345678901234567890, 1e3, 0.5]}';
  const { status, body: job } = await api.ask(alice, 'POST', '/jobs', body);
  expect(status).toBe(201);
  expect(await resultOf(job['job_id'] as string)).toEqual([
    'bigint 9007199254740993',
    'bigint -123456789012345678901234567890',
    'number 1000',
    'number 0.5',
  ]);
});

test('integers above 2^53 keep their precision in job events and as user ids', async () => {
  const body = '{"task_name": "t.one", "args": [9007199254740993], "user_id": 175928847299117063}';
  const { status, body: job } = await api.ask(keyOf('root'), 'POST', '/jobs', body);
  expect([status, job['user_id']]).toEqual([201, '175928847299117063']);
  const user = await tokenOf('175928847299117063');
  const { text } = await api.ask(user, 'GET', `/jobs/${job['job_id'] as string}/events`);
  expect(text).toContain('"result":"9007199254740993"');
  expect((await api.ask(user, 'GET', '/jobs')).body['count']).toBe(1);
});

test("a countdown of 0 does not override a job's eta", async () => {
  const eta = '2999-01-01T00:00:00+00:00';
  const { body } = await api.ask(alice, 'POST', '/jobs', { task_name: 't.one', args: [1], countdown: 0, eta });
  expect([body['status'], Date.parse(body['eta'] as string)]).toEqual(['scheduled', Date.parse(eta)]);
});

test('the API ignores a byte order mark, CRLF line endings and spaces around names', async () => {
  const body = '\uFEFF{\r\n"task_name": " t.one ",\r\n"args": [" 1 "], "job_type": "report "}';
  const { status, body: job } = await api.ask(alice, 'POST', '/jobs', body);
  expect([status, job['task_name'], job['job_type'], job['warnings']]).toEqual([201, 't.one', 'report', []]);
  expect(await resultOf(job['job_id'] as string)).toBe(' 1 ');
});

test('a body may contain a replacement character, but no invalid byte', async () => {
  const post = (text: string, encoding: BufferEncoding) =>
    api.ask(alice, 'POST', '/jobs', Buffer.from(`{"task_name": "t.one",\n"args": ["${text}"]}`, encoding));
  expect(await resultOf((await post('\uFFFD', 'utf8')).body['job_id'] as string)).toBe('\uFFFD');
  expect((await post('grüße', 'latin1')).body['errors']).toEqual([{ path: '', message: 'line 2 is not UTF-8' }]);
});

describe.each([
  ['gzip', gzipSync],
  ['deflate', deflateSync],
  ['br', brotliCompressSync],
])('a body that is compressed with %s', (encoding, compress: (text: string) => Buffer) => {
  const post = (body: Buffer) => api.ask({ ...alice, 'content-encoding': encoding }, 'POST', '/jobs', body);
  const jobOf = (text: string): string => JSON.stringify({ task_name: 't.one', args: [text] });

  test('creates its job', async () => {
    const text = 'grüße '.repeat(5000);
    const { status, body } = await post(compress(jobOf(text)));
    expect(status).toBe(201);
    expect(await resultOf(body['job_id'] as string)).toBe(text);
  });

  test('is rejected if it exceeds the limit after decompression', async () => {
    expect((await post(compress(jobOf('x'.repeat(3_000_000))))).status).toBe(413);
  });

  test('is not read if the role of the caller forbids the request', async () => {
    const statusOf = async (user: 'vera' | 'alice' | 'root', path: string) =>
      (await api.ask({ ...keyOf(user), 'content-encoding': encoding }, 'POST', path, Buffer.from('broken'))).status;
    expect([await statusOf('vera', '/jobs'), await statusOf('alice', '/cluster/queues/celery/pause')]).toEqual([
      403, 403,
    ]);
    expect(await statusOf('root', '/cluster/queues/celery/pause')).toBe(400);
  });

  test('is rejected with the reason if it is cut off or not compressed', async () => {
    for (const bytes of [compress(jobOf('x')).subarray(0, -5), Buffer.from(jobOf('x'))]) {
      const { status, body } = await post(bytes);
      expect([status, body['detail']]).toEqual([
        400,
        expect.stringContaining('not compressed as its Content-Encoding'),
      ]);
    }
  });
});

test('concurrent brotli bodies that inflate past the limit do not each take a window of 16 MiB', async () => {
  const params = { [constants.BROTLI_PARAM_QUALITY]: 2, [constants.BROTLI_PARAM_LGWIN]: 24 };
  const body = brotliCompressSync(Buffer.alloc(20e6, ' '), { params });
  const before = process.memoryUsage.rss();
  let peak = before;
  const post = async (): Promise<number> => {
    const { status } = await api.ask({ ...alice, 'content-encoding': 'br' }, 'POST', '/jobs', body);
    peak = Math.max(peak, process.memoryUsage.rss());
    return status;
  };
  expect(new Set(await Promise.all(Array.from({ length: 40 }, post)))).toEqual(new Set([413]));
  expect((peak - before) / 2 ** 20).toBeLessThan(200);
});

test.each([
  ["{'task_name': 't.one'}", 'at character 1: expected a key in double quotes'],
  ['{"task_name": "t.one", "args": [True]}', 'at character 32: expected a value'],
  ['{"task_name": "t.one",}', 'at character 22: expected a key in double quotes'],
])('the invalid JSON %s is rejected with its place', async (text, place) => {
  const { status, body } = await api.ask(alice, 'POST', '/jobs', text);
  expect([status, body['errors']]).toEqual([400, [{ path: '', message: expect.stringContaining(place) }]]);
});

test.each([
  [{ taskName: 't.one' }, 'taskName', 'did you mean "task_name"?'],
  [{ task_name: 't.one', arg: [1] }, 'arg', 'did you mean "args"?'],
  [{ task_name: 't.one', eta: '2026-12-31 10:00' }, 'eta', 'such as 2026-12-31T23:59:00+01:00'],
  [{ task_name: ' ' }, 'task_name', 'must not be blank'],
])('the job %j is rejected with a hint', async (job, path, advice) => {
  const { body } = await api.ask(alice, 'POST', '/jobs', job);
  expect(body['errors']).toContainEqual({ path, message: expect.stringContaining(advice) });
});

test('an empty task name produces exactly one validation error', async () => {
  const { body } = await api.ask(alice, 'POST', '/jobs', { task_name: '' });
  expect(body['errors']).toEqual([{ path: 'task_name', message: expect.any(String) }]);
});

test('null in an optional field is treated as omitted', async () => {
  const job = {
    task_name: 't.one',
    args: [1],
    queue: null,
    metadata: null,
    priority: null,
    eta: null,
    time_limit: null,
  };
  const { status, body } = await api.ask(alice, 'POST', '/jobs', job);
  expect([status, body['user_id']]).toEqual([201, 'alice']);
  expect(await resultOf(body['job_id'] as string)).toBe(1);
});

test.each([
  ['a number too large for a double', '{"task_name": "t.one", "args": [{"x": [1e999]}]}', 'args.0.x.0'],
  ['NaN', '{"task_name": "t.one", "args": [NaN]}', 'args.0'],
  ['metadata that is nested too deeply', `{"task_name": "t.one", "args": [1], "metadata": ${nested(99)}}`, 'metadata'],
  ['an unknown __type__', '{"task_name": "t.one", "args": [{"__type__": "x", "__value__": 1}]}', ''],
  ['an expiry before its countdown', '{"task_name": "t.one", "args": [1], "countdown": 60, "expires": 5}', 'expires'],
  ['null', 'null', ''],
  ['null in place of a string', '{"task_name": null}', 'task_name'],
  ['an invalid user_id', '{"task_name": "t.one", "args": [1], "metadata": {"user_id": [1]}}', 'metadata.user_id'],
])('a request body with %s is rejected, with the path of the error', async (what, text, path) => {
  const { status, body } = await api.ask(alice, 'POST', '/jobs', text);
  expect(status).toBe(400);
  const [fault] = body['errors'] as { path: string; message: string }[];
  expect(fault?.path).toBe(path);
  if (what.startsWith('null')) expect(fault?.message).toContain('null');
});

/** Returns the JSON text of an object that is nested `levels` deep. */
function nested(levels: number): string {
  return `${'{"a": '.repeat(levels)}1${'}'.repeat(levels)}`;
}

test('a job runs with metadata at the maximum nesting depth', async () => {
  const { status, body } = await api.ask(
    alice,
    'POST',
    '/jobs',
    `{"task_name": "t.one", "args": [1], "metadata": ${nested(98)}}`,
  );
  expect(status).toBe(201);
  expect(await resultOf(body['job_id'] as string)).toBe(1);
});

test('a rejected request does not use up its idempotency key', async () => {
  const once = { ...alice, 'idempotency-key': 'mended' };
  expect((await api.ask(once, 'POST', '/jobs', { task_name: 't.one', args: [] })).status).toBe(400);
  expect((await api.ask(once, 'POST', '/jobs', { task_name: 't.one', args: [1] })).status).toBe(201);
});

test("a repeated idempotent request returns its job, even after the job's expiry time has passed", async () => {
  const once = { ...alice, 'idempotency-key': 'late' };
  const expires = new Date(Date.now() + 1000);
  const job = { task_name: 't.one', args: [1], expires: expires.toISOString() };
  const first = await api.ask(once, 'POST', '/jobs', job);
  await until('its time to be over', () => Date.now() > expires.getTime());
  const again = await api.ask(once, 'POST', '/jobs', job);
  expect([again.status, again.body['job_id']]).toEqual([201, first.body['job_id']]);
  expect(again.headers.get('idempotent-replayed')).toBe('true');
  expect((await api.ask(alice, 'POST', '/jobs', job)).status).toBe(400);
});

test('user_id may be a number, and null means the caller', async () => {
  const user = await tokenOf('42');
  const claims = [
    { user_id: 42 },
    { user_id: '42' },
    { user_id: null },
    { metadata: { user_id: 42 } },
    { metadata: { user_id: null } },
  ];
  for (const claim of claims) {
    const { status, body } = await api.ask(user, 'POST', '/jobs', { task_name: 't.one', args: [1], ...claim });
    expect([claim, status, body['user_id']]).toEqual([claim, 201, '42']);
    expect((await api.ask(user, 'GET', `/jobs/${body['job_id'] as string}`)).status).toBe(200);
  }
  expect((await api.ask(user, 'GET', '/jobs?user_id=42')).body['total']).toBe(claims.length);
  expect((await api.ask(user, 'POST', '/jobs', { task_name: 't.one', args: [1], user_id: 43 })).status).toBe(403);
});

/** A worker refuses content that would exhaust its heap before it decodes it, and reads whatever a sender accepts. */
import { join } from 'node:path';
import { deflateSync } from 'node:zlib';
import { beforeAll, describe, expect, jest, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { READ_TAIL, TAKE } from '../../../src/broker/fetching/scripts.ts';
import { withPosition } from '../../../src/broker/holding/position.ts';
import { Celeriac, chain, chord, JobManager } from '../../../src/index.ts';
import { encodeEnvelope, type Envelope } from '../../../src/protocol/envelope.ts';
import { parsableJson } from '../../../src/protocol/serializers/json-limits.ts';
import { DecodeMemory } from '../../../src/protocol/values/decode-memory.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { calls, Proxy } from '../../support/proxy.ts';
import { releaseTest } from '../../support/release-run.ts';
import { until } from '../../support/until.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'small-heap.mjs');
const WAIT = { timeout: 60 };
const TOO_LARGE = 'Send less data, or give the process a larger heap';

const server = useRedis();
let client: Celeriac;
let worker: Awaited<ReturnType<typeof startWorker>>;

beforeAll(async () => {
  const url = server.freshDb();
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  const settings = { accept_content: ['json', 'yaml', 'msgpack', 'pickle'] };
  const env = { NODE_OPTIONS: '--max-old-space-size=256' };
  worker = await startWorker({ broker: url }, { app: APP, args: ['--without-mingle', '-c', '4'], settings, env });
});

function push(message: Pick<Envelope, 'body' | 'contentType' | 'headers'>): Promise<unknown> {
  const properties = {
    delivery_info: { exchange: '', routing_key: 'celery' },
    body_encoding: 'base64',
    delivery_tag: message.headers['id'],
  };
  const text = encodeEnvelope({ ...message, contentEncoding: 'binary', properties });
  return client.broker.command('LPUSH', 'celery', text);
}

const nest = (levels: number): unknown => Array.from({ length: levels }).reduce((inner) => [inner], 1);

/** A count of nine million, in the four bytes of msgpack's array. */
const NINE_MILLION = '\x00\x89\x54\x40';
/** Returns 1.5 million rows, each with a key of its own that has 8 characters. */
const ownKeys = (row: (key: string) => string): string =>
  Array.from({ length: 1.5e6 }, (_, at) => row(`k${1e6 + at}`)).join('');

test.each([
  ['deep JSON', 'json', () => '['.repeat(1e7) + ']'.repeat(1e7), 'JSON is nested more than 512 levels deep'],
  ['short, deep JSON', 'json', () => '['.repeat(900) + ']'.repeat(900), 'JSON is nested more than 512 levels deep'],
  ['deep YAML', 'x-yaml', () => '['.repeat(600) + ']'.repeat(600), 'YAML is nested more than 512 levels deep'],
  ['deep msgpack', 'x-msgpack', () => `${'\x91'.repeat(600)}\x01`, 'msgpack is nested more than 512 levels deep'],
  ['wide JSON', 'json', () => `[[[${'{},'.repeat(9e6)}1]], {}, {}]`, TOO_LARGE],
  ['JSON for the slow parser', 'json', () => `[[[NaN,${'{"a":1},'.repeat(4e6)}1]], {}, {}]`, TOO_LARGE],
  ['JSON with many keys', 'json', () => `[[[${ownKeys((key) => `{"${key}":1},`)}1]], {}, {}]`, TOO_LARGE],
  [
    'msgpack with many keys',
    'x-msgpack',
    () => `\xdd\x00\x16\xe3\x60${ownKeys((key) => `\x81\xa8${key}\x01`)}`,
    TOO_LARGE,
  ],
  [
    'a pickle with many keys',
    'x-python-serialize',
    () => `\x80\x04](${ownKeys((key) => `}\x8c\x08${key}Ns`)}e.`,
    TOO_LARGE,
  ],
  ['YAML', 'x-yaml', () => '- 1\n'.repeat(1.1e6), TOO_LARGE],
  ['YAML of errors', 'x-yaml', () => `a: 1\n${']'.repeat(3e5)}`, 'invalid YAML'],
  ['msgpack', 'x-msgpack', () => `\xdd${NINE_MILLION}${'\x80'.repeat(9e6)}`, TOO_LARGE],
  ['a pickled class', 'x-python-serialize', () => '\x80\x02cshop\nOrder\n)\x81.', 'contains the class "shop.Order"'],
  ['an unknown type', 'json', () => '[[{"__type__": "money", "__value__": 1}], {}, {}]', 'unknown __type__ "money"'],
  ['a pickle', 'x-python-serialize', () => `\x80\x04](${'}'.repeat(9e6)}e.`, TOO_LARGE],
])('%s becomes a dead letter, and the task beside it goes on', async (id, type, content, reason) => {
  const neighbor = await client.sendTask('waits');
  await push({
    body: deflateSync(Buffer.from(content(), 'latin1')).toString('base64'),
    contentType: `application/${type}`,
    headers: { task: 'early', id, compression: 'application/x-gzip' },
  });
  await until('a dead letter', async () => (await client.deadLetters.list()).length > 0);
  expect(await client.deadLetters.list()).toMatchObject([{ taskId: id, reason: expect.stringContaining(reason) }]);
  // As in Celery, invalid content leaves no result.
  expect(await client.asyncResult(id).meta()).toMatchObject(
    reason === 'invalid YAML'
      ? { status: 'PENDING' }
      : { status: 'FAILURE', result: { exc_type: 'DecodeError', exc_message: [expect.stringContaining(reason)] } },
  );
  await client.deadLetters.discard('all');
  await client.sendTask('rings');
  expect(await neighbor.get(WAIT)).toBe('woken');
});

test('a refused task fails its chain', async () => {
  const rows = Array.from({ length: 4e6 }, () => ({}));
  const first = client.signature('early', { args: [rows], compression: 'zlib' });
  const last = await chain(first, client.signature('early')).applyAsync();
  await expect(last.get(WAIT)).rejects.toThrow(TOO_LARGE);
  await until('a dead letter', async () => (await client.deadLetters.discard('all')).length > 0);
  expect((await last.meta()).status).toBe('FAILURE');
});

test('a task with an unknown type fails its chain', async () => {
  const first = client.signature('early', { args: [{ __type__: 'money', __value__: 1 }] });
  const last = await chain(first, client.signature('early')).applyAsync();
  await expect(last.get({ ...WAIT, followParents: false })).rejects.toThrow('unknown __type__ "money"');
  await until('a dead letter', async () => (await client.deadLetters.discard('all')).length > 0);
});

test('a task with a pickled class fails its chain', async () => {
  // Python: pickle.dumps(((Order(),), {}, {'chain': [{'task': 'early', 'options': {'task_id': 'after pickle'}}]}), 2)
  const content =
    'gAJjX19tYWluX18KT3JkZXIKcQApgXEBhXECfXEDfXEEWAUAAABjaGFpbnEFXXEGfXEHKFgEAAAAdGFza3EIWAUAAABlYXJseXEJWAcAAABvcHRpb25zcQp9cQtYBwAAAHRhc2tfaWRxDFgMAAAAYWZ0ZXIgcGlja2xlcQ1zdWFzh3EOLg==';
  await push({
    body: content,
    contentType: 'application/x-python-serialize',
    headers: { task: 'early', id: 'pickle' },
  });
  await until('a dead letter', async () => (await client.deadLetters.discard('all')).length > 0);
  await expect(client.asyncResult('after pickle').get({ timeout: 5 })).rejects.toThrow('the class "__main__.Order"');
});

releaseTest.each(['yaml', 'msgpack'])('a refused task in %s fails its chain', async (serializer) => {
  const rows = Array.from({ length: serializer === 'yaml' ? 3e5 : 4e6 }, () => ({}));
  const first = client.signature('early', { args: [rows], serializer, compression: 'zlib' });
  const last = await chain(first, client.signature('early', { args: ['a\n- b'] })).applyAsync();
  await until('a dead letter', async () => (await client.deadLetters.discard('all')).length > 0);
  expect((await last.meta()).status).toBe('FAILURE');
});

releaseTest('a message that is too large to parse fails its chain', async () => {
  const first = client.signature('early', { args: ['x'.repeat(100e6)] });
  const last = await chain(first, client.signature('early')).applyAsync();
  const { quarantine } = new BrokerKeys();
  await until('a dead letter', async () => (await client.broker.command('XLEN', quarantine)) === 1);
  await client.broker.command('DEL', quarantine);
  await expect(last.get({ timeout: 5, followParents: false })).rejects.toThrow('can parse at most');
});

describe('a message over celeriac_max_message_bytes', () => {
  const OVER = 'over celeriac_max_message_bytes (100000)';
  const OWN = { timeout: 5, followParents: false };
  /** Longer than the part of a message that the worker reads. */
  const LARGE = 'x'.repeat(5e6);
  let sender: Celeriac;
  let proxy: Proxy;
  const early = (arg: unknown, options = {}) => sender.signature('early', { args: [arg], ...options });
  const deadLetter = () => until('a dead letter', async () => (await sender.deadLetters.discard('all')).length > 0);

  beforeAll(async () => {
    const url = server.freshDb();
    sender = autoClose(new Celeriac('sender', { brokerUrl: url, resultBackend: url }));
    const settings = { accept_content: ['json', 'yaml', 'msgpack'], celeriac_max_message_bytes: 100_000 };
    proxy = await Proxy.start(url);
    await startWorker({ broker: proxy.url }, { app: APP, args: ['--without-mingle'], settings });
  });

  test.each([
    ['json', 200_000],
    ['json', LARGE.length],
    ['json', LARGE.length + 1],
    ['json', LARGE.length + 2],
    ['yaml', LARGE.length],
    ['msgpack', LARGE.length],
  ])('fails its task and chain (%s, %i bytes)', async (serializer, size) => {
    const last = await chain(early('x'.repeat(size), { serializer }), early(['}]', '"{', '\\', 'é'])).applyAsync();
    await deadLetter();
    await expect(last.parent?.get(OWN)).rejects.toThrow(OVER);
    await expect(last.get(OWN)).rejects.toThrow(OVER);
  });

  test.each([
    ['take', TAKE],
    ['read-tail', READ_TAIL],
  ])('fails its chain if the reply of %s is lost', async (_name, script) => {
    const losing = proxy.lose('reply', (command, reply) => calls(script)(command) && (reply?.length ?? 0) > 50);
    const last = await chain(early(LARGE), early('small')).applyAsync();
    await losing;
    await deadLetter();
    await expect(last.get(OWN)).rejects.toThrow(OVER);
  });

  test('fails its chord', async () => {
    const body = await chord([early('small'), early(LARGE)], sender.signature('early')).applyAsync();
    await deadLetter();
    await expect(body.get(OWN)).rejects.toThrow(OVER);
  });

  test('fails its task if the rest of its chain is the large part', async () => {
    const last = await chain(early('small'), early(LARGE)).applyAsync();
    await deadLetter();
    await expect(last.get({ timeout: 5 })).rejects.toThrow(OVER);
  });

  test('fails its task if only the decompressed body is too large', async () => {
    const result = await early(LARGE, { compression: 'zlib' }).applyAsync();
    await deadLetter();
    await expect(result.get(OWN)).rejects.toThrow('decompresses to more than 100000 bytes');
  });

  const text = (id: string, contentType: string | null = 'application/json'): string =>
    encodeEnvelope({
      body: 'A'.repeat(200_000),
      contentType,
      contentEncoding: 'utf-8',
      headers: { task: 'early', id },
      properties: { body_encoding: 'base64', delivery_tag: id },
    });

  test.each([
    ['a position', 'FAILURE', (id: string) => withPosition(text(id), 1e15)],
    ['compact JSON', 'FAILURE', (id: string) => JSON.stringify(JSON.parse(text(id)))],
    ['a refused content type', 'PENDING', (id: string) => text(id, 'application/x-python-serialize')],
    ['the content type of signed messages', 'PENDING', (id: string) => text(id, 'application/data')],
    ['no content type', 'PENDING', (id: string) => text(id, null)],
    ['a truncated envelope', 'PENDING', (id: string) => text(id).slice(0, -1)],
    ['an endless body', 'PENDING', (id: string) => text(id).slice(0, 150_000)],
    ['an invalid header', 'PENDING', (id: string) => text(id).replace('"early"', '[]')],
  ])('with %s leaves its task %s, and the worker goes on', async (id, status, make) => {
    await sender.broker.command('LPUSH', 'celery', make(id));
    await deadLetter();
    expect(await sender.asyncResult(id).state()).toBe(status);
    expect(await (await early('next').applyAsync()).get(WAIT)).toBe(4);
  });
});

releaseTest.each([
  ['json', 'FAILURE'],
  ['x-other', 'PENDING'],
  ['data', 'PENDING'],
])('a message in %s that is too large to parse leaves its task %s, and is kept whole', async (type, status) => {
  const [id, body] = [`huge ${type}`, 'A'.repeat(130e6)];
  await push({ body, contentType: `application/${type}`, headers: { task: 'early', id } });
  const { quarantine } = new BrokerKeys();
  await until('a dead letter', async () => (await client.broker.command('XLEN', quarantine)) === 1);
  expect(await client.asyncResult(id).state()).toBe(status);
  expect(await client.broker.command('MEMORY', 'USAGE', quarantine, 'SAMPLES', 0)).toBeGreaterThan(body.length);
  await client.broker.command('DEL', quarantine);
});

test('small rows count as little as they take', () => {
  const reserve = jest.spyOn(DecodeMemory.prototype, 'reserve');
  parsableJson(Buffer.from(JSON.stringify(Array.from({ length: 20_000 }, () => ({ id: 1, ok: true })))));
  const bytes = reserve.mock.calls.reduce((sum, [each]) => sum + each, 0);
  reserve.mockRestore();
  expect(Math.round(bytes / 20_000)).toBe(48);
});

test.each(['json', 'msgpack', 'pickle'])('rows whose keys are numbers are run in %s', async (serializer) => {
  // A date needs the slow parser of JSON.
  const rows = [new Date(), ...Array.from({ length: 70_000 }, () => ({ 200: 5, 404: 1, 500: 2 }))].slice(
    serializer === 'json' ? 0 : 1,
  );
  expect(await (await client.sendTask('early', { args: [rows], serializer })).get(WAIT)).toBe(rows.length);
});

test('a large message that fits is run, whatever brackets and quotes its strings have', async () => {
  const rows = Array.from({ length: 100_000 }, (_, id) => ({ id, text: '\\"[{\\' }));
  expect(await (await client.sendTask('early', { args: [rows] })).get(WAIT)).toBe(rows.length);
});

test.each(['json', 'yaml', 'msgpack', 'pickle'])('the deepest call that %s accepts is run', async (serializer) => {
  // The body and its list of arguments are two levels.
  await expect(client.sendTask('early', { args: [nest(511)], serializer })).rejects.toThrow('more than 512 levels');
  expect(await (await client.sendTask('early', { args: [nest(510)], serializer })).get(WAIT)).toBe(1);
});

test('a result of 512 levels can be read, and a deeper one fails its task', async () => {
  expect(await (await client.sendTask('nests', { args: [512] })).get(WAIT)).toEqual(nest(512));
  await expect((await client.sendTask('nests', { args: [513] })).get(WAIT)).rejects.toThrow('more than 512 levels');
});

test('the deepest header that a sender accepts is read, and a job with deeper metadata is not created', async () => {
  const send = (levels: number) => client.sendTask('early', { args: [[]], headers: { deep: nest(levels) } });
  expect(await (await send(98)).get(WAIT)).toBe(0);
  await expect(send(99)).rejects.toThrow('nested more than 98 levels');
  const jobs = new JobManager(client);
  const creating = jobs.createJob('early', { args: [[]], jobId: 'deep', metadata: { deep: nest(98) } });
  await expect(creating).rejects.toThrow('nested more than 98 levels');
  expect(await jobs.findJob('deep')).toBeNull();
});

test.each([
  ['an unregistered task', 'missing', 'json', 'Received unregistered task'],
  ['a refused content type', 'early', 'x-other', 'is not in accept_content'],
  ['invalid content', 'early', 'x-msgpack', 'invalid msgpack'],
])('the log of %s leaves its arguments to the dead letter', async (id, task, type, line) => {
  const body = Buffer.from('[["hunter2"], {}, {}]').toString('base64');
  const from = worker.output().length;
  await push({ body, contentType: `application/${type}`, headers: { task, id, argsrepr: "('hunter2',)" } });
  await until('a dead letter', async () => (await client.deadLetters.discard('all')).length > 0);
  await until('the line is logged', () => worker.output().includes(line, from));
  expect(worker.output()).not.toContain(body);
  expect(worker.output()).not.toContain('hunter2');
});

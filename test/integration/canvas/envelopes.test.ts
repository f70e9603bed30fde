/**
 * For each recorded canvas, celeriac sends the same messages as Celery did. Ids are normalized by order of appearance.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import {
  Celeriac,
  chain,
  chord,
  group,
  type AnySignature,
  type ResultBase,
  type StampingVisitor,
} from '../../../src/index.ts';
import { openRedis } from '../../../src/redis/connection/connection.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';
import { readRecording, type EnvelopeCase } from '../../golden/recordings.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';

const redis = useRedis();
let port: RedisPort;
let app: Celeriac;

beforeAll(() => {
  const url = redis.freshDb();
  port = autoClose(openRedis(parseRedisTarget(url)));
  app = autoClose(new Celeriac('producer', { brokerUrl: url, resultBackend: url }));
  for (const name of ['t.err_old', 't.tsum', 't.ident', 't.echo', 't.fail'])
    app.task(name, { params: ['x?'] }, () => null);
  for (const name of ['t.add', 't.mul']) app.task(name, (x: number, y: number) => x + y);
  app.task('t.err_new', (_request: unknown, _exc: unknown, _traceback: unknown) => null);
});

const s = (task: string, ...args: unknown[]): AnySignature => app.signature(`t.${task}`, { args });
const add = (...args: unknown[]): AnySignature => s('add', ...args);
const TID = '11111111-1111-4111-8111-111111111111';
const send = (task: string, options: object): Promise<unknown> => app.signature(`t.${task}`).applyAsync(options);

const byTask: StampingVisitor = {
  onSignature: (signature) => ({ mtask: `stamp-${signature.task}`, stamped_headers: ['mtask'] }),
};

const CASES: Record<string, () => Promise<unknown>> = {
  'link single': () => send('add', { args: [1, 2], link: s('mul', 3) }),
  'link list + immutable': () =>
    send('add', { args: [1, 2], link: [s('mul', 3), app.signature('t.ident', { args: ['x'], immutable: true })] }),
  link_error: () => send('add', { args: [1, 2], linkError: [s('err_old'), s('err_new')] }),
  'link with options (queue, countdown, priority)': () =>
    send('add', { args: [1, 2], link: s('mul', 3).set({ queue: 'q2', countdown: 5, priority: 3 }) }),
  'chain of 3': () => chain(add(1, 2), s('mul', 3), s('ident')).applyAsync(),
  'chain with link/link_error': () =>
    chain(add(1, 2), s('mul', 3)).applyAsync({ link: s('ident'), linkError: s('err_old') }),
  'chain with root options (priority, queue, headers)': () =>
    chain(add(1, 2), s('mul', 3)).applyAsync({ priority: 4, queue: 'q2', headers: { h: 1 } }),
  'chain with countdown': () => chain(add(1, 2), s('mul', 3)).applyAsync({ countdown: 7 }),
  'chain with expires': () => chain(add(1, 2), s('mul', 3)).applyAsync({ expires: 60 }),
  'chain task_id': () => chain(add(1, 2), s('mul', 3)).applyAsync({ taskId: TID }),
  'group of 3': () => group([0, 1, 2].map((i) => add(i, i))).applyAsync(),
  'group of chains': () => group([0, 1].map((i) => chain(add(i, i), s('mul', 2)))).applyAsync(),
  'nested group': () => group(add(1, 1), group(add(2, 2), add(3, 3))).applyAsync(),
  'group countdown': () => group([0, 1].map((i) => add(i, i))).applyAsync({ countdown: 9 }),
  'chord simple': () =>
    chord(
      [0, 1, 2].map((i) => add(i, i)),
      s('tsum'),
    ).applyAsync(),
  'chord single header task': () => chord([add(1, 1)], s('tsum')).applyAsync(),
  'chord empty header': () => chord([], s('tsum')).applyAsync(),
  'chord with link_error on body': () => chord([add(1, 1), s('fail')], s('tsum').onError(s('err_old'))).applyAsync(),
  'chord body is chain': () => chord([add(1, 1), add(2, 2)], chain(s('tsum'), s('mul', 2))).applyAsync(),
  'chord body is group': () => chord([add(1, 1), add(2, 2)], group(s('tsum'), s('tsum'))).applyAsync(),
  'chord header with chain': () => chord([chain(add(1, 1), s('mul', 2)), add(2, 2)], s('tsum')).applyAsync(),
  'chord header with nested group': () => chord([group(add(1, 1), add(2, 2)), add(3, 3)], s('tsum')).applyAsync(),
  'chord header with nested chord': () =>
    chord([chord([add(1, 1), add(2, 2)], s('tsum')), add(3, 3)], s('tsum')).applyAsync(),
  'chain task|group|task (auto chord)': () => chain(add(1, 1), group(s('mul', 2), s('mul', 3)), s('tsum')).applyAsync(),
  'chain group|task (auto chord)': () => group(add(1, 1), add(2, 2)).pipe(s('tsum')).applyAsync(),
  'chain group|group': () =>
    group(add(1, 1), add(2, 2))
      .pipe(group(s('tsum'), s('tsum')))
      .applyAsync(),
  'chain group|task|task (body becomes chain)': () =>
    group(add(1, 1), add(2, 2)).pipe(s('tsum')).pipe(s('mul', 2)).applyAsync(),
  'chain task|group (trailing group)': () => chain(add(1, 1), group(s('mul', 2), s('mul', 3))).applyAsync(),
  'chain of chords': () =>
    chain(group(add(1, 1), add(2, 2)), s('tsum'), group(s('mul', 2), s('mul', 3)), s('tsum')).applyAsync(),
  'stamp visitor single': () => add(1, 2).stamp(byTask).applyAsync(),
  'stamp visitor without stamped_headers (all keys are stamps)': () =>
    add(1, 2)
      .stamp({ onSignature: () => ({ a: 1, b: ['x', 'y'] }) })
      .applyAsync(),
  'stamp by kwargs': () =>
    add(1, 2)
      .stamp({ customer: 'c1', tier: ['gold', 'vip'] })
      .applyAsync(),
  'stamp visitor chain': () => chain(add(1, 2), s('mul', 3)).stamp(byTask).applyAsync(),
  'stamp visitor group': () =>
    group(add(1, 2), s('mul', 3, 3))
      .stamp(byTask)
      .applyAsync(),
  'stamp visitor chord': () =>
    chord([add(1, 2), add(3, 3)], s('tsum'))
      .stamp(byTask)
      .applyAsync(),
  'stamped_headers via apply_async': () =>
    send('add', { args: [1, 2], stampedHeaders: ['cust'], stamps: { cust: ['c9'] } }),
  'signature passed as argument': () => send('echo', { args: [add(1, 2)] }),
};

interface Message {
  readonly list: string;
  readonly headers: Record<string, unknown>;
  readonly body: unknown;
  readonly properties: Record<string, unknown>;
}

const UUID = /[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}/g;
const TIME = /\d{4}-\d\d-\d\dT[\d:.]+\+00:00/g;

/** Normalizes the values that depend on the run instead of the canvas. */
function normalised(messages: readonly Message[], sizes: Record<string, string>, resultId: string | null): unknown {
  const names = new Map<string, string>();
  const plain = messages.map(({ list, headers, body, properties }) => {
    const { lang: _lang, origin: _origin, ...restHeaders } = headers;
    const { delivery_tag: _tag, reply_to: _replyTo, expiration, ...restProperties } = properties;
    return {
      list,
      headers: restHeaders,
      body: withoutReplyTo(body),
      properties: { ...restProperties, expires: expiration !== undefined },
    };
  });
  const text = JSON.stringify([plain, sizes, resultId])
    .replace(UUID, (id) => names.get(id) ?? (names.set(id, `id${names.size}`), `id${names.size - 1}`))
    .replace(TIME, 'time');
  return JSON.parse(text);
}

function withoutReplyTo(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutReplyTo);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, item]) => [
      name,
      name === 'reply_to'
        ? 'reply'
        : name === 'stamped_headers' && Array.isArray(item)
          ? item.toSorted()
          : withoutReplyTo(item),
    ]),
  );
}

function read(list: string, raw: string): Message {
  const envelope = JSON.parse(raw) as { headers: Message['headers']; body: string; properties: Message['properties'] };
  const { headers, properties } = envelope;
  const stamped = headers['stamped_headers'];
  if (Array.isArray(stamped)) headers['stamped_headers'] = stamped.toSorted();
  return { list, headers, properties, body: JSON.parse(Buffer.from(envelope.body, 'base64').toString()) };
}

/** The recordings of Celery 5.6.3, replaced by those of 5.7.0 where the two differ. */
const recordings = new Map(
  ['envelopes', 'canvas-envelopes-5.7']
    .flatMap((name) => readRecording<EnvelopeCase & { result_id: string | null }>(name))
    .map((each) => [each.case, each]),
);

describe('canvas messages', () => {
  test.each(Object.entries(CASES))('celeriac sends the same messages as Celery for: %s', async (name, compose) => {
    await port.command('FLUSHDB');
    const result = (await compose()) as ResultBase;
    const recorded = recordings.get(name);
    if (recorded === undefined) throw new Error(`no recording "${name}"`);
    const lists = recorded.keys.filter(({ type }) => type === 'list').map(({ key }) => key);
    const theirs = recorded.keys.flatMap(({ key, entries = [] }) => entries.map(({ raw }) => read(key, raw)).reverse());
    const ours: Message[] = [];
    for (const list of lists) {
      const entries = (await port.command('LRANGE', list, 0, -1)) as string[];
      ours.push(...entries.map((raw) => read(list, raw)).reverse());
    }
    const theirSizes = Object.fromEntries(
      recorded.keys
        .filter(({ type }) => type === 'string')
        .map((key) => [key.key, (key as unknown as { value: string }).value]),
    );
    const keys = ((await port.command('KEYS', 'celery-taskset-meta-*')) as string[]).toSorted();
    const ourSizes: Record<string, string> = {};
    for (const key of keys) ourSizes[key] = (await port.command('GET', key)) as string;
    // celeriac sends a nested chord's tasks concurrently with the others, so their order differs from Celery's.
    if (name === 'chord header with nested chord') for (const list of [ours, theirs]) list.sort(byArguments);
    expect(sorted(normalised(ours, ourSizes, result.id))).toEqual(
      sorted(normalised(theirs, theirSizes, recorded.result_id)),
    );
    for (const key of keys) expect(await port.command('TTL', key)).toBeGreaterThan(86_000);
  });
});

const byArguments = (a: Message, b: Message): number =>
  String(a.headers['argsrepr']).localeCompare(String(b.headers['argsrepr']));

/** Sorts the chord sizes, whose order varies. */
function sorted(value: unknown): unknown {
  const [messages, sizes, id] = value as [unknown, Record<string, string>, unknown];
  return [messages, Object.entries(sizes).toSorted(), id];
}

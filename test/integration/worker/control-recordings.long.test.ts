/**
 * Replays each remote control request recorded with a Python worker, byte for byte, to a celeriac worker in the same
 * state. The reply must match the recording in envelope, fields and wording.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/app/app.ts';
import { loads } from '../../../src/protocol/serializers/json.ts';
import type { RedisPort, SubscriberPort } from '../../../src/redis/base/port.ts';
import { openSubscriber } from '../../../src/redis/connection/subscriber.ts';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';
import { readRecording, type Recorded } from '../../golden/recordings.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose } from '../../support/fixture.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { startServer, type TestServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

interface Sent {
  readonly dir: 'request' | 'reply' | 'event';
  readonly channel?: string;
  readonly key?: string;
  readonly raw: string;
  readonly body_decoded: Recorded;
}
interface Exchange {
  readonly command: string;
  readonly traffic?: readonly Sent[];
}

const exchanges = readRecording<Exchange>('control', loads);
/** Returns the recorded exchanges from the command `first` through the command `last`. */
const session = (first: string, last: string): readonly Exchange[] =>
  exchanges.slice(
    exchanges.findIndex(({ command }) => command === first),
    exchanges.findIndex(({ command }) => command === last) + 1,
  );
const argumentsOf = (name: string): Recorded =>
  exchanges.find(({ command }) => command === name)?.traffic?.[0]?.body_decoded['arguments'] as Recorded;
/** Returns the task ids in a recorded reply. */
const recordedIds = (name: string): string[] =>
  [
    ...JSON.stringify(exchanges.find(({ command }) => command === name)?.traffic?.[1]?.body_decoded).matchAll(
      /"id":"([^"]+)/gu,
    ),
  ].map(([, id = '']) => id);

/** The exchanges in which celeriac differs. See docs/reference/compat.md for the reasons. */
const DIFFERS: ReadonlySet<string> = new Set([
  // To JavaScript 1000 and 1000.0 are one number.
  'hello with integer timestamp',
  'revoked after integer-timestamp hello (not merged)',
  // celeriac takes a heap snapshot, while the recorded Python worker lacked the library.
  'objgraph (library missing)',
]);

let server: TestServer;
let broker: string;
let redis: RedisPort;
let listener: SubscriberPort;
let app: Celeriac;
const events: Recorded[] = [];

beforeAll(async () => {
  server = await startServer();
  // The requests go to the channels of database 0.
  broker = `${server.url}/0`;
  redis = testPort(broker);
  app = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker }));
  listener = autoClose(openSubscriber(parseRedisTarget(broker)));
  listener.onMessage((_channel, payload) => {
    const { body } = JSON.parse(payload.toString()) as { readonly body: string };
    events.push(...[JSON.parse(Buffer.from(body, 'base64').toString()) as Recorded].flat());
  });
  await listener.psubscribe('/0.celeryev/*');
});

const start = (name: string, ...args: string[]): Promise<RunningWorker> =>
  startWorker(
    { broker },
    { app: join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'recorded.mjs'), args: ['-n', name, ...args] },
  );

/** Sends a recorded request. Returns the reply's envelope and body, or undefined if no reply was recorded. */
async function replay({ traffic = [] }: Exchange): Promise<[envelope: Recorded, body: Recorded] | undefined> {
  const [request] = traffic;
  if (request?.channel === undefined) throw new Error('no request was recorded');
  const key = traffic.find(({ dir }) => dir === 'reply')?.key;
  if (key === undefined) {
    await redis.command('PUBLISH', request.channel, request.raw);
    return undefined;
  }
  const binding = ['_kombu.binding.reply.celery.pidbox', `${key.split('.')[0] ?? ''}\x06\x16\x06\x16${key}`] as const;
  await redis.command('SADD', ...binding);
  await redis.command('PUBLISH', request.channel, request.raw);
  let raw: unknown = null;
  await until('an answer', async () => (raw = await redis.command('RPOP', key)) !== null);
  await redis.command('SREM', ...binding);
  // A stalled worker also answers ping from a second thread, and the next exchange may use the same key.
  await redis.command('DEL', key);
  const { body, ...envelope } = JSON.parse(raw as string) as Recorded;
  return [envelope, JSON.parse(Buffer.from(body as string, 'base64').toString()) as Recorded];
}

/** Fields that depend on the run or the machine. Only their types are compared. */
const OF_ONE_RUN =
  /^(?:clock|delivery_tag|pid|uptime|eta|time_start|worker_pid|processes|port|prefetch_count|writes|implementation|max-concurrency|total|rusage|threads|timestamp|utcoffset|loadavg|active|processed|sw_\w+|\w+_url|result_backend)$/u;

const typeOf = (value: unknown): string => (value === null ? 'null' : Array.isArray(value) ? 'array' : typeof value);

function comparable(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(comparable);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [key, OF_ONE_RUN.test(key) ? typeOf(item) : comparable(item)]),
  );
}

const numbersMasked = (text: unknown): string => String(text).replace(/[\d.]+(?=[MK]B)/gu, 'n');
/** Returns the entries of `from` whose keys `other` also has. Each side has additional keys. */
const common = (from: unknown, other: unknown, except?: ReadonlySet<string>): unknown =>
  Object.fromEntries(
    Object.entries(from as Recorded)
      .filter(([key]) => key in (other as Recorded) && except?.has(key) !== true)
      .toSorted(([a], [b]) => (a < b ? -1 : 1)),
  );
/** Settings that differ between the two apps, or are printed differently because Python also masks unset values. */
const OF_THE_APP: ReadonlySet<string> = new Set([
  'include',
  'deprecated_settings',
  'broker_connection_retry_on_startup',
  'worker_concurrency',
  'redis_password',
  'task_default_routing_key',
  'result_expires',
  'result_backend_max_retries',
]);
/** Omits the tasks for job maintenance, which Celery does not have. */
const tasksOfApp = (lines: unknown): unknown =>
  (lines as string[]).filter((line) =>
    /^(?:celery\.(?!cleanup_completed_jobs|health_check)|t\.(?:add|sleep)\b)/u.test(line),
  );
const sorted = (ids: unknown): unknown => (ids as string[]).toSorted();

/** For each method, extracts the part of a reply that does not depend on the app, its settings, memory or chance. */
const ESSENCE: Readonly<Record<string, (reply: unknown, other: unknown) => unknown>> = {
  active: (tasks) => (tasks as Recorded[]).toSorted((a, b) => (String(a['id']) < String(b['id']) ? -1 : 1)),
  // The number of prefetched tasks is an implementation detail.
  reserved: (tasks) => (tasks as Recorded[])[0],
  // Celery only reports scheduled tasks here since 5.7.
  query_task: (tasks) =>
    Object.fromEntries(
      Object.entries(tasks as Record<string, [string, unknown]>).filter(([, [state]]) => state !== 'scheduled'),
    ),
  registered: tasksOfApp,
  revoked: sorted,
  revoke: (reply) => ({
    ok: String((reply as Recorded)['ok']).replace(/'.*'/u, (ids) => ids.split(', ').toSorted().join(', ')),
  }),
  // Compare only the ids, as Celery 5.7 sends them. The recorded version also sent timestamps.
  hello: (reply) => {
    const revoked = (reply as { revoked: object } | null)?.revoked ?? [];
    return [Object.keys(reply ?? {}), sorted(Array.isArray(revoked) ? revoked : Object.keys(revoked))];
  },
  stats: common,
  conf: (conf, other) => common(conf, other, OF_THE_APP),
  report: (reply) => String((reply as Recorded)['ok']).match(/^(?:software|platform|settings)(?= +-> )/gmu),
  memsample: numbersMasked,
  memdump: numbersMasked,
};

async function expectSame(exchange: Exchange): Promise<void> {
  const { command, traffic = [] } = exchange;
  const recorded = traffic.find(({ dir }) => dir === 'reply');
  const told = events.length;
  const answer = await replay(exchange);
  for (const { body_decoded: event } of traffic.filter(({ dir }) => dir === 'event')) {
    const expected = JSON.stringify(comparable(sortedKeys(event)));
    await until(`${command}: ${expected}`, () =>
      events.slice(told).some((each) => JSON.stringify(comparable(sortedKeys(each))) === expected),
    );
  }
  if (recorded === undefined || answer === undefined) return;
  const { body: _body, ...envelope } = JSON.parse(recorded.raw) as Recorded;
  const [request] = traffic;
  const essence = ESSENCE[String(request?.body_decoded['method'])] ?? ((reply: unknown) => reply);
  const [[node, theirs] = []] = Object.entries(recorded.body_decoded);
  const [[name, ours] = []] = Object.entries(answer[1]);
  expect([command, comparable(answer[0]), name]).toEqual([command, comparable(envelope), node]);
  expect([command, comparable(essence(ours, theirs))]).toEqual([command, comparable(essence(theirs, ours))]);
}

const sortedKeys = (event: Recorded): Recorded =>
  Object.fromEntries(Object.entries(event).toSorted(([a], [b]) => (a < b ? -1 : 1)));

/** Returns the number of items in the only worker's reply. */
async function count(asked: Promise<Readonly<Record<string, unknown>> | null>): Promise<number> {
  return (Object.values((await asked) ?? {}) as unknown[][]).flat().length;
}

describe('a worker answers each recorded request as the Python worker did', () => {
  test('with the prefork pool and active, reserved and scheduled tasks', async () => {
    const worker = await start(
      'w1@w1-host',
      '-P',
      'prefork',
      '-c',
      '2',
      '-Q',
      'celery,q2',
      'worker_pool_restarts=True',
    );
    const inspect = app.control.inspect({ limit: 1, timeout: 60 });
    const [running, reserved, scheduled] = argumentsOf('query_task')['ids'] as [string, string, string];
    const [, later = ''] = recordedIds('scheduled');
    const alsoRunning = String(argumentsOf('terminate command (broadcast)')['task_id']);
    await app.sendTask('t.add', { args: [1, 2], countdown: 3600, taskId: scheduled });
    await app.sendTask('t.add', { args: [1, 2], eta: new Date(Date.now() + 86_400_000), taskId: later });
    await until('two are for later', async () => (await count(inspect.scheduled())) === 2);
    await app.sendTask('t.sleep', { args: [300, 'running'], taskId: running });
    await app.sendTask('t.sleep', { args: [300], kwargs: { ret: 'running2' }, priority: 5, taskId: alsoRunning });
    await until('two run', async () => (await count(inspect.active())) === 2);
    await app.sendTask('t.add', { args: [0, 0], taskId: reserved });
    for (let i = 1; i < 10; i += 1) await app.sendTask('t.add', { args: [i, i] });
    expect(await inspect.queryTask([scheduled])).toEqual({
      'w1@w1-host': { [scheduled]: ['scheduled', expect.objectContaining({ id: scheduled, name: 't.add' })] },
    });
    await until('one waits', async () => (await count(inspect.reserved())) > 0);

    const before: Readonly<Record<string, () => Promise<void>>> = {
      'revoke_by_stamped_headers terminate match': async () => {
        await app.sendTask('t.sleep', {
          args: [20],
          headers: { stamped_headers: ['cust3'], stamps: { cust3: ['v3'] } },
        });
        await until('it runs alone', async () => JSON.stringify(await inspect.active()).includes('[20]'));
      },
      'dump_active alias': () => until('nothing runs', async () => (await count(inspect.active())) === 0),
    };
    for (const exchange of session('ping', 'shutdown to destination')) {
      await before[exchange.command]?.();
      if (!DIFFERS.has(exchange.command)) await expectSame(exchange);
    }
    await until('it has ended', () => worker.child.exitCode === 0);
    // No reply was sent for requests that asked for none.
    expect(await redis.command('KEYS', '*reply.celery.pidbox')).toEqual([]);
  });

  test('in an election without other workers', async () => {
    const name = 'election with a single worker (5.6.3: the worker crashes with IndexError)';
    const worker = await start('w1b@w1b-host', '-P', 'solo');
    const [exchange] = session(name, name) as [Exchange];
    // Skip the offline event: the recorded Python worker crashed during this election.
    const traffic = exchange.traffic?.filter(({ channel }) => channel !== '/0.celeryev/worker.offline') ?? [];
    await expectSame({ ...exchange, traffic });
    await until('it has won, and run the task', () =>
      /I won the election[^]*t\.add\[\S+ succeeded/u.test(worker.output()),
    );
    await worker.stop();
  });

  // Later exchanges of the threads pool are skipped, because Celery's cannot terminate a task or grow.
  test.each([
    ['w2@w2-host', ['-P', 'prefork', '--autoscale', '3,1'], 'autoscale', 'stats autoscaler'],
    ['w3solo@w3solo-host', ['-P', 'solo'], 'stats pool=solo', 'stats pool=solo'],
    ['w3threads@w3threads-host', ['-P', 'threads', '-c', '2'], 'stats pool=threads', 'active pool=threads'],
  ])('with the pool options of the recorded worker %s', async (name, args, first, last) => {
    const worker = await start(name, ...args);
    const [taskId] = recordedIds(last);
    if (taskId !== undefined) {
      await app.sendTask('t.sleep', { args: [3], taskId });
      await until('it runs', async () => (await count(app.control.inspect({ limit: 1, timeout: 60 }).active())) === 1);
    }
    for (const exchange of session(first, last)) await expectSame(exchange);
    await worker.kill();
  });
});

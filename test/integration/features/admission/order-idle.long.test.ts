/** An idle worker that has ordered or unique tasks receives its other tasks exactly as any worker does. */
import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import { TAKE } from '../../../../src/broker/fetching/scripts.ts';
import { Celeriac } from '../../../../src/index.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import type { Worker } from '../../../../src/app/worker.ts';
import { envelope, testPort } from '../../../support/channel.ts';
import { TestCluster, type ClusterNode } from '../../../support/cluster.ts';
import { autoClose } from '../../../support/fixture.ts';
import { calls, popsFrom, Proxy } from '../../../support/proxy.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { startServer } from '../../../support/redis.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const NEIGHBORS = {
  plain: {},
  ordered: { limits: { concurrency: 1, keepOrder: true } },
  unique: { unique: {} },
};
let server: Awaited<ReturnType<typeof startServer>>;
let redis: RedisPort;
let proxy: Proxy;
let client: Celeriac;
let workers: Worker[];
let starts: string[];
let onStart: () => void;

beforeAll(async () => {
  server = await startServer();
});
beforeEach(async () => {
  [redis, proxy] = [testPort(server.url), await Proxy.start(server.url)];
  client = autoClose(new Celeriac('client', { brokerUrl: server.url }));
  [workers, starts, onStart] = [[], [], () => undefined];
  await redis.command('FLUSHALL');
});

/** Waits until each worker blocks on the four lists of its queue. */
const untilIdle = (): Promise<void> =>
  until('the workers to be idle', async () =>
    String(await redis.command('INFO', 'clients')).includes(`blocked_clients:${4 * workers.length}\r`),
  );

async function start(neighbor: keyof typeof NEIGHBORS = 'ordered', acksLate = false): Promise<Worker> {
  const app = new Celeriac('test', { brokerUrl: proxy.url });
  app.configure({ logger: keepingLogger() });
  app.task('neighbor', NEIGHBORS[neighbor], () => null);
  app.task('plain', { bind: true, acksLate, params: ['x', 'y'] }, (task) => {
    starts.push(task.request.id);
    onStart();
  });
  const worker = testWorker(app, { nodename: `w${workers.length}@h`, concurrency: 8 });
  workers.push(worker);
  await worker.start();
  await untilIdle();
  return worker;
}

/** The task's id is also its delivery tag, so each command or reply about the message contains it. */
const send = (id: string): Promise<unknown> =>
  redis.command('LPUSH', 'celery', envelope({ headers: { task: 'plain', id } }, { delivery_tag: id }));
const untilDone = (count: number): Promise<void> =>
  until(`${count} tasks to end`, async () => starts.length >= count && (await redis.command('HLEN', 'unacked')) === 0);
/** Matches the reply that gives the worker a message, other than that of a peek. */
const delivers = (id: string) => (command: readonly string[], reply?: Buffer) =>
  !popsFrom('celery')(command) && reply?.includes(id) === true;

async function warmUp(): Promise<void> {
  await send('loads the scripts');
  await untilDone(1);
  await untilIdle();
  starts = [];
}

test.each([
  ['plain', 'late', 0],
  ['ordered', 'late', 0],
  ['unique', 'late', 0],
  ['plain', 'early', 1],
  ['ordered', 'early', 1],
  ['unique', 'early', 1],
] as const)(
  'on a worker that also has a %s task, a plain task with %s acks starts after %i Redis round trips',
  async (neighbor, ack, expected) => {
    await start(neighbor, ack === 'late');
    await warmUp();
    const sentLater = new Set<readonly string[]>();
    let [roundTrips, atStart] = [0, -1];
    let hasArrived = false;
    // Both matchers only observe.
    proxy.fail((command) => {
      if (hasArrived) sentLater.add(command);
      return false;
    });
    void proxy.hold('reply', (command, reply) => {
      if (sentLater.has(command) && `${String(command)} ${String(reply)}`.includes('counted')) roundTrips += 1;
      hasArrived ||= popsFrom('celery')(command, reply);
      return false;
    });
    onStart = () => (atStart = roundTrips);
    await send('counted');
    await untilDone(1);
    expect(atStart).toBe(expected);
  },
);

test('one of several idle workers gets a message, and none of them fetches a batch', async () => {
  for (let i = 0; i < 3; i += 1) await start();
  await warmUp();
  let batches = 0;
  void proxy.hold('reply', (command, reply) => {
    if (calls(TAKE)(command) && reply?.includes('single') === true) batches += 1;
    return false;
  });
  const ids = Array.from({ length: 6 }, (_, i) => `single ${i}`);
  for (const [i, id] of ids.entries()) {
    await send(id);
    await untilDone(i + 1);
    await untilIdle();
  }
  expect([starts, batches]).toEqual([ids, 0]);
});

test('a task sent to an idle worker runs once if the Redis reply that delivers it is lost', async () => {
  await start();
  await warmUp();
  const lost = proxy.lose('reply', delivers('lost'));
  await send('lost');
  await lost;
  await untilDone(1);
  await untilIdle();
  expect(starts).toEqual(['lost']);
});

test('a task sent to an idle worker runs even if Redis flushed its script cache while the worker waited', async () => {
  await start();
  await warmUp();
  await redis.command('SCRIPT', 'FLUSH');
  await send('flushed');
  await untilDone(1);
  expect(starts).toEqual(['flushed']);
});

test('a message that is being delivered when the worker stops is requeued', async () => {
  const worker = await start();
  await warmUp();
  const held = proxy.hold('reply', delivers('late'));
  await send('late');
  const late = await held;
  const unblocking = proxy.hold('command', ([name, action]) => name === 'CLIENT' && action === 'UNBLOCK');
  const stopped = worker.stop();
  (await unblocking).pass();
  late.pass();
  await stopped;
  expect([starts, await redis.command('LLEN', 'celery')]).toEqual([[], 1]);
});

test('an idle worker does not take a message from a paused queue', async () => {
  await start();
  await client.control.pauseQueue('celery');
  await send('paused');
  expect([await redis.command('LLEN', 'celery'), await redis.command('KEYS', '*inbox*')]).toEqual([1, []]);
  await client.control.resumeQueue('celery');
  await untilDone(1);
});

test('on Redis Cluster, an idle worker starts both plain and keepOrder tasks without logging errors', async () => {
  const cluster = await TestCluster.start(1, 0);
  const [node] = cluster.nodes as [ClusterNode];
  const log: string[] = [];
  const app = autoClose(
    new Celeriac('test', { brokerUrl: node.url, brokerTransportOptions: { global_keyprefix: '{app}' } }),
  );
  app.configure({ logger: keepingLogger(log) });
  const note = (label: string): void => void starts.push(label);
  const [plain, ordered] = [
    app.task('plain', note),
    app.task('ordered', { limits: { concurrency: 1, by: 0, keepOrder: true } }, note),
  ];
  const worker = testWorker(app, { concurrency: 8 });
  await worker.start();
  await until('the worker to be idle', async () =>
    String(await node.call('INFO', 'clients')).includes('blocked_clients:4'),
  );
  await plain.delay('plain');
  await until('the plain task to start', () => starts.length === 1);
  await ordered.applyAsync({ args: ['a'], countdown: 0.1 });
  for (const key of ['a', 'a', 'b', 'b']) await ordered.delay(key);
  await until('the ordered tasks to start', () => starts.length === 6);
  expect(log.filter((line) => /^(ERROR|CRITICAL)|cut short/u.test(line))).toEqual([]);
});

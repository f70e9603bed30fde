/** A revoke removes the message wherever it waits, so the task stays revoked after workers have forgotten its id. */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { SEARCH_UNACKED } from '../../../src/broker/places/scripts.ts';
import { Celeriac, chord } from '../../../src/index.ts';
import { entryText } from '../../../src/protocol/redelivery.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import type { Worker } from '../../../src/app/worker.ts';
import { envelope, testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { calls, Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const A_WEEK = 7 * 86_400;
const server = useRedis();
let url: string;
let redis: RedisPort;
let client: Celeriac;
let workers: Worker[];
let ran: unknown[];
let release: PromiseWithResolvers<undefined>;

beforeEach(() => {
  url = server.freshDb();
  redis = testPort(url);
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  [workers, ran, release] = [[], [], Promise.withResolvers()];
});
afterEach(() => {
  release.resolve(undefined);
});

async function start(brokerUrl = url): Promise<Worker> {
  const app = new Celeriac('test', { brokerUrl, resultBackend: url });
  app.configure({ logger: keepingLogger() });
  const run = (name: unknown): Promise<undefined> => {
    ran.push(name);
    return release.promise;
  };
  app.task('plain', run);
  app.task('late', { acksLate: true }, run);
  app.task('limited', { limits: { concurrency: 1 } }, run);
  app.task('rated', { rateLimit: '1/h' }, run);
  app.task('retries', { bind: true }, async (task, name: string) => {
    await run(name);
    throw task.retry({ countdown: A_WEEK });
  });
  const worker = testWorker(app, { nodename: `w${workers.length}@h` });
  workers.push(worker);
  await worker.start();
  return worker;
}

const untilInUnacked = (count: number): Promise<unknown> =>
  until(`${count} messages in unacked`, async () => (await redis.command('HLEN', 'unacked')) === count);
const revoke = (ids: string | string[]): Promise<unknown> =>
  client.control.revoke(ids, { reply: true, limit: workers.length, timeout: 60 });

/** Redis comes first, because the worker would read the revokes from there again. */
async function expireRevokes({ state }: Worker): Promise<void> {
  await redis.command('DEL', 'celeriac:revoked');
  // Lets the worker handle a reply that Redis sent before the deletion.
  await redis.command('PING');
  for (const id of state.revoked) state.revoked.delete(id);
}

test('a revoke discards delayed, limited, rate-limited and prefetched tasks, even if all worker slots are busy', async () => {
  const worker = await start();
  await client.sendTask('limited', { args: ['first'] });
  await until('the first to run', () => ran.length === 1);
  await client.sendTask('rated', { args: ['second'] });
  await until('both slots to be taken', () => ran.length === 2);
  const doomed = [
    await client.sendTask('plain', { args: ['parked'], countdown: A_WEEK }),
    await client.sendTask('limited', { args: ['in a line'] }),
    await client.sendTask('rated', { args: ['waits for its rate'] }),
    await client.sendTask('plain', { args: ['reserved'] }),
  ];
  const survivor = await client.sendTask('limited', { args: ['survivor'] });
  await untilInUnacked(5);
  await revoke(doomed.map(({ id }) => id));
  await untilInUnacked(2);
  expect(await Promise.all(doomed.map((result) => result.state()))).toEqual(doomed.map(() => 'REVOKED'));
  await expireRevokes(worker);
  release.resolve(undefined);
  await survivor.get({ timeout: 60 });
  expect(ran).toEqual(['first', 'second', 'survivor']);
});

test('a revoked prefetched task is not requeued at shutdown, even if the revoke has expired', async () => {
  const worker = await start();
  for (const name of ['first', 'second']) await client.sendTask('plain', { args: [name] });
  const reserved = await client.sendTask('plain', { args: ['reserved'] });
  await until('it to be reserved', () => ran.length === 2 && worker.state.reserved.length === 1);
  await revoke(reserved.id);
  await expireRevokes(worker);
  await worker.stop('cold');
  expect([await redis.command('HLEN', 'unacked'), await redis.command('LLEN', 'celery')]).toEqual([0, 0]);
});

test('revoking a delayed chord header task on two workers fails the chord, and leaves no search keys', async () => {
  await Promise.all([start(), start()]);
  const part = client.signature('plain', { args: ['part'], countdown: A_WEEK, taskId: 'part' });
  const result = await chord([part], client.signature('plain')).applyAsync();
  await until('it to be parked', async () => (await redis.command('ZCARD', 'celeriac:parked:celery')) === 1);
  await revoke('part');
  await until('the chord to fail', async () => (await result.state()) === 'FAILURE');
  await untilInUnacked(0);
  await until('the search to end', async () => {
    return ((await redis.command('KEYS', 'celeriac:revoke-search:*')) as string[]).length === 0;
  });
});

test.each([1, 3])('one revoke costs one pass over 3,000 delayed tasks, with %d worker(s)', async (count) => {
  const tags = Array.from({ length: 3000 }, (_, i) => `tag-${i}`);
  const entryOf = (tag: string): string =>
    entryText(envelope({ headers: { task: 'plain', id: `id of ${tag}.` } }, { delivery_tag: tag }), 'celery');
  await redis.command('HSET', 'unacked', ...tags.flatMap((tag) => [tag, entryOf(tag)]));
  for (const set of ['unacked_index', 'celeriac:parked:celery'])
    await redis.command('ZADD', set, ...tags.flatMap((tag) => [9e9, tag]));
  await redis.command('SCRIPT', 'LOAD', SEARCH_UNACKED.lua);
  const proxy = await Proxy.start(url);
  let passes = 0;
  // This matcher only observes. The first page of a pass has an empty cursor.
  proxy.fail((command) => calls(SEARCH_UNACKED)(command) && command[5] === '' && (passes += 1) < 0);
  await Promise.all(Array.from({ length: count }, () => start(proxy.url)));
  const { id } = await client.sendTask('plain', { countdown: A_WEEK });
  await until('it to be parked', async () => (await redis.command('ZCARD', 'celeriac:parked:celery')) === 3001);
  await revoke(id);
  await untilInUnacked(3000);
  await until('the searches to end', async () => {
    const [, last] = (await redis.command('ZRANGE', 'celeriac:revoke-log', -1, -1, 'WITHSCORES')) as string[];
    const keys = (await redis.command('KEYS', 'celeriac:revoke-search:*')) as string[];
    const checked = await redis.command('ZSCORE', 'celeriac:revoke-checks', 'celery');
    return checked === last && keys.every((key) => key.endsWith(':check'));
  });
  expect(passes).toBe(1);
});

test('revokeByStampedHeaders discards only the delayed tasks with a matching stamp', async () => {
  await start();
  const send = (customer: string) =>
    client.signature('plain', { countdown: A_WEEK }).stamp({ 'kunde-ü': customer }).applyAsync();
  const [gone, stays] = [await send('gone'), await send('stays')];
  await untilInUnacked(2);
  await client.control.revokeByStampedHeaders({ 'kunde-ü': 'gone' });
  await untilInUnacked(1);
  expect([await gone.state(), await stays.state()]).toEqual(['REVOKED', 'PENDING']);
});

test('a starting worker discards tasks that were revoked while they waited for a limit and no worker was running', async () => {
  const worker = await start();
  const results = await Promise.all(Array.from({ length: 41 }, (_, i) => client.sendTask('limited', { args: [i] })));
  await until('40 to wait', async () => (await redis.command('ZCARD', 'celeriac:waiting:celery')) === 40);
  await until('the first to run', () => ran.length === 1);
  await worker.stop('cold');
  // Keep the limit full, so that only the search for revoked tasks can remove them.
  await redis.command('SET', 'celeriac:running:limited', 1);
  await client.control.revoke(results.slice(1, 31).map(({ id }) => id));
  await start();
  await untilInUnacked(10);
  expect(ran).toEqual([0]);
});

test('a task that was revoked while running is not retried, even if the revoke has expired', async () => {
  const worker = await start();
  const result = await client.sendTask('retries', { args: ['once'] });
  await until('it to run', () => ran.length === 1);
  await revoke(result.id);
  await expireRevokes(worker);
  release.resolve(undefined);
  await until('it to be revoked', async () => (await result.state()) === 'REVOKED');
  expect([await redis.command('HLEN', 'unacked'), await redis.command('LLEN', 'celery')]).toEqual([0, 0]);
});

test('a revoke by a 64-bit integer stamp matches without loss of precision on a worker that starts later', async () => {
  const order = 2n ** 63n - 1n;
  const send = (value: bigint) =>
    client
      .signature('plain', { args: ['order'] })
      .stamp({ order: value })
      .applyAsync();
  const first = await start();
  const options = { reply: true, limit: 1, timeout: 60 };
  await client.control.broadcast('revoke_by_stamped_headers', { headers: { order } }, options);
  await first.stop();
  release.resolve(undefined);
  await start();
  const [gone, stays] = [await send(order), await send(order - 1n)];
  await until('both to end', async () => (await gone.ready()) && stays.ready());
  expect([await gone.state(), await stays.state()]).toEqual(['REVOKED', 'SUCCESS']);
});

test('revokeWaiting does not report a running task as found, although its message is still in Redis', async () => {
  await start();
  const running = await client.sendTask('late', { args: ['running'] });
  const waiting = await client.sendTask('late', { queue: 'unserved' });
  await until('it runs', () => ran.includes('running'));
  const report = await client.control.revokeWaiting([running.id, waiting.id]);
  expect(report).toEqual({ found: [waiting.id], notFound: [running.id], running: [running.id] });
});

/** A fetch of 192 messages has three batches, and requests each before it delivers the previous one. */
import { beforeEach, expect, test } from '@jest/globals';
import { TAKE } from '../../../src/broker/fetching/scripts.ts';
import { Celeriac } from '../../../src/index.ts';
import { decodeEnvelope } from '../../../src/protocol/envelope.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testChannel, testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { calls, Proxy, type Instant } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();
const tags = (length: number): string[] => Array.from({ length }, (_, n) => `tag-${n}`);
let redis: RedisPort;
let proxy: Proxy;

beforeEach(async () => {
  const url = server.freshDb();
  redis = testPort(url);
  proxy = await Proxy.start(url);
  await redis.command('SCRIPT', 'LOAD', TAKE.lua);
});

/** Starts a channel before 300 messages, and returns while the second batch is outstanding. */
async function duringSecondBatch(instant: Instant) {
  await redis.command('LPUSH', 'celery', ...tags(300).map((tag) => envelope({}, { delivery_tag: tag })));
  const [opened, isTake] = [testChannel(proxy.url), calls(TAKE)];
  let takes = 0;
  opened.demand = { free: 192, room: 0, ahead: 0 };
  const holding = proxy.hold(instant, (command) => isTake(command) && (takes += 1) === 2);
  await opened.channel.start();
  const held = await holding;
  await until('the first batch', () => opened.deliveries.length === 64);
  return { ...opened, held, delivered: () => opened.deliveries.map(({ field }) => field) };
}

test.each<Instant>(['command', 'reply'])('a lost %s neither reorders nor repeats a message', async (instant) => {
  const { held, delivered, channel } = await duringSecondBatch(instant);
  held.cut();
  await until('the demand to be met', () => delivered().length >= 192);
  await channel.stopTaking();
  expect(delivered()).toEqual(tags(192));
  expect(await redis.command('HLEN', 'unacked')).toBe(192);
});

test.each(['stop', 'pause', 'cancel'])('a %s resolves only when all taken messages are delivered', async (how) => {
  const { held, delivered, channel } = await duringSecondBatch('reply');
  const { consumed } = channel;
  const ending =
    how === 'stop'
      ? channel.stopTaking()
      : how === 'pause'
        ? consumed.setPaused(new Set(['celery']))
        : consumed.cancel('celery');
  held.pass();
  await ending;
  expect(delivered()).toEqual(tags(192));
  expect(await redis.command('LLEN', 'celery')).toBe(108);
});

test('a worker with peers prefetches at most a quarter of the queue over all batches', async () => {
  await redis.command('LPUSH', 'celery', ...tags(900).map(() => envelope()));
  const demands = [
    { free: 100, room: 300, ahead: 0 },
    { free: 0, room: 0, ahead: 0 },
  ] as const;
  const opened: ReturnType<typeof testChannel> = testChannel(proxy.url, {
    demand: () => demands[opened.deliveries.length === 0 ? 0 : 1],
  });
  await opened.channel.start();
  await until('the first batch', () => opened.deliveries.length > 0);
  await opened.channel.whenDelivered();
  expect(opened.deliveries.length).toBeGreaterThan(250);
  expect(opened.deliveries.length).toBeLessThanOrEqual(100 + 800 / 4);
});

test('messages over a rateLimit keep their order when several batches are requeued', async () => {
  const app = autoClose(new Celeriac('test', { brokerUrl: proxy.url }));
  app.configure({ logger: keepingLogger() });
  const ran: string[] = [];
  const slow = app.task('slow', { rateLimit: '1/h' }, () => undefined);
  const last = app.task('last', () => void ran.push('last'));
  await Promise.all(tags(300).map((taskId) => slow.applyAsync({ taskId })));
  await last.delay();
  const worker = testWorker(app, { concurrency: 200 });
  await worker.start();
  await until('the task behind them', () => ran.length > 0);
  await until('the requeue', async () => Number(await redis.command('LLEN', 'celery')) > 290);

  const queued = ((await redis.command('LRANGE', 'celery', 0, -1)) as string[]).toReversed();
  expect(queued.map((raw) => decodeEnvelope(raw).headers['id'])).toEqual(tags(300).slice(-queued.length));
});

/** Only one of a queue's workers exports its metrics to Prometheus, so that a sum over all workers is correct. */
import { beforeAll, expect, jest, test } from '@jest/globals';
import { brokerSettings } from '../../../src/broker/base/settings.ts';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { QueueWatch } from '../../../src/worker/metrics/queue-watch.ts';
import { envelope, testPort } from '../../support/channel.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const redis = useRedis();
let port: RedisPort;
let url: string;

beforeAll(() => {
  url = redis.freshDb();
  port = testPort(url);
});

test("the oldest worker exports a queue's metrics, and the next worker takes over when it dies", async () => {
  const { config } = new Celeriac('test', { brokerUrl: url });
  const { keys, prioritySteps } = brokerSettings(config, 'read');
  const first = await startWorker({ broker: url }, { args: ['-n', 'first@%h'] });
  await startWorker({ broker: url }, { args: ['-n', 'second@%h', '-Q', 'celery,mails'] });
  const instances = ((await port.command('ZRANGE', keys.members, 0, -1)) as string[]).toSorted();
  expect(instances).toHaveLength(2);
  const [one, two] = instances.map(
    (instance) => new QueueWatch({ redis: port, keys, prioritySteps, instance: () => instance }),
  ) as [QueueWatch, QueueWatch];
  // Export both queues at first, because the other worker may never be scraped.
  expect([...(await two.collect(['celery', 'mails'])).keys()]).toEqual(['celery', 'mails']);
  expect([...(await one.collect(['celery'])).keys()]).toEqual(['celery']);
  expect([...(await two.collect(['celery', 'mails'])).keys()]).toEqual(['mails']);
  await first.kill();
  await port.command('ZADD', keys.members, 'XX', 1, instances[0] as string);
  await until(
    'the second worker to export both queues',
    async () => (await two.collect(['celery', 'mails'])).size === 2,
  );
});

test('a moving queue of messages without a send time has the same age in the metrics and the listing', async () => {
  const app = autoClose(new Celeriac('test', { brokerUrl: redis.freshDb() }));
  const { broker } = app;
  const { keys, prioritySteps } = brokerSettings(app.config, 'read');
  const watch = new QueueWatch({ redis: broker, keys, prioritySteps });
  const age = async () => (await watch.collect(['celery'])).get('celery')?.oldestSeconds;
  const clock = jest.spyOn(Date, 'now').mockReturnValue(1.8e12);
  onCleanup(() => clock.mockRestore());
  expect(await age()).toBe(0);
  await broker.command('LPUSH', 'celery', ...Array.from({ length: 60 }, () => envelope()));
  expect(await age()).toBeNull();

  // One message arrives and one leaves with each scrape, so each waits for 900 seconds.
  const ages: number[] = [];
  for (let scrape = 0; scrape < 180; scrape += 1) {
    clock.mockReturnValue(Date.now() + 15_000);
    await broker.pipeline([
      ['LPUSH', 'celery', envelope()],
      ['RPOP', 'celery'],
    ]);
    ages.push(Number(await age()));
  }
  expect(Math.min(...ages.slice(60))).toBeGreaterThan(650);
  expect(Math.max(...ages)).toBeLessThanOrEqual(900);
  expect(await app.control.listQueues()).toMatchObject([{ oldest: { seconds: ages.at(-1), isExact: false } }]);
  expect(await broker.command('KEYS', keys.firstSeen('*'))).toHaveLength(1);

  await broker.pipeline([
    ['DEL', 'celery'],
    ['LPUSH', 'celery', envelope()],
  ]);
  expect(await age()).toBeNull();
});

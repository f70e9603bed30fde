/** Only one of a queue's workers exports its metrics to Prometheus, so that a sum over all workers is correct. */
import { beforeAll, expect, test } from '@jest/globals';
import { brokerSettings } from '../../../src/broker/base/settings.ts';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { QueueWatch } from '../../../src/worker/metrics/queue-watch.ts';
import { testPort } from '../../support/channel.ts';
import { useRedis } from '../../support/fixture.ts';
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
  const settings = { celeriacLeaseSeconds: 3 };
  const first = await startWorker({ broker: url }, { settings, args: ['-n', 'first@%h'] });
  await startWorker({ broker: url }, { settings, args: ['-n', 'second@%h', '-Q', 'celery,mails'] });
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
  await until(
    'the second worker to export both queues',
    async () => (await two.collect(['celery', 'mails'])).size === 2,
  );
});

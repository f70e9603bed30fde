/** Detecting jobs whose worker appears to be dead, from stored state alone. No worker runs. */
import { beforeAll, expect, test } from '@jest/globals';
import { Celeriac, JobManager } from '../../../src/index.ts';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { STANDARD_KEYS } from '../../../src/features/jobs/store/format/keys.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { Proxy } from '../../support/proxy.ts';
import { until } from '../../support/until.ts';

const ID = 'taken-along';

const redis = useRedis();
let proxy: Proxy;
let port: RedisPort;

beforeAll(async () => {
  const url = redis.freshDb();
  port = testPort(url);
  proxy = await Proxy.start(url);
  // This job was acknowledged early and started, and its worker's lease expired long ago.
  await port.command('HSET', STANDARD_KEYS.record(ID), 'instance', 'dead', 'acks_late', '0');
  await port.command(
    'SET',
    `celery-task-meta-${ID}`,
    '{"status": "STARTED", "result": null, "task_id": "taken-along"}',
  );
  await port.command('ZADD', new BrokerKeys().members, 1, 'dead');
});

function managerWith(leaseSeconds: number): JobManager {
  const settings = { brokerUrl: proxy.url, resultBackend: proxy.url, celeriacLeaseSeconds: leaseSeconds };
  return autoClose(new JobManager(autoClose(new Celeriac('client', settings))));
}

const statusBy = async (manager: JobManager): Promise<string> => (await manager.getJob(ID)).status;

test("right after Redis starts, a job is reported as running even though its worker's lease has expired", async () => {
  expect(await statusBy(managerWith(86_400))).toBe('running');
});

test("a job is reported as failed if its worker's lease has expired, except for a grace period after an outage", async () => {
  const manager = managerWith(5);
  await until('the lease to count', async () => (await statusBy(manager)) === 'failed');
  await until('the grace period after an outage', async () => {
    proxy.cutAll();
    return (await statusBy(manager)) === 'running';
  });
  await until('the lease to count again', async () => (await statusBy(manager)) === 'failed');
});

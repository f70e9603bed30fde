/**
 * `worker_cancel_long_running_tasks_on_connection_loss`, for a worker that was suspended until its peers took over its
 * tasks.
 */
import { beforeEach, expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/app/app.ts';
import { testChannel, type TestChannel } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const settings = {
  celeriac_lease_seconds: 2,
  celeriac_recovery_interval: 0.5,
  worker_cancel_long_running_tasks_on_connection_loss: true,
};
const server = useRedis();
let url: string;
let client: Celeriac;
let other: TestChannel;

beforeEach(() => {
  url = server.freshDb();
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  // The lease outlasts any stall, so that the worker cannot take the task back.
  other = testChannel(url, { leaseSeconds: 600 });
});

test.each(['async', 'prefork'])(
  'a worker cancels a task that another worker has taken over, stores no state for it, and keeps running (pool %s)',
  async (pool) => {
    const worker = await startWorker({ broker: url }, { args: ['-P', pool, '-c', '1', '-l', 'info'], settings });
    const long = await client.sendTask('tasks.sleep_late', { args: [600] });
    await until('it to run', async () => {
      const active = await client.control.inspect({ limit: 1, timeout: 60 }).active();
      return Object.values(active ?? {}).flat().length === 1;
    });
    await worker.kill('SIGSTOP');
    await other.channel.start();
    await until('the other to have it', () => other.deliveries.length === 1);
    await worker.kill('SIGCONT');
    await until('it to be ended', () => worker.output().includes(`[${long.id}] cannot be acknowledged after`));
    await other.channel.stopTaking();
    const next = await client.sendTask('tasks.add', { args: [1, 2] });
    expect(await next.get({ timeout: 60 })).toBe(3);
    expect(await long.state()).toBe('PENDING');
    expect(await other.deliveries[0]?.ack()).toBe(true);
    expect(await worker.stop()).toBe(0);
  },
  300_000,
);

/** The lock of the manager that tracks workers and checks tasks. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import type { EventReceiver } from '../../../../src/events/receiver.ts';
import { HistoryKeys } from '../../../../src/features/history/keys.ts';
import { Celeriac } from '../../../../src/index.ts';
import { Watcher } from '../../../../src/manager/watching/watcher.ts';
import { testRedis, type TestRedis } from '../../../support/redis.ts';

const { watcher: lock } = new HistoryKeys(new BrokerKeys());
const noEvents = { start: () => Promise.resolve(), stop: () => Promise.resolve() } as unknown as EventReceiver;
let server: TestRedis;

beforeAll(async () => {
  server = await testRedis();
});
afterAll(() => server.stop());

test.each([
  ['releases its lock', null],
  ['leaves the lock of a manager that has taken over', 'successor'],
])('a watcher that stops %s', async (_name, owner) => {
  const app = new Celeriac('shop', { brokerUrl: server.freshDb() });
  const stop = new AbortController();
  const ports = app.history.watchPorts(stop.signal);
  // Tasks are checked only by the owner of the lock.
  const past: typeof ports.operations.past = async () => {
    const replaced = owner === null ? null : app.broker.command('SET', lock, owner);
    stop.abort();
    await replaced;
    return app.history.past();
  };
  try {
    const operations = { ...ports.operations, past };
    await new Watcher({ ...ports, operations, openReceiver: () => noEvents }).run(stop.signal);
    expect(await app.broker.command('GET', lock)).toBe(owner);
  } finally {
    await app.close();
  }
});

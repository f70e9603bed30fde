/** The lock of the manager that tracks workers and checks tasks. */
import { expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import type { EventReceiver } from '../../../../src/events/receiver.ts';
import { HistoryKeys } from '../../../../src/features/history/keys.ts';
import { Celeriac } from '../../../../src/index.ts';
import { Watcher } from '../../../../src/manager/watching/watcher.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';

const { watcher: lock } = new HistoryKeys(new BrokerKeys());
const noEvents = { start: () => Promise.resolve(), stop: () => Promise.resolve() } as unknown as EventReceiver;
const server = useRedis();

test.each([
  ['releases its lock', null],
  ['leaves the lock of a manager that has taken over', 'successor'],
])('a manager that stops monitoring workers %s', async (_name, owner) => {
  const app = autoClose(new Celeriac('shop', { brokerUrl: server.freshDb() }));
  const stop = new AbortController();
  const ports = app.history.watchPorts(stop.signal);
  // Tasks are checked only by the owner of the lock.
  const past: typeof ports.operations.past = async () => {
    const replaced = owner === null ? null : app.broker.command('SET', lock, owner);
    stop.abort();
    await replaced;
    return app.history.past();
  };
  const operations = { ...ports.operations, past };
  await new Watcher({ ...ports, operations, openReceiver: () => noEvents }).run(stop.signal);
  expect(await app.broker.command('GET', lock)).toBe(owner);
});

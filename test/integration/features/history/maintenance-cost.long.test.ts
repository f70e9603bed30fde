/** The cost of keeping the history up to date, in a manager and in a program without one. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Socket } from 'node:net';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { TaskStates } from '../../../../src/operations/history/task-states.ts';
import { EventReceiver } from '../../../../src/events/receiver.ts';
import { encodeChunk } from '../../../../src/features/history/chunk.ts';
import { Failures, storeFailure } from '../../../../src/features/history/failures.ts';
import { HistoryKeys } from '../../../../src/features/history/keys.ts';
import type { HistoryState } from '../../../../src/features/history/record.ts';
import { Celeriac } from '../../../../src/index.ts';
import { EventSenders } from '../../../../src/manager/api/event-senders.ts';
import { StateChecker } from '../../../../src/operations/state/reconcile.ts';
import { startTestWorker } from '../../../../src/testing/index.ts';
import { autoClose, onCleanup, useRedis } from '../../../support/fixture.ts';
import { startJobApi } from '../../../support/job-api.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';

const keys = new HistoryKeys(new BrokerKeys({}));
const redis = useRedis();
let url: string;
let app: Celeriac;

function open(settings = {}, lines: string[] = []): Celeriac {
  const opened = autoClose(new Celeriac('shop', { brokerUrl: url, ...settings }));
  opened.configure({ logger: keepingLogger(lines) });
  return opened;
}

beforeEach(() => {
  url = redis.freshDb();
  app = open();
});
afterEach(() => {
  jest.restoreAllMocks();
});

function record(id: string, state: HistoryState, entryId = '*'): Promise<unknown> {
  const batch = encodeChunk({ changes: [[id, state, Date.now() - 60_000, 'w@h', { name: 'mail' }]], gaps: [] });
  return app.broker.command('XADD', keys.events, entryId, 'tasks', 1, 'batch', batch);
}

test('the index of failures is read again only after it has changed', async () => {
  const facts = { name: 'mail', queue: 'celery', worker: 'w@h' };
  const fail = (id: string) =>
    storeFailure(app.broker, keys, { seconds: 600, tasks: 2, bytes: 1e6 }, { id, facts, message: '' });
  const failures = new Failures(app.broker, keys, []);
  const refreshed = async (maxAge = 600): Promise<unknown> => {
    const { revision } = failures;
    await failures.refresh(maxAge);
    return failures.revision === revision ? 'unchanged' : [...failures.all.keys()].sort();
  };
  expect(await refreshed()).toBe('unchanged');
  for (const id of ['a', 'b']) await fail(id);
  expect([await refreshed(), await refreshed()]).toEqual([['a', 'b'], 'unchanged']);
  await fail('c');
  expect(await refreshed()).toEqual(['b', 'c']);
  await app.broker.command('ZREM', keys.failedIndex, 'b');
  expect([await refreshed(), await refreshed(), await refreshed(-60)]).toEqual([['c'], 'unchanged', []]);
});

test('an idle manager does not rescan its tasks, but still checks a new one', async () => {
  await record('done', 'SUCCESS');
  const walks = jest.spyOn(TaskStates.prototype, Symbol.iterator);
  const rounds = jest.spyOn(StateChecker.prototype, 'checkDue');
  await startJobApi(url);
  await until('three rounds of checks', () => rounds.mock.calls.length >= 3);
  expect(walks).toHaveBeenCalledTimes(1);
  await record('vanished', 'PENDING');
  await until('the finding', async () => (await app.broker.command('EXISTS', keys.findings)) === 1);
});

test('each of two managers processes a task event exactly once, whether or not it is the one that records the history', async () => {
  const [starts, stops] = [jest.spyOn(EventReceiver.prototype, 'start'), jest.spyOn(EventReceiver.prototype, 'stop')];
  const observed = jest.spyOn(EventSenders.prototype, 'observe');
  const fed = jest.spyOn(EventSenders.prototype, 'setFed');
  for (let count = 0; count < 2; count += 1) {
    await startJobApi(url);
    await until('a manager to record', () => fed.mock.calls.length > 0);
  }
  await Promise.allSettled(starts.mock.results.map(({ value }) => value));
  // Each has two subscriptions to the events of workers, and one to those of tasks.
  expect(starts.mock.contexts.filter((receiver) => !stops.mock.contexts.includes(receiver))).toHaveLength(6);

  const sender = open({ workerSendTaskEvents: true });
  const task = sender.task('mail', () => null);
  autoClose(await startTestWorker(sender));
  await task.delay();
  const observers = () =>
    observed.mock.contexts.filter((_, i) => observed.mock.calls[i]?.[0].type === 'task-succeeded');
  await until('both managers to see the task', () => new Set(observers()).size === 2);
  expect(observers()).toHaveLength(2);
});

test('without a manager, history.list returns with a warning if checking task states times out', async () => {
  const sockets: Socket[] = [];
  const silent = createServer((socket) => sockets.push(socket.on('error', () => undefined))).listen(0, '127.0.0.1');
  await once(silent, 'listening');
  const lines: string[] = [];
  const reader = open({ resultBackend: `redis://127.0.0.1:${(silent.address() as AddressInfo).port}/0` }, lines);
  onCleanup(() => {
    silent.close();
    for (const socket of sockets) socket.destroy();
  });
  await record('open', 'PENDING', `${Date.now() - 60_000}-0`);
  expect((await reader.history.list()).tasks).toMatchObject([{ id: 'open', state: 'PENDING' }]);
  expect(lines).toContainEqual(expect.stringContaining('outdated states: checking them took more than 10 seconds'));
}, 60_000);

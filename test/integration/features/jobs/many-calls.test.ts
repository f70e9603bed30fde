/** How a worker follows more open calls than it can watch. */
import { beforeEach, expect, jest, test } from '@jest/globals';
import type { Backend } from '../../../../src/backend/backend.ts';
import { CallWatcher } from '../../../../src/features/jobs/worker/call-watcher.ts';
import { endedAmong } from '../../../../src/features/jobs/store/journal/ended-calls.ts';
import { Celeriac } from '../../../../src/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';

const server = useRedis();
let url: string;

beforeEach(() => {
  url = server.freshDb();
});

const open = (settings = {}): Promise<Backend> =>
  autoClose(new Celeriac('test', { brokerUrl: url, resultBackend: url, ...settings })).backend();
const store = (backend: Backend, state: string): Promise<void> =>
  backend.store({ taskId: state, state, result: null, traceback: null });
const unknown = (count: number, prefix = 'queued'): string[] =>
  Array.from({ length: count }, (_, n) => `${prefix} ${n}`);

test.each([
  ['JSON', {}],
  ['msgpack', { resultSerializer: 'msgpack', acceptContent: ['json', 'msgpack'] }],
])('the sweep finds the calls that have ended or are unreadable, with results in %s', async (_format, settings) => {
  const backend = await open(settings);
  const states = ['STARTED', 'SUCCESS', 'RETRY', 'PROGRESS', 'REVOKED'];
  for (const state of states) await store(backend, state);
  await backend.redis?.command('SET', backend.metas.key('damaged'), '{"status": ');
  await backend.redis?.command('SET', backend.metas.key('reordered'), '{"result": 1, "status": "SUCCESS"}');
  const ended = await endedAmong(backend, [...unknown(1200), ...states, 'damaged', 'reordered']);
  expect([...ended]).toEqual(['SUCCESS', 'REVOKED', 'damaged', 'reordered']);
});

test('the sweep decodes no state of an open call', async () => {
  const backend = await open();
  for (const state of ['STARTED', 'SUCCESS', 'RETRY']) await store(backend, state);
  const fetchMany = jest.spyOn(backend, 'fetchMany');
  await endedAmong(backend, ['STARTED', 'SUCCESS', 'RETRY', 'queued']);
  expect(fetchMany.mock.calls).toEqual([[['SUCCESS']]]);
});

test('a new call is watched in place of the oldest', () => {
  const watched = new Set<string>();
  const watch = ([first = '']: readonly string[]) => {
    watched.add(first);
    return () => watched.delete(first);
  };
  const watcher = new CallWatcher({ backend: { redis: null, watch } } as never);
  for (const field of ['old', 'middle', 'new'])
    watcher.watch({ queue: 'celery', field }, unknown(2000, field), Infinity);
  watcher.watch({ queue: 'celery', field: 'huge' }, unknown(6000, 'huge'), Infinity);
  expect([...watched]).toEqual(['middle 0', 'new 0']);
});

test('a stopping worker hands only its latest watches to a peer', async () => {
  const watcher = new CallWatcher({ backend: { redis: null, watch: () => () => undefined } } as never);
  const wake = jest.spyOn(watcher, 'wake').mockResolvedValue();
  for (const field of unknown(1500)) watcher.watch({ queue: 'celery', field }, [field], Infinity);
  await watcher.close();
  expect(wake.mock.calls).toEqual([['celery', unknown(1500).slice(500)]]);
});

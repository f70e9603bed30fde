/** What a manager still does while Redis refuses some of its commands. */
import { expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { encodeChunk } from '../../../src/features/history/chunk.ts';
import { HistoryKeys } from '../../../src/features/history/keys.ts';
import { Roster } from '../../../src/features/history/roster.ts';
import { Celeriac, JobManager } from '../../../src/index.ts';
import { serve } from '../../../src/manager/api/server.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { API_KEYS, keyOf, startJobApi } from '../../support/job-api.ts';
import { nameSuccessorOnly, shelve } from '../../support/job-writes.ts';
import { named, Proxy, pushes, type Matcher } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const root = keyOf('root');
const redis = useRedis();

const mentions =
  (text: string): Matcher =>
  (command) =>
    command.some((word) => word.includes(text));
const isBroadcast = mentions('celery.pidbox');

async function startRefusing(isRefused: Matcher | null) {
  const proxy = await Proxy.start(redis.freshDb());
  proxy.fail(isRefused);
  return { proxy, api: await startJobApi(proxy.url) };
}

test('without broadcasts and scans, the queues and metrics have the configured queues, and the worker check fails', async () => {
  const { api } = await startRefusing((command) => isBroadcast(command) || named('SCAN')(command));
  await api.app.sendTask('x');
  expect((await api.ask(root, 'GET', '/queues')).body).toMatchObject({ queues: [{ name: 'celery', waiting: 1 }] });
  expect((await api.ask(root, 'GET', '/metrics')).text).toContain('celeriac_queue_length{queue="celery"} 1');
  expect((await api.ask({}, 'GET', '/health-check/celery')).body).toMatchObject({
    status: 503,
    detail: 'the broker is not responding',
  });
});

test('a revoke succeeds with a warning in the log if the waiting message cannot be expired', async () => {
  const { proxy, api } = await startRefusing(null);
  const { id } = await api.app.sendTask('x');
  proxy.fail((command) => command.includes('celery'));
  expect((await api.ask(root, 'POST', '/history/revoke', { ids: [id] })).body).toEqual({
    message: '1 task revoked.',
    ids: [id],
  });
  await until('the warning', () => api.lines.some((line) => line.startsWith('WARNING Cannot expire revoked')));
});

test('a manager that keeps events on logs a refused broadcast, and goes on serving', async () => {
  const proxy = await Proxy.start(redis.freshDb());
  const lines: string[] = [];
  const app = autoClose(new Celeriac('manager', { brokerUrl: proxy.url, celeriacManagerApiKeys: API_KEYS }));
  app.configure({ logger: keepingLogger(lines) });
  proxy.fail(isBroadcast);
  const server = autoClose(await serve(new JobManager(app), { port: 0, enableEvents: true }));
  await until('the log line', () => lines.some((line) => /^DEBUG Cannot watch or enable.*MISCONF/u.test(line)));
  proxy.fail(null);
  const response = await fetch(`${server.url}/api/v1/cluster/warnings`, { headers: root });
  expect(await response.json()).toMatchObject({
    warnings: expect.not.arrayContaining([expect.objectContaining({ kind: 'unknown' })]),
  });
});

test('the warnings name a task that Python has discarded, even if the scan for its chord is refused', async () => {
  const proxy = await Proxy.start(redis.freshDb());
  const [port, keys, atMs] = [testPort(proxy.url), new HistoryKeys(new BrokerKeys()), Date.now()];
  const chunk = encodeChunk({
    changes: [['part', 'FAILURE', atMs, 'py@h', { exception: "NotRegistered('new.task')" }]],
  });
  await port.command('XADD', keys.events, '*', 'tasks', 1, 'batch', chunk);
  await port.command('HSET', keys.recorder, 'bytes', chunk.length, 'tasks', 1);
  const times = { fromMs: 0, startedMs: 0, lastSeenMs: atMs, leftByMs: atMs, heartbeatSeconds: 2 };
  const python = { id: 'py', name: 'py@h', pid: 1, status: 'stopped', language: 'python' } as const;
  await new Roster(port, keys).write([{ ...python, ...times, isSolo: false, active: 0, tasks: [] }]);
  let refusals = 0;
  proxy.fail((command) => named('SCAN')(command) && mentions('taskset')(command) && (refusals += 1) > 0);
  const { body } = await (await startJobApi(proxy.url)).ask(root, 'GET', '/cluster/warnings');
  expect(refusals).toBe(1);
  expect(body['warnings']).toContainEqual(expect.objectContaining({ kind: 'dropped-task', subject: 'new.task' }));
  expect(body['warnings']).not.toContainEqual(expect.objectContaining({ kind: 'unknown' }));
});

test('the manager logs that it cannot complete an interrupted resume, and completes it once Redis allows', async () => {
  const { proxy, api } = await startRefusing(null);
  const { store } = await api.manager.parts();
  api.app.task('x', () => 0);
  const id = await api.manager.createJob('x');
  await shelve(store, id);
  proxy.fail(pushes());
  await nameSuccessorOnly(store, id, 'next', true);
  const line = `ERROR job ${id} waits: it was resumed, but this manager cannot send the new job`;
  await until('the log line', () => api.lines.includes(line));
  proxy.fail(null);
  const isQueued = async () => (await api.app.control.listWaiting({})).tasks.some((task) => task.id === 'next');
  await until('the new job to be sent', isQueued);
});

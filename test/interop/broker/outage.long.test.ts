/**
 * Redis restarts and drops its connections while a celeriac and a Python worker share a queue. Tasks that celeriac
 * takes run once. Tasks that Python held when a connection broke run again, and Python may lose the message that it was
 * just taking.
 */
import { beforeEach, expect, test } from '@jest/globals';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ACK } from '../../../src/broker/holding/scripts.ts';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, tempFolder } from '../../support/fixture.ts';
import { findPython, startPythonWorker, startWorker, type RunningWorker } from '../../support/processes.ts';
import { calls, Proxy } from '../../support/proxy.ts';
import { freePort, startServer, type TestServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const TASKS = 400;
const BREAKS = 3;
/**
 * Celery 5.7.0 can end itself with this error in kombu's `_connparams` if it loses its connection again just after a reconnect.
 * Then the test starts it again, as its supervisor would. Any other end of the Python worker fails the test.
 */
const KOMBU_CRASH = `Unrecoverable error: AttributeError("'NoneType' object has no attribute 'hostname'")`;
const settings = {
  broker_transport_options: {
    visibility_timeout: 5,
    unacked_restore_interval: 1,
    unacked_restore_throttle: 1,
    // A worker that loses its connection during a sweep can leave the mutex locked, and nobody sweeps until it expires.
    unacked_mutex_expire: 5,
  },
};

let folder: string;
let marks: string;
let port: number;
let server: TestServer;
let redis: RedisPort;
let client: Celeriac;

beforeEach(async () => {
  folder = tempFolder();
  marks = join(folder, 'marks');
  writeFileSync(marks, '');
  port = await freePort();
  server = await start();
  redis = testPort(server.url);
  client = autoClose(new Celeriac('client', { brokerUrl: server.url, resultBackend: server.url }));
});

function start(): Promise<TestServer> {
  return startServer(['--dir', folder, '--appendonly', 'yes', '--appendfsync', 'no'], { port });
}

function runs(): Map<string, number> {
  const counts = new Map<string, number>();
  for (const id of readFileSync(marks, 'utf8').split('\n')) if (id !== '') counts.set(id, (counts.get(id) ?? 0) + 1);
  return counts;
}

/** Sends tasks with this id prefix, alternating late and early acknowledgement, and returns their ids. */
async function send(prefix: string, count: number): Promise<string[]> {
  const ids = Array.from({ length: count }, (_, i) => `${prefix}${i}.`);
  await Promise.all(
    ids.map((id, i) =>
      i % 2 === 0
        ? client.sendTask('tasks.mark_late', { args: [marks, id, 0.05], taskId: id })
        : client.sendTask('tasks.mark', { args: [marks, id], taskId: id }),
    ),
  );
  return ids;
}

const hasTaken = (worker: RunningWorker, id: string): boolean => worker.output().includes(`[${id}] received`);

/** Describes those of the tasks that have not run exactly once. */
function notRunOnce(ids: readonly string[], worker: RunningWorker): object[] {
  const counts = runs();
  const lines = worker.output().split('\n');
  return ids
    .filter((id) => counts.get(id) !== 1)
    .map((id) => ({ id, runs: counts.get(id) ?? 0, log: lines.filter((line) => line.includes(`[${id}]`)) }));
}

(findPython() === undefined ? test.skip : test)(
  'celeriac and Python workers keep working after Redis restarts and disconnects, and leave no message unacknowledged',
  async () => {
    const urls = { broker: server.url };
    const startPython = (): Promise<RunningWorker> =>
      startPythonWorker(urls, { args: ['-P', 'threads', '-c', '4'], settings });
    const [node, python] = await Promise.all([startWorker(urls, { args: ['-c', '4'], settings }), startPython()]);
    const ids = await send('a', TASKS);
    for (let i = 1; i <= BREAKS; i += 1) {
      await until('more have run', () => runs().size > (TASKS * i) / (BREAKS + 2));
      if (i === 2) {
        await server.kill();
        server = await start();
      } else {
        await redis.command('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes');
      }
    }
    await until('all have run that Python has not lost', () => runs().size >= TASKS - BREAKS);
    await until(
      'nothing is held',
      async () => (await redis.command('EXISTS', 'unacked', 'unacked_index', 'celery')) === 0,
    );
    const own = ids.filter((id) => hasTaken(node, id) && !hasTaken(python, id));
    expect(own.length).toBeGreaterThan(TASKS / 10);
    // A task that was acknowledged early is no longer held, but may not have run yet: see the next test.
    const results = await Promise.all(own.map((id) => client.asyncResult(id).get({ timeout: 60 }).catch(String)));
    expect(notRunOnce(own, node)).toEqual([]);
    expect(results).toEqual(own);
    const leftovers = (await redis.command('KEYS', 'celeriac:*')) as string[];
    expect(leftovers.filter((key) => /^celeriac:(held|inbox|aside|parked|waiting)/.test(key))).toEqual([]);

    // One worker may reconnect first and take all tasks.
    const after: string[] = [];
    let pythonAfter = python;
    await until('each takes some of what is sent since, and all of it runs', async () => {
      if (pythonAfter.output().includes(KOMBU_CRASH)) pythonAfter = await startPython();
      if (!after.every((id) => runs().has(id))) return false;
      if ([node, pythonAfter].every((worker) => after.some((id) => hasTaken(worker, id)))) return true;
      after.push(...(await send(`b${after.length}-`, 100)));
      return false;
    });
  },
  180_000,
);

test('a task runs exactly once if Redis restarts before the reply to its early ack arrives', async () => {
  const id = 'early.';
  await client.sendTask('tasks.mark', { args: [marks, id], taskId: id });
  const proxy = await Proxy.start(server.url);
  const unanswered = proxy.hold('reply', (command) => calls(ACK)(command) || command[1] === ACK.lua);
  const node = await startWorker({ broker: proxy.url }, { settings, awaitReady: false });
  await unanswered;
  expect(await redis.command('EXISTS', 'unacked', 'unacked_index', 'celery')).toBe(0);
  expect(runs().size).toBe(0);
  await server.kill();
  server = await start();
  expect(await client.asyncResult(id).get({ timeout: 60 })).toBe(id);
  expect(await node.stop()).toBe(0);
  expect(notRunOnce([id], node)).toEqual([]);
  expect(await redis.command('EXISTS', 'unacked', 'unacked_index', 'celery')).toBe(0);
});

/**
 * Tasks that crash their process are redelivered a limited number of times. Tasks that ran beside them still complete,
 * and stopping a worker does not count as a crash.
 */
import { beforeEach, expect, test } from '@jest/globals';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, chord, type TaskSignature } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'poison.mjs');

const server = useRedis();
let url: string;
let redis: RedisPort;
let client: Celeriac;
let folder: string;
/** The file to which the tasks write one line per run. */
let file: string;

beforeEach(() => {
  url = server.freshDb();
  redis = testPort(url);
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  folder = tempFolder();
  file = join(folder, 'killed');
});

const start = (...args: string[]): Promise<RunningWorker> =>
  startWorker({ broker: url }, { app: APP, args: ['-c', '2', ...args] });
const runs = (): number => (existsSync(file) ? readFileSync(file, 'utf8').trim().split('\n').length : 0);

test.each([
  // The first crash does not count, because either of the two tasks could have caused it.
  ['async', 3],
  ['prefork', 2],
])(
  'in the %s pool, a task that crashes its process fails permanently after %d runs, and a concurrent task succeeds',
  async (pool, times) => {
    const task = (name: string): TaskSignature => client.signature(`poison.${name}`, { args: [file], taskId: name });
    const body = client.signature('poison.gather').onError(task('told'));
    const result = await chord([task('kill'), task('innocent')], body).applyAsync();
    const stateOf = (id: string): Promise<string> => client.asyncResult(id).state();

    let worker = await start('-P', pool);
    await until('the chord to end', async () => {
      if (worker.child.signalCode !== null) worker = await start('-P', pool);
      return (await result.state()) === 'FAILURE' && existsSync(`${file}.told`);
    });
    expect(runs()).toBe(times);
    expect(await stateOf('kill')).toBe('FAILURE');
    await until('the other one to end', async () => (await stateOf('innocent')) === 'SUCCESS');
    expect(await worker.stop()).toBe(0);
    expect(await redis.command('HLEN', 'unacked')).toBe(0);

    const [letter, ...others] = await client.deadLetters.list();
    expect(others).toEqual([]);
    expect(letter).toMatchObject({
      taskName: 'poison.kill',
      reason: `WorkerLostError('Worker exited prematurely: 2 processes died while this task ran alone in them, more than celeriac_max_crashes (1) allows.')`,
    });
    // Requeueing resets the crash count.
    expect(await client.deadLetters.requeue('all')).toHaveLength(1);
    expect(await redis.command('LINDEX', 'celery', 0)).not.toContain('celeriac_crashes');
  },
);

test.each([
  ['killed', false],
  ['killed during its shutdown', true],
])("a task's crash count rises only if its worker died unexpectedly (worker %s)", async (_how, isStopped) => {
  await client.sendTask('poison.innocent', { args: [file] });
  const worker = await start();
  // The file exists before its first line does.
  await until('it runs', () => existsSync(`${file}.innocent`) && readFileSync(`${file}.innocent`, 'utf8') !== '');
  if (isStopped) {
    await worker.kill('SIGTERM');
    const [instance] = (await redis.command('ZRANGE', 'celeriac:members', 0, -1)) as string[];
    await until('noted', async () => (await redis.command('HGET', `celeriac:member:${instance}`, 'state')) === 'stops');
  }
  await worker.kill();
  await start();
  await until('it runs again', () => readFileSync(`${file}.innocent`, 'utf8') === 'runs\nruns\n');
  // A task can start before the claim of its message reaches Redis.
  await until('it is held', async () => (await redis.command('HLEN', 'unacked')) === 1);
  const [entry] = (await redis.command('HVALS', 'unacked')) as string[];
  expect(entry?.includes('celeriac_crashes')).toBe(!isStopped);
});

/**
 * A message that exhausts a worker's heap while it is decoded ends like any other task that crashes workers. The first
 * test exhausts a real heap. That is slow, so in the others a decoder of the app kills the worker.
 */
import { beforeEach, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac, chord, registerSerializer, registerType, type AsyncResult } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { SHORT_GRACE, startWorker, type RunningWorker } from '../../support/processes.ts';
import { endLeases } from '../../support/time-passes.ts';
import { until } from '../../support/until.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'small-heap.mjs');
/** Makes a message large enough to be suspected of a crash. */
const PADDING = 'x'.repeat(100_000);

/** The app decodes this type to that many objects, which no check of the message can foresee. */
class Rows {
  readonly count = 2_000_000;
}
registerType(
  Rows,
  'rows',
  ({ count }) => count,
  () => new Rows(),
);

/** The app dies when it decodes this type, or any message of the serializer. */
class Fatal {
  readonly name = 'fatal';
}
const fatal = new Fatal();
registerType(Fatal, 'fatal', String, () => fatal);
registerSerializer('fatal', { contentType: 'application/x-fatal', encode: JSON.stringify, decode: JSON.parse });

const server = useRedis();
let url: string;
let redis: RedisPort;
let client: Celeriac;
let worker: RunningWorker | undefined;

beforeEach(() => {
  url = server.freshDb();
  redis = testPort(url);
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  worker = undefined;
});

const start = (heapMebibytes = 64, awaitReady = false): Promise<RunningWorker> =>
  startWorker(
    { broker: url },
    {
      app: APP,
      args: ['--without-mingle'],
      settings: { celeriac_max_crashes: 1, celeriac_recovery_interval: 0.2, accept_content: ['json', 'fatal'] },
      env: { ...SHORT_GRACE, NODE_OPTIONS: `--max-old-space-size=${heapMebibytes}` },
      awaitReady,
    },
  );

/** Restarts the worker until there is a dead letter, and returns how often it has died. */
async function deathsUntilDeadLetter(): Promise<number> {
  let deaths = 0;
  const isDone = async (): Promise<boolean> => {
    worker ??= await start();
    if (worker.child.signalCode !== null) {
      await worker.ended;
      expect(worker.output()).toContain('heap out of memory');
      expect((deaths += 1)).toBeLessThan(8);
      await endLeases(redis);
      worker = undefined;
    }
    return (await redis.command('XLEN', 'celeriac:quarantine')) === 1;
  };
  await until('a dead letter', isDone, 200_000);
  return deaths;
}

const outcome = (sent: AsyncResult): Promise<unknown> => sent.get({ timeout: 60 }).catch(String);
const LOST = expect.stringContaining("2 processes died while they decoded this task's message");

test('its chord fails, its errback runs, the tasks around it succeed, and a larger worker can run the dead letter', async () => {
  const before = await client.sendTask('late', { args: [[1]] });
  const large = client.signature('early', { args: [[new Rows(), PADDING]], taskId: 'large' });
  large.linkError(client.signature('early', { args: [[1, 2, 3]], taskId: 'errback', immutable: true }));
  const body = await chord([large, client.signature('early', { args: [[]] })], client.signature('early')).applyAsync();
  const after = await client.sendTask('late', { args: [[1, 2]] });
  // The first death does not count, because any of them could have caused it.
  expect(await deathsUntilDeadLetter()).toBe(3);
  const results = [before, after, client.asyncResult('errback'), client.asyncResult('large')];
  expect(await Promise.all(results.map(outcome))).toEqual([1, 2, 3, LOST]);
  await until('the chord to fail', async () => (await body.state()) === 'FAILURE');
  expect(await worker?.stop()).toBe(0);
  expect(await redis.command('HLEN', 'unacked')).toBe(0);

  await client.deadLetters.requeue('all');
  await start(1024);
  await until('the task to succeed', async () => (await client.asyncResult('large').state()) === 'SUCCESS');
}, 300_000);

test.each([
  ['is compressed, and reaches an idle worker', 'early', { args: [fatal], compression: 'zlib' }],
  [
    'is not JSON, is acknowledged late, and waits for its ETA',
    'late',
    { args: [PADDING], serializer: 'fatal', countdown: 1 },
  ],
])(
  'it fails and becomes a dead letter if it %s',
  async (_how, task, options) => {
    worker = await start(64, true);
    await until('it to be idle', async () => String(await redis.command('CLIENT', 'LIST')).includes('cmd=blmove'));
    const large = await client.sendTask(task, options);
    expect([await deathsUntilDeadLetter(), await outcome(large)]).toEqual([3, LOST]);
  },
  300_000,
);

test('it becomes a dead letter if its task is not registered', async () => {
  const large = await client.sendTask('unknown', { args: [fatal, PADDING] });
  expect([await deathsUntilDeadLetter(), await large.state()]).toEqual([4, 'FAILURE']);
}, 300_000);

test('a message that does not even fit into the heap undecoded becomes a dead letter without a crash', async () => {
  await client.sendTask('early', { args: ['x'.repeat(30_000_000)] });
  expect(await deathsUntilDeadLetter()).toBe(0);
  expect((await client.deadLetters.list())[0]?.reason).toContain('give the workers a larger heap');
}, 300_000);

test('a large message is not blamed for the crashes of a task that is fetched with it', async () => {
  const crashing = await client.sendTask('exhausts');
  const large = await client.sendTask('late', { args: [PADDING] });
  await deathsUntilDeadLetter();
  expect([await outcome(crashing), await outcome(large)]).toEqual([expect.stringContaining('ran alone'), 100_000]);
}, 300_000);

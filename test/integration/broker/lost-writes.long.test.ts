/** Redis loses its last writes while the workers live on. What is recorded under their ids must match them again. */
import { beforeEach, expect, test } from '@jest/globals';
import { setTimeout as sleep } from 'node:timers/promises';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { admissionKeys } from '../../../src/features/admission/keys.ts';
import { Celeriac, JobManager, type AsyncResult, type TaskOptions } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, keepForFile, useRedis } from '../../support/fixture.ts';
import { snapshot } from '../../support/lost-writes.ts';
import { Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { seededRandom } from '../../support/random.ts';
import { skipBackoffs } from '../../support/time-passes.ts';
import { until } from '../../support/until.ts';
import { cutOffWorker } from '../../support/worker.ts';

const TASKS: Record<string, TaskOptions> = {
  skip: { unique: { by: '0' } },
  join: { unique: { by: '0', onDuplicate: 'join' } },
  after: { unique: { by: '0', onDuplicate: 'after' } },
  'join until started': { unique: { by: '0', onDuplicate: 'join', until: 'started' } },
  'late skip': { unique: { by: '0' }, acksLate: true },
  limited: { limits: { concurrency: 1, by: '0' } },
  ordered: { limits: { concurrency: 1, by: '0', keepOrder: true } },
  'late limited': { limits: { concurrency: 1, by: '0' }, acksLate: true },
  'late ordered': { limits: { concurrency: 1, by: '0', keepOrder: true }, acksLate: true },
};
const keys = new BrokerKeys();
const server = useRedis();
let redis: RedisPort;
let proxy: Proxy;
let client: Celeriac;
let runs: string[];
/** A run whose note begins with "slow" ends when this resolves. */
let gate = Promise.withResolvers<undefined>();

function appOf(url: string): Celeriac {
  const app = autoClose(
    new Celeriac('lossy', {
      brokerUrl: url,
      resultBackend: url,
      celeriacRecoveryInterval: 0.2,
      celeriacLeaseSeconds: 6,
    }),
  );
  app.configure({ logger: keepingLogger() });
  const [own, ownGate] = [runs, gate];
  const work = async (_key: string, note: string): Promise<string> => {
    own.push(note);
    await (note.startsWith('slow') ? ownGate.promise : sleep(10));
    return note;
  };
  for (const [name, options] of Object.entries(TASKS)) app.task(name, options, work);
  app.task('job', { job: true, acksLate: false }, work);
  return app;
}

beforeEach(async () => {
  const url = server.freshDb();
  [runs, gate] = [[], Promise.withResolvers()];
  redis = testPort(url);
  proxy = await keepForFile(() => Proxy.start(url));
  client = appOf(url);
  skipBackoffs();
});

async function start(nodename = 'a@h'): ReturnType<typeof cutOffWorker> {
  const worker = await cutOffWorker(() => appOf(proxy.url), { nodename, concurrency: 20 });
  await worker.start();
  return worker;
}

const send = (task: string, note: string, key = 'k'): Promise<AsyncResult> =>
  client.sendTask(task, { args: [key, note] });
const started = (note: string): Promise<void> => until(`${note} to start`, () => runs.includes(note));
const takenKeys = (): Promise<string[]> => redis.command('HKEYS', admissionKeys.uniques(keys)) as Promise<string[]>;
const holdsNothing = async (): Promise<boolean> => (await redis.command('HLEN', keys.unacked)) === 0;

async function loseTheEndOf(task: string, network?: Pick<Proxy, 'refuse'>): Promise<AsyncResult> {
  const first = await send(task, 'slow');
  await started('slow');
  const lose = await snapshot(redis);
  gate.resolve(undefined);
  await first.get({ timeout: 60 });
  await until('the ack', holdsNothing);
  await lose(network);
  return first;
}

async function aCallRuns(task: string, key = 'k'): Promise<void> {
  const note = `later ${task} ${key}`;
  await until(`a call of ${task} to run`, async () => {
    await send(task, note, key);
    await sleep(200);
    return runs.includes(note);
  });
}

test.each(['skip', 'join', 'after', 'limited', 'ordered'])(
  'a later call runs although Redis has lost the end of the task that it would wait for (%s)',
  async (task) => {
    await start();
    await loseTheEndOf(task, proxy);
    await aCallRuns(task);
    expect(runs.filter((note) => note === 'slow')).toEqual(['slow']);
  },
);

test('the record of a run that calls may join is deleted although Redis has lost the end of that run', async () => {
  await start();
  // The worker stays disconnected until the record has been seen.
  await loseTheEndOf('join until started', { refuse: () => proxy.refuse(true) });
  expect(await takenKeys()).toHaveLength(1);
  proxy.refuse(false);
  await until('the record to be gone', async () => (await takenKeys()).length === 0);
});

test('a key is freed even if the connections stay open', async () => {
  await start();
  await loseTheEndOf('skip');
  await aCallRuns('skip');
  expect(runs[0]).toBe('slow');
});

test('a message whose ack Redis has lost runs again, even if the connections stay open', async () => {
  await start();
  await send('late skip', 'slow');
  await started('slow');
  const lose = await snapshot(redis);
  gate.resolve(undefined);
  await until('the ack', holdsNothing);
  await lose();
  await until('the second run', () => runs.length === 2);
  await until('the second ack', holdsNothing);
  expect([runs, await takenKeys()]).toEqual([['slow', 'slow'], []]);
});

test('a stale key is found among 50,000 others', async () => {
  await start();
  const fill = `for i = 1, 50000 do
    redis.call('HSET', KEYS[1], 'other:' .. i, cmsgpack.pack({ id = 'x', tag = 'x', by = 'x', early = true, since = 1 }))
  end`;
  await redis.command('ZADD', keys.members, 1e11, 'x');
  await redis.command('EVAL', fill, 1, admissionKeys.uniques(keys));
  await loseTheEndOf('skip', proxy);
  await aCallRuns('skip');
  expect((await takenKeys()).length).toBeGreaterThanOrEqual(50_000);
});

test.each([
  ['skip', 'the key'],
  ['late skip', 'the key'],
  ['skip', 'the worker too'],
])('a running task gets its key again (%s, and Redis has lost %s)', async (task, lost) => {
  const beforeStart = await snapshot(redis);
  await start();
  const lose = lost === 'the key' ? await snapshot(redis) : beforeStart;
  const first = await send(task, 'slow');
  await started('slow');
  await lose(proxy);
  await until('the key to be back', async () => (await takenKeys()).length === 1);
  await expect((await send(task, 'duplicate')).get({ timeout: 60 })).rejects.toThrow('duplicate');
  gate.resolve(undefined);
  await first.get({ timeout: 60 });
  expect([await takenKeys(), runs]).toEqual([[], ['slow']]);
});

test.each(['limited', 'late limited'])('a running task gets its permit again, and finishes (%s)', async (task) => {
  await start();
  const lose = await snapshot(redis);
  const counters = async (): Promise<string[]> => (await redis.command('KEYS', `${keys.own}running:*`)) as string[];
  const first = await send(task, 'slow');
  await started('slow');
  await lose(proxy);
  await until('the permit to be back', async () => (await counters()).length === 1);
  const second = await send(task, 'next');
  await until('the next call to wait', async () => (await client.why(second.id)).place === 'limited');
  gate.resolve(undefined);
  expect([await first.get({ timeout: 60 }), await second.get({ timeout: 60 })]).toEqual(['slow', 'next']);
  await until('both permits to be released', async () => (await counters()).length === 0);
});

test('a job that was acknowledged early fails if Redis has lost its end, and one that still runs does not', async () => {
  const worker = await start();
  const manager = autoClose(new JobManager(client));
  const statusOf = async ({ id }: AsyncResult): Promise<unknown> => (await manager.getJob(id)).status;
  const running = await send('job', 'slow');
  await started('slow');
  const end = proxy.hold('command', (command) => runs.includes('quick') && command.includes('completed'));
  const ended = await send('job', 'quick');
  const held = await end;
  const lose = await snapshot(redis);
  held.pass();
  await until('the job to end', async () => (await statusOf(ended)) === 'completed');
  // A worker that still waits for the reply would write the job's end again after the reconnect.
  await until('its worker to close it', () => ![...worker.state.active].some(({ id }) => id === ended.id));
  expect(await redis.command('ZCARD', 'celeriac:jobs:status:running')).toBe(1);
  await lose(proxy);
  await until('the job to fail', async () => (await statusOf(ended)) === 'failed');
  expect(await statusOf(running)).toBe('running');
  gate.resolve(undefined);
});

test('a worker writes its record again, so that a later crash is not blamed on an earlier isolation run', async () => {
  await start();
  const [instance = ''] = (await redis.command('ZRANGE', keys.members, 0, -1)) as string[];
  await redis.command('HSET', keys.member(instance), 'trial', '{"running":["x"],"isAlone":true}', 'queues', '[]');
  proxy.cutAll();
  const read = async (): Promise<string> =>
    String(await redis.command('HMGET', keys.member(instance), 'trial', 'queues'));
  await until('the record to be right', async () => (await read()) === ',["celery"]');
  expect(await redis.command('HGET', keys.member(instance), 'state')).toBe('runs');
});

test('when Redis loses writes at random under load, nothing stays taken, and nothing is freed while its holder runs or waits', async () => {
  const random = seededRandom(3);
  const names = Object.keys(TASKS).filter((name) => name !== 'late limited');
  const exclusive = names.filter((name) => name !== 'join until started');
  await Promise.all([start('a@h'), start('b@h')]);
  for (const task of exclusive) await send(task, `slow ${task}`, 'long');
  const waiting = await client.sendTask('skip', { args: ['eta', 'never'], countdown: 86_400 });
  for (const task of exclusive) await started(`slow ${task}`);
  const load = async (): Promise<void> => {
    const enough = runs.length + 1 + random.below(5);
    await until('some tasks to run', async () => {
      for (let i = 0; i < 8; i += 1) await send(random.pick(names), 'load', `k${random.below(4)}`);
      await sleep(200);
      return runs.length >= enough;
    });
  };
  for (let round = 0; round < 6; round += 1) {
    await load();
    const lose = await snapshot(redis);
    await load();
    await lose(proxy);
  }

  const counters = async (): Promise<string[]> => (await redis.command('KEYS', `${keys.own}running:*`)) as string[];
  // Two of the long tasks are acknowledged late, and one call waits for its ETA.
  await until('only the lasting holders to be left', async () => {
    const taken = [...(await takenKeys()), ...(await counters())];
    return (
      (await redis.command('HLEN', keys.unacked)) === 3 &&
      taken.length === 8 &&
      taken.every((name) => /long|eta/u.test(name))
    );
  });
  expect(runs.filter((note) => note !== 'load').sort()).toEqual(exclusive.map((task) => `slow ${task}`).sort());
  gate.resolve(undefined);
  await client.control.revoke(waiting.id);
  await until('everything to be free', async () => [...(await takenKeys()), ...(await counters())].length === 0);
  await until('nothing to be held', holdsNothing);
}, 240_000);

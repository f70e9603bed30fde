/** Limits in a worker, combined with retries, revokes, time limits and tasks that no worker runs. */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import type { Worker } from '../../../src/app/worker.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const ORDERED = { concurrency: 1, by: 'doc', keepOrder: true };
const server = useRedis();
let url: string;
let redis: RedisPort;
let client: Celeriac;
let workers: Worker[];
let ran: unknown[];
let release: PromiseWithResolvers<undefined>;

beforeEach(() => {
  url = server.freshDb();
  redis = testPort(url);
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  [workers, ran, release] = [[], [], Promise.withResolvers()];
});
afterEach(() => {
  release.resolve(undefined);
});

async function start(define: (app: Celeriac) => void, settings: object = {}): Promise<Worker> {
  const app = new Celeriac('test', { brokerUrl: url, resultBackend: url, celeriacRecoveryInterval: 0.2, ...settings });
  app.configure({ logger: keepingLogger() });
  define(app);
  const worker = testWorker(app, { nodename: `w${workers.length}@h` });
  workers.push(worker);
  await worker.start();
  return worker;
}

/** Version 1 is retried once, with this plan. */
const changes = (plan: { countdown: number; args?: unknown[] }) => (app: Celeriac) => {
  app.task('change', { bind: true, limits: ORDERED }, (task, doc: string, version: number) => {
    if (version === 1 && task.request.retries === 0) throw task.retry(plan);
    ran.push(`${doc}${version}`);
  });
};
async function sendChanges() {
  const results = [];
  for (const version of [1, 2, 3]) results.push(await client.sendTask('change', { args: ['d', version] }));
  return results;
}
const waiting = async (): Promise<unknown> => redis.command('ZCARD', 'celeriac:waiting:celery');
const untilFree = (): Promise<void> =>
  until(
    'all places to be free',
    async () => (await redis.command('EXISTS', 'celeriac:kept', 'celeriac:running:change:d')) === 0,
  );

test('with keepOrder a retry runs before the later tasks of its key', async () => {
  await start(changes({ countdown: 0.5 }));
  await sendChanges();
  await until('all to have run', () => ran.length === 3);
  expect(ran).toEqual(['d1', 'd2', 'd3']);
  await untilFree();
});

test('revoking a keepOrder retry unblocks its key, and other keys never wait for the retry', async () => {
  await start(changes({ countdown: 3600 }));
  const [first] = await sendChanges();
  await (await client.sendTask('change', { args: ['e', 2] })).get({ timeout: 60 });
  await until('the retry to be parked', async () => (await redis.command('ZCARD', 'celeriac:parked:celery')) === 1);
  expect([ran, await waiting()]).toEqual([['e2'], 2]);
  await first?.revoke();
  await until('the others to run', () => ran.length === 3);
  expect(ran).toEqual(['e2', 'd2', 'd3']);
  await untilFree();
});

test('a keepOrder retry with a different key does not block its old key', async () => {
  await start(changes({ countdown: 3600, args: ['other', 1] }));
  await sendChanges();
  await until('the others to run', () => ran.length === 2);
  await untilFree();
});

test.each(['its hard time limit', 'terminate'])(
  'a handler that keeps running after %s still counts against its concurrency limit, but frees its worker slot',
  async (how) => {
    const timeLimit = how === 'terminate' ? {} : { timeLimit: 0.2 };
    const worker = await start(
      (app) => {
        app.task('write', { limits: { concurrency: 1 }, ...timeLimit }, async (n: number) => {
          ran.push(n);
          await release.promise;
        });
        app.task('ping', () => 'pong');
      },
      { celeriacTerminateGrace: 0.1 },
    );
    const first = await client.sendTask('write', { args: [1] });
    await until('it to run', () => ran.length === 1);
    if (how === 'terminate') await first.revoke({ terminate: true });
    await expect(first.get({ timeout: 60 })).rejects.toThrow();
    await until('its slot to be free', () => worker.state.active.size === 0);
    await client.sendTask('write', { args: [2] });
    await (await client.sendTask('ping')).get({ timeout: 60 });
    await until('the second to wait', async () => (await waiting()) === 1);
    expect(ran).toEqual([1]);
    release.resolve(undefined);
    await until('the second to run', () => ran.length === 2);
  },
);

test('a task that was removed from the code while it waited fails, and the task behind it runs', async () => {
  const limits = { concurrency: 1, name: 'shared' };
  const kept = (app: Celeriac): unknown => app.task('kept', { limits }, () => 'ran');
  const before = await start(
    (app) => {
      kept(app);
      app.task('removed', { limits }, () => release.promise);
    },
    { celeriacNeighbourMemory: 1 },
  );
  await client.sendTask('removed');
  const [removed, behind] = [await client.sendTask('removed'), await client.sendTask('kept')];
  await until('two to wait', async () => (await waiting()) === 2);
  await before.stop('cold');
  await start(kept, { celeriacNeighbourMemory: 1 });
  expect(await behind.get({ timeout: 60 })).toBe('ran');
  await until('the removed one to fail', async () => (await removed.state()) === 'FAILURE');
});

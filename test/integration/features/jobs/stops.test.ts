/** How a run ends that is told to stop, whether its handler throws or returns. */
import { beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { STANDARD_KEYS as keys } from '../../../../src/features/jobs/store/format/keys.ts';
import { chain, chord, Pause, signals, type TaskContext } from '../../../../src/index.ts';
import { onCleanup } from '../../../support/cleanup.ts';
import { useRedis } from '../../../support/fixture.ts';
import { startWorker, type RunningWorker } from '../../../support/processes.ts';
import { openShop } from '../../../support/shop.ts';
import { until } from '../../../support/until.ts';
import { usageWarnings } from '../../../support/usage-warnings.ts';

const server = useRedis();
let shop: ReturnType<typeof openShop>;

const redis = (name: string, ...args: (string | number)[]) => shop.app.broker.command(name, ...args);
/** Resolves once the worker has acted on it. */
const revoke = (id: string, options = {}) =>
  shop.app.control.revoke(id, { ...options, reply: true, limit: 1, timeout: 60 });
const terminate = (id: string, signal = 'SIGTERM') => revoke(id, { terminate: true, signal });

const stateOf = (id: string) => shop.app.asyncResult(id).state();
/** Only for a task that follows the stopped one, whose own state is REVOKED before its run has ended. */
const untilReady = (id: string) => until(`task ${id} has an outcome`, () => shop.app.asyncResult(id).ready());

describe.each(['async', 'prefork'])('in pool %s', (pool) => {
  const HANDLERS = ['throws', 'catches', 'leaves', 'skips', 'swallows'];
  const app = join(import.meta.dirname, '../../../fixtures/apps/stops.mjs');
  let broker: string;
  let worker: RunningWorker;
  const start = async () => void (worker = await startWorker({ broker }, { app, args: ['-P', pool, '-c', '5'] }));
  beforeAll(async () => {
    broker = server.freshDb();
    shop = openShop(broker);
    await start();
  });

  const STOPS = {
    'a cancel': (ids: string[]) => Promise.all(ids.map((id) => shop.jobs.cancelJob(id))),
    'a terminate': (ids: string[]) => Promise.all(ids.map((id) => terminate(id))),
    SIGUSR1: (ids: string[]) => Promise.all(ids.map((id) => terminate(id, 'SIGUSR1'))),
    'the soft limit': () => Promise.resolve(),
    'a cold shutdown': () => worker.kill('SIGQUIT').then(start),
  };

  test.each<[keyof typeof STOPS, string[], number]>([
    ['a cancel', ['REVOKED', 'REVOKED', 'REVOKED', 'REVOKED', 'REVOKED'], 3],
    ['a terminate', ['REVOKED', 'REVOKED', 'REVOKED', 'REVOKED', 'REVOKED'], 3],
    ['SIGUSR1', ['REVOKED', 'SUCCESS', 'SUCCESS', 'REVOKED', 'SUCCESS'], 3],
    ['the soft limit', ['FAILURE', 'SUCCESS', 'SUCCESS', 'FAILURE', 'FAILURE'], 3],
    // This is last, since it ends the shared worker.
    ['a cold shutdown', ['SUCCESS', 'SUCCESS', 'SUCCESS', 'SUCCESS', 'SUCCESS'], 6],
  ])(
    'after %s, handlers that throw, catch all, leave, skip or swallow end as %j, at row %i',
    async (stop, states, end) => {
      const stopped = worker;
      const options = stop === 'the soft limit' ? { softTimeLimit: 4 } : {};
      const chains = await Promise.all(
        HANDLERS.map((name) => chain(shop.app.signature(name, options), shop.app.signature('publish')).applyAsync()),
      );
      const ids = chains.map(({ parent }) => parent?.id as string);
      for (const id of ids) await until(`job ${id} waits`, () => redis('SISMEMBER', 'waiting', id));
      await STOPS[stop](ids);

      for (const id of ids) await until(`job ${id} has ended`, () => redis('HEXISTS', keys.record(id), 'ended'));
      for (const { id } of chains) await untilReady(id);
      const ends = ids.map(async (id) => ({
        state: await stateOf(id),
        hasNextRun: (await redis('SISMEMBER', 'published', id)) === 1,
        rows: ((await redis('LRANGE', `rows:${id}`, 0, -1)) as string[]).map(Number),
      }));
      expect(await Promise.all(ends)).toEqual(
        states.map((state, index) => ({
          state,
          hasNextRun: state === 'SUCCESS',
          rows: [...Array(end).keys()].filter((row) => row !== 1 || HANDLERS[index] !== 'skips'),
        })),
      );
      expect(usageWarnings(stopped.output())).toEqual([]);
    },
  );
});

describe('a handler that returns', () => {
  beforeEach(() => void (shop = openShop(server.freshDb())));

  /** Returns the state that the run has left. `taskPostrun` follows its last write. */
  async function run(handler: (task: TaskContext) => Promise<unknown>, options = {}): Promise<string> {
    const task = shop.app.task(randomUUID(), { bind: true, ...options }, handler);
    const ended = new Set<string>();
    onCleanup(signals.taskPostrun.connect(({ taskId }) => void ended.add(taskId)));
    await shop.start();
    const { id } = await task.delay();
    await until('the run has ended', () => ended.has(id));
    return stateOf(id);
  }

  test.each([
    [['SIGUSR1', 'SIGTERM'], 'REVOKED'],
    [['SIGTERM', 'SIGUSR1'], 'REVOKED'],
  ])('after the signals %j ends as %s', async (sent, state) => {
    const handler = async ({ request }: TaskContext) => {
      for (const signal of sent) await terminate(request.id, signal);
    };
    expect(await run(handler)).toBe(state);
  });

  test('after its soft limit and a terminate is revoked', async () => {
    const handler = ({ signal, request }: TaskContext) =>
      until('the soft limit', () => signal.aborted).then(() => terminate(request.id));
    expect(await run(handler, { softTimeLimit: 0.01 })).toBe('REVOKED');
  });

  test('after a plain revoke succeeds', async () => {
    const task = shop.app.task('revoked', { bind: true }, ({ request }) => revoke(request.id).then(() => 'whole'));
    const succeeded = Promise.withResolvers<string>();
    const next = shop.app.task('next', (result: string) => succeeded.resolve(result));
    await shop.start();
    await task.applyAsync({ link: next.s() });
    expect(await succeeded.promise).toBe('whole');
  });

  test('after a terminate fails its chord, and taskRevoked is sent', async () => {
    const reasons: string[] = [];
    onCleanup(signals.taskRevoked.connect(({ reason }) => void reasons.push(reason)));
    const part = shop.app.task('part', { bind: true }, ({ request }) => terminate(request.id));
    const body = shop.app.task('body', (results: unknown[]) => results);
    await shop.start();
    const result = await chord([part.s()], body.s()).applyAsync();
    await untilReady(result.id);
    expect(await result.state()).toBe('FAILURE');
    await until('the signal is sent', () => reasons.length > 0);
    expect(reasons).toEqual(['terminated']);
  });

  describe.each<[string, (task: TaskContext) => unknown]>([
    ['checks the flag', (task: TaskContext) => task.job.isPauseAsked()],
    ['catches the pause of a list', (task: TaskContext) => task.processWithCheckpoints([1], String).catch(String)],
  ])('and only %s', (_name, react) => {
    test.each([
      // That is a cancel whose terminate has not arrived yet.
      ['a cancel', 'REVOKED', async (id: string) => (await shop.jobs.parts()).store.cancel(id)],
      ['a pause', 'PAUSED', (id: string) => redis('SET', keys.pause(id), '1')],
    ])('ends after %s as %s', async (_stop, state, stop) => {
      expect(await run((task) => stop(task.request.id).then(() => react(task)), { job: true })).toBe(state);
    });
  });

  test.each([
    [1, 'SUCCESS'],
    [2, 'FAILURE'],
  ])('after it has caught its soft limit at %i pause points ends as %s', async (count, state) => {
    const handler = async (task: TaskContext) => {
      await until('the soft limit', () => task.signal.aborted);
      for (let row = 0; row < count; row += 1)
        await task.pausePoint().catch((error: unknown) => {
          if (error instanceof Pause) throw error;
        });
    };
    expect(await run(handler, { job: true, softTimeLimit: 0.01 })).toBe(state);
  });
});

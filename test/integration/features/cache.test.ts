/** The option `cache`: a call gets its own result, and only that of a run that has succeeded. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { z } from 'zod';
import {
  BaseTask,
  Celeriac,
  defineResource,
  type Middleware,
  type SendOptions,
  type TaskContext,
} from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { openShop, resultOf } from '../../support/shop.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();
let shop: ReturnType<typeof openShop>;
beforeEach(() => void (shop = openShop(server.freshDb())));

const entries = async (): Promise<string[]> =>
  ((await shop.app.broker.command('KEYS', 'celeriac:cache:*')) as string[])
    .map((key) =>
      key
        .split(':')
        .slice(3)
        .join(':')
        .replace(/#[\da-f]{64}/u, '#hash'),
    )
    .toSorted();

describe('a cached task returns what the same task returns without a cache', () => {
  let runs = 0;
  const show = (...values: unknown[]): string => {
    runs += 1;
    return JSON.stringify(values);
  };
  const each = (...values: unknown[]): SendOptions[] => values.map((value) => ({ args: [value] }));
  const byId = (id: unknown) => show(id);
  const byUser = (user: unknown) => show(user);
  const byTwo = (a: unknown, b: unknown) => show(a, b);
  const pairs = (sign: string) => [{ args: [`x${sign}y`, 'z'] }, { args: ['x', `y${sign}z`] }, { args: ['x', 'z'] }];
  const ids = [{ kwargs: { id: 1 } }, { kwargs: { id: 2 } }];
  const tenants = ['a', 'b'].map((tenant) => ({ args: [1], headers: { tenant } }));
  const byTenant = (task: TaskContext, id: unknown) => show(task.request.headers['tenant'], id);
  const renaming = z.object({ id: z.number() }).transform(({ id }) => ({ userId: id }));
  const hashes = ['#hash', '#hash'];
  const withDefault = [{ args: [] }, ...each(null, 7)];

  test.each<
    [
      key: string,
      handler: (...args: never[]) => string,
      calls: SendOptions[],
      names: string[],
      options: object,
      warning: string | null,
    ]
  >([
    ['{id}', byId, each(1, 'a:b'), ['1', 'a%3Ab'], {}, null],
    ['null:{id}', byId, each(null, 'null'), ['null:%6Eull', 'null:null'], {}, null],
    ['{a}-{b}', byTwo, pairs('-'), ['x%2Dy-z', 'x-y%2Dz', 'x-z'], {}, null],
    ['in-{a}:{b}', byTwo, pairs('-'), ['in-x-y:z', 'in-x:y-z', 'in-x:z'], {}, null],
    ['{a}_to_{b}', byTwo, pairs('_to_'), ['x%5Fto%5Fy_to_z', 'x_to_y%5Fto%5Fz', 'x_to_z'], {}, null],
    ['{a}v{b}', byTwo, pairs('v'), ['x%76yvz', 'xvy%76z', 'xvz'], {}, null],
    ['{ id }', byId, ids, ['1', '2'], {}, null],
    ['user:{user.id}', byUser, each({ id: 1 }, { id: 2 }), ['user:1', 'user:2'], {}, null],
    ['{user.teamIds.0}', byUser, each({ team_ids: [1] }, { team_ids: [2] }), ['1', '2'], {}, null],
    [
      '{user.id}',
      byUser,
      each({ id: 1 }, { id: 2 }),
      ['1', '2'],
      { args: z.object({ user: z.object({ id: z.number() }) }) },
      null,
    ],
    ['{header:tenant}:{id}', byTenant, tenants, ['a:1', 'b:1'], { bind: true }, null],
    ['{limit}', (limit = 5) => show(limit), withDefault, ['7', '=null', 'null'], {}, null],
    ['{after}', (after = null) => show(after), withDefault, ['7', 'null'], {}, null],
    ['renamed:{id}', byUser, ids, ['renamed:#hash', 'renamed:#hash'], { args: renaming, params: ['id'] }, null],
    ['{id:05d}', byId, ids, hashes, {}, 'all arguments'],
    ['{}', byId, ids, hashes, {}, 'all arguments'],
    ['{user.uid}', byUser, each({ id: 1 }, { id: 2 }), hashes, {}, 'all arguments'],
    ['{my-app}:{id}', byId, ids, ['{my-app}:1', '{my-app}:2'], {}, 'that text'],
    ['constant', () => show(), [{}], ['constant'], {}, null],
  ])('with the key %s', async (key, handler, calls, names, options, warning) => {
    const { app } = shop;
    const cached = app.task(randomUUID(), { ...options, cache: { key } }, handler);
    const plain = app.task('plain', options, handler);
    await shop.start();
    const resultsOf = async ({ name }: { name: string }): Promise<unknown[]> => {
      const results = [];
      for (const call of [...calls, ...calls]) results.push(await resultOf(app.sendTask(name, call)));
      return results;
    };
    const expected = await resultsOf(plain);
    runs = 0;
    expect(await resultsOf(cached)).toEqual(expected);
    expect([await entries(), runs]).toEqual([names, names.length]);
    expect(shop.warnings()).toEqual(warning === null ? [] : [expect.stringContaining(warning)]);
  });

  test('with a value that has only private fields, by not caching the call', async () => {
    const args = z.object({ query: z.string().transform((text) => new URLSearchParams(text)) });
    const task = shop.app.task('search', { args, cache: { key: '{query}' } }, ({ query }) => query.get('q'));
    await shop.start();
    for (const word of ['a', 'b']) expect(await resultOf(task.delay({ query: `q=${word}` }))).toBe(word);
    expect(shop.warnings()).toEqual([expect.stringContaining('is not cached')]);
  });
});

test.each([
  ['price:shop:item', 'names no argument, so all calls would share one result'],
  ['{my-app}', 'names no argument'],
  ['{shop}{item}', 'cannot keep the values of {shop} and {item} apart'],
  ['{shop}0{item}', 'Put ":" between them'],
])('the key %s is refused, because different calls would share it', (key, reason) => {
  const options = { params: ['shop', 'item'], cache: { key } };
  expect(() => shop.app.task('price', options, () => 1)).toThrow(reason);
});

test('a call that lacks a header of the key is not cached', async () => {
  let runs = 0;
  const task = shop.app.task('report', { cache: { key: '{header:tenant}' } }, () => (runs += 1));
  await shop.start();
  expect([await resultOf(task.delay()), await resultOf(task.delay()), await entries()]).toEqual([1, 2, []]);
  expect(shop.warnings()).toEqual([expect.stringContaining('the call has no header tenant')]);
});

test('tasks stay apart if the name of one continues like the key of the other', async () => {
  const report = shop.app.task('report', { cache: { key: '{kind}:{id}' } }, (kind: string, id: number) => [kind, id]);
  const daily = shop.app.task('report:daily', { cache: { key: '{id}' } }, (id: number) => id);
  await shop.start();
  expect([await resultOf(report.delay('daily', 7)), await resultOf(daily.delay(7))]).toEqual([['daily', 7], 7]);
});

test.each([
  ['resultBackendTransportOptions', 'a_celeriac:cache:name:key'],
  ['brokerTransportOptions', 'aceleriac:cache:name:key'],
])('apps that differ in the global_keyprefix of %s have separate caches', async (setting, key) => {
  const url = server.freshDb();
  for (const name of ['a', 'b']) {
    const own = { taskDefaultQueue: name, [setting]: { global_keyprefix: name } };
    const app = autoClose(new Celeriac(name, { brokerUrl: url, resultBackend: url, ...own }));
    const task = app.task('name', { cache: { key: 'key' } }, () => name);
    await testWorker(app, { nodename: `${name}@h` }).start();
    expect(await resultOf(task.delay())).toBe(name);
    expect(await app.broker.command('GET', key)).toBe('"a"');
  }
});

describe('only a run that has succeeded fills the cache', () => {
  const cache = { key: 'report' };

  test.each(['a resource', 'a middleware', 'a middleware that tries again'])(
    'so the work is repeated after the commit of %s has failed',
    async (kind) => {
      const [table, pending]: [string[], string[]] = [[], []];
      let commits = 0;
      const commit = (): void => {
        const rows = pending.splice(0);
        if ((commits += 1) === 1) throw new Error('could not serialize access');
        table.push(...rows);
      };
      const transaction = defineResource({ open: () => pending, commit });
      const middleware: Middleware = (_task, next) => {
        const attempt = () => next().then(commit);
        return kind === 'a middleware' ? attempt() : attempt().catch(attempt);
      };
      const options = { bind: true, cache, autoretryFor: [Error], defaultRetryDelay: 0 } as const;
      const task = shop.app.task('book', { ...options, ...(kind !== 'a resource' && { middleware }) }, async (run) =>
        (kind === 'a resource' ? await run.resource(transaction) : pending).push('row'),
      );
      await shop.start();
      await resultOf(task.delay());
      expect([table, await entries()]).toEqual([['row'], ['report']]);
    },
  );

  test.each(['softTimeLimit', 'timeLimit', 'cancel'])('so a partial result after a %s is not served', async (stop) => {
    let [hasStarted, hasStopped] = [false, false];
    const task = shop.app.task('report', { bind: true, job: true, cache }, async ({ request, signal }) => {
      if (hasStopped) return 'whole';
      hasStarted = true;
      if (stop === 'cancel') await shop.jobs.cancelJob(request.id);
      await until('the abort', () => signal.aborted);
      hasStopped = true;
      return 'partial';
    });
    await shop.start();
    // On a busy machine, the hard limit can end a run before its handler starts.
    await until('a run has reached the handler', async () => {
      await resultOf(task.applyAsync(stop === 'cancel' ? {} : { [stop]: 0.05 })).catch(() => undefined);
      return hasStarted;
    });
    await until('the first run has stopped', () => hasStopped);
    expect(await resultOf(task.delay())).toBe('whole');
  });

  test.each<[string, (job: BaseTask) => Promise<unknown>]>([
    ['checkPauseSignal', (job) => job.checkPauseSignal()],
    ['a pause point', (job) => job.pausePoint()],
    ['a list', (job) => job.task.processWithCheckpoints([1], () => null)],
    ['a step', (job) => job.task.step('a', () => null)],
  ])('so a partial result after a pause at %s is not kept', async (_place, check) => {
    class Report extends BaseTask {
      async run() {
        await shop.jobs.pauseJob(this.request.id);
        await check(this).catch(() => undefined);
        return 'partial';
      }
    }
    const task = shop.app.task('report', { cache }, Report);
    await shop.start();
    await shop.reaches((await task.delay()).id, 'completed', 'paused');
    expect(await entries()).toEqual([]);
  });

  test('so a handler that outlives its failed middleware stores nothing', async () => {
    let [hasFailed, handling] = [false, Promise.resolve<unknown>(null)];
    const middleware: Middleware = (_task, next) => {
      handling = next();
      throw new Error('too slow');
    };
    const task = shop.app.task('report', { cache, middleware }, () => until('the failure', () => hasFailed));
    await shop.start();
    await expect(resultOf(task.delay())).rejects.toThrow('too slow');
    hasFailed = true;
    await handling;
    expect(await entries()).toEqual([]);
  });

  test('but a middleware finds the entry when next() has returned', async () => {
    const task = shop.app.task('report', { cache, middleware: (_task, next) => next().then(entries) }, () => 1);
    await shop.start();
    expect(await resultOf(task.delay())).toEqual(['report']);
  });
});

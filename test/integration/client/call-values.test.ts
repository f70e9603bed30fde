/** A call's values and options take effect in each form in which a user may give them, or else cause a warning. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { chain, DateTime, Decimal, group, pythonUuid } from '../../../src/index.ts';
import { useRedis } from '../../support/fixture.ts';
import { openShop, resultOf } from '../../support/shop.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
let shop: ReturnType<typeof openShop>;
beforeEach(() => void (shop = openShop(server.freshDb(), { resultExtended: true })));

const ORDER = pythonUuid('0b7e6f0e-51c4-4b1c-9a55-3f1d6c2e8a90');

test.each<[string, (digit: number) => unknown]>([
  ['a Decimal', (digit) => new Decimal(`${digit}.50`)],
  ['a nested Decimal', (digit) => [new Map([['net', { amount: new Decimal(`${digit}.50`) }]])]],
  ['microseconds', (digit) => new DateTime(`2026-01-02T03:04:05.00000${digit}`)],
])('two callbacks that differ only in %s both run, and a repeated one is dropped', async (_name, valueOf) => {
  const booked: unknown[] = [];
  const book = shop.app.task('book', (value: unknown) => booked.push(value));
  const first = shop.app.task('first', () => null).s();
  for (const digit of [1, 2, 1]) first.link(book.si(valueOf(digit)));
  expect(first.options['link']).toHaveLength(2);
  await shop.start();
  await first.delay();
  await until('both callbacks have run', () => booked.length === 2);
});

describe('stamps', () => {
  test('a revoke by a UUID finds a running task and a later one', async () => {
    let runs = 0;
    const task = shop.app.task('work', { bind: true }, async ({ signal }) => {
      runs += 1;
      await until('the revoke', () => signal.aborted, 20_000);
      signal.throwIfAborted();
    });
    const send = () => task.s().stamp({ order: ORDER }).delay();
    await shop.start();
    const running = await send();
    await until('the task runs', () => runs === 1);
    await shop.app.control.revokeByStampedHeaders(
      { order: ORDER as never },
      { terminate: true, reply: true, limit: 1, timeout: 60 },
    );
    for (const result of [running, await send()])
      await expect(result.get()).rejects.toHaveProperty('name', 'TaskRevokedError');
    expect(runs).toBe(1);
  });

  test('they are sent without stampedHeaders', async () => {
    const task = shop.app.task('work', { bind: true }, ({ request }) => request.stamps);
    await shop.start();
    expect(await resultOf(task.applyAsync({ stamps: { order: '7', queue: undefined } }))).toEqual({ order: '7' });
  });

  test.each(['origin', 'status'])('the name %s, which Celery uses, is refused unless it is listed', async (name) => {
    const task = shop.app.task('stamped', { bind: true }, ({ request }) => request.stamps);
    const stamps = { order: '7', [name]: 'new' };
    await expect(task.applyAsync({ stamps })).rejects.toThrow(`the stamp "${name}" has a name that Celery uses`);
    await shop.start();
    expect(await resultOf(task.applyAsync({ stamps, stampedHeaders: ['order'] }))).toEqual({ order: '7' });
  });
});

test.each([7, 7n])('listJobs finds the job of the user %s', async (user) => {
  const id = await shop.jobs.createJob('report', { userId: user as never });
  await shop.jobs.createJob('report', { userId: '8' });
  expect((await shop.jobs.listJobs({ userId: user as never })).jobs).toMatchObject([{ jobId: id }]);
});

test('a priority that was sent as text survives a retry', async () => {
  const { app } = shop;
  const task = app.task('again', { bind: true }, (run) => {
    if (run.request.retries === 0) throw run.retry({ countdown: 0 });
    return run.request.deliveryInfo.priority;
  });
  const sent = await task.delay();
  const message = String(await app.broker.command('RPOP', 'celery'));
  await app.broker.command('LPUSH', 'celery', message.replace(/"priority": ?0/u, '"priority": "6"'));
  await shop.start();
  expect(await sent.get()).toBe(6);
});

test.each([
  [29, 100, 29],
  [57, 100, 57],
  [0.17, 0.17, 100],
  [9999, 10_000, 99],
])('the progress %d of %d is %d percent', async (current, total, percentage) => {
  const task = shop.app.task('count', { bind: true }, async (run) => {
    await run.progress(current, total);
    return shop.app.broker.command('GET', `celery-task-meta-${run.request.id}`);
  });
  await shop.start();
  expect(JSON.parse(String(await resultOf(task.delay())))).toMatchObject({ result: { percentage } });
});

describe("a schema's whole input", () => {
  const filter = z.object({ status: z.string().optional() });
  const deletion = z.object({ filter, dryRun: z.boolean().default(false) });
  test.each<[string, z.ZodObject, Record<string, unknown>]>([
    ['an object of optional fields', deletion, { filter: { status: 'spam' }, dryRun: true }],
    [
      'such an object in an async schema',
      deletion.refine(async () => true),
      { filter: { status: 'spam' }, dryRun: true },
    ],
    ['a coerced string', z.object({ id: z.coerce.string() }), { id: '7' }],
  ])('does not vanish into %s', async (_name, args, input) => {
    const task = shop.app.task('delete', { args }, (given) => given);
    const echo = shop.app.task('echo', () => input);
    await shop.start();
    expect(await task.run(input)).toEqual(input);
    expect(await resultOf(task.map([input]).applyAsync())).toEqual([input]);
    expect(await resultOf(chain(echo.s(), shop.app.signature('delete')).applyAsync())).toEqual(input);
  });

  test('is sent as keywords by a caller that has the task, and refused from any other', async () => {
    const { app, jobs } = shop;
    const input = { filter: { status: 'spam' }, dryRun: true };
    const options = { args: deletion, autoretryFor: [Error], maxRetries: 1, defaultRetryDelay: 0 };
    const task = app.task('delete', options, (given) => given);
    await shop.start();
    expect(await resultOf(task.applyAsync({ args: [input] }))).toEqual(input);
    expect(await resultOf(task.s().delay(input))).toEqual(input);
    expect(await app.asyncResult(await jobs.createJob(task, { args: [input] })).get()).toEqual(input);
    await expect(resultOf(app.sendTask('delete', { args: [input] }))).rejects.toThrow(
      'would set dryRun besides filter',
    );
    await expect(jobs.createJob('delete', { args: [input] })).rejects.toThrow('would set dryRun besides filter');
  });

  test('is never assumed with wholeInput: false, also not by a retry', async () => {
    const args = z.object({
      filter: z.record(z.string(), z.unknown()),
      dryRun: z.boolean().default(true),
      page: z.number().default(1),
    });
    const task = shop.app.task('search', { args, wholeInput: false, bind: true }, (run, given) => {
      if (given.page === 1) throw run.retry({ kwargs: { page: 2 }, countdown: 0 });
      return given;
    });
    await shop.start();
    const expected = { filter: { dryRun: false }, dryRun: true, page: 2 };
    expect(await resultOf(shop.app.sendTask('search', { args: [{ dryRun: false }] }))).toEqual(expected);
    expect(await task.run(expected)).toEqual(expected);
  });

  test('does not vanish if it has a key that the schema drops', async () => {
    const input = { filter: { status: 'spam' }, dryRun: true };
    const task = shop.app.task('delete', { args: deletion }, (given) => given);
    expect(await task.run({ ...input, note: 'x' } as typeof input)).toEqual(input);
    // This one has a field of the filter, and so is the first argument.
    expect(await task.run({ status: 'spam', dryRun: true } as never)).toEqual({ ...input, dryRun: false });
  });

  test('is not assumed if the first field has only renamed its keys', async () => {
    const limit = z.number().optional();
    const page = z
      .object({ limit })
      .transform((given) => ({ take: given.limit }))
      .optional();
    const task = shop.app.task('list', { args: z.object({ page, limit }) }, (given) => given);
    expect(await task.run({ limit: 5 })).toEqual({ page: { take: 5 } });
  });
});

describe('a chain object', () => {
  async function quadruple() {
    const double = shop.app.task('double', (x: number) => x * 2);
    await shop.start();
    return chain(double.s(), double.s());
  }

  test.each([{}, { taskId: 'first' }])('gives each send its own result after one with %j', async (options) => {
    const flow = await quadruple();
    const first = await flow.applyAsync({ args: [1], ...options });
    expect([await first.get(), flow.id]).toEqual([4, first.id]);
    expect(JSON.stringify(flow)).not.toContain(first.id);
    expect(await Promise.all([2, 3].map((x) => resultOf(flow.delay(x))))).toEqual([8, 12]);
    expect(await resultOf(flow.clone().delay(4))).toBe(16);
    expect(await resultOf(group([flow]).applyAsync({ args: [5] }))).toEqual([20]);
  });

  test('keeps the id that freeze() has given it', async () => {
    const flow = await quadruple();
    const { id } = flow.freeze();
    expect([(await flow.delay(1)).id, (await flow.delay(1)).id]).toEqual([id, id]);
  });
});

test.each(['map', 'chunks', 'run'] as const)('task.throttle waits inside %s on a worker', async (way) => {
  const ask = shop.app.task('ask', { bind: true }, (task, _item: number) => task.throttle('api', '10/s'));
  const items = [1, 2, 3, 4, 5, 6];
  const run = shop.app.task('all', () => Promise.all(items.map((item) => ask.run(item))));
  await shop.start();
  const startedAt = Date.now();
  await resultOf(
    {
      map: ask.map(items),
      chunks: ask.chunks(
        items.map((item): [number] => [item]),
        3,
      ),
      run,
    }[way].applyAsync(),
  );
  expect(Date.now() - startedAt).toBeGreaterThan(450);
});

test.each(['link', 'linkError'])('a job that is paused and resumed in its queue keeps its %s', async (option) => {
  const { app, jobs } = shop;
  let calls = 0;
  const after = app.task('after', () => (calls += 1));
  app.task('job', () => (option === 'link' ? null : Promise.reject(new Error('declined'))));
  const id = await jobs.createJob('job', { [option]: after.si() });
  await jobs.pauseJob(id);
  await jobs.resumeJob(id);
  await shop.start();
  await until('the linked task has run', () => calls > 0, 20_000);
  expect(calls).toBe(1);
});

describe('a warning changes no outcome', () => {
  test('if the pool ignores resourceLimits', async () => {
    const task = shop.app.task('large', { resourceLimits: { memory: 64 } }, () => 'ran');
    await shop.start();
    expect(await resultOf(task.delay())).toBe('ran');
    expect(shop.warnings()).toEqual([expect.stringContaining('has no effect in pool async')]);
  });
});

/** Wherever user code gets a UUID, a date or a time, it is a string. */
import { beforeEach, expect, test } from '@jest/globals';
import { z } from 'zod';
import {
  chain,
  Decimal,
  group,
  pythonDate,
  PythonError,
  pythonTime,
  pythonUuid,
  RedBeat,
  registerType,
  signals,
} from '../../../src/index.ts';
import { dumps, loads } from '../../../src/protocol/serializers/json.ts';
import { runTask } from '../../../src/testing/index.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { openShop, resultOf } from '../../support/shop.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
let shop: ReturnType<typeof openShop>;
beforeEach(() => void (shop = openShop(server.freshDb())));

const TEXT = { id: '0b7e6f0e-51c4-4b1c-9a55-3f1d6c2e8a90', days: ['2026-01-02'], time: '03:04:05' };
const TYPED = { id: pythonUuid(TEXT.id), days: TEXT.days.map(pythonDate), time: pythonTime(TEXT.time) };

test('in a result, by each way of reading it', async () => {
  const task = shop.app.task('make', () => TYPED);
  const failing = shop.app.task('fail', () => Promise.reject(new PythonError('KeyError', [TYPED.id])));
  const updates: unknown[] = [];
  const reporting = shop.app.task('report', { bind: true }, (run) =>
    until('the caller has seen a state', () =>
      run.updateState({ state: 'HALF', meta: TYPED }).then(() => updates.length > 0),
    ),
  );
  await shop.start();
  await (await reporting.delay()).get({ onUpdate: (meta) => meta.status === 'HALF' && updates.push(meta.result) });
  const result = await task.delay();
  const found = [
    await result.get(),
    updates[0],
    await result.info(),
    (await result.meta()).result,
    ...((await resultOf(group([task.s()]).applyAsync())) as unknown[]),
    await (await task.apply()).get(),
    await task.run(),
  ];
  expect(found).toStrictEqual(Array.from({ length: 7 }, () => TEXT));
  await expect(resultOf(failing.delay())).rejects.toHaveProperty('excArgs', [TEXT.id]);
});

test('in the arguments, by each way of calling a task', async () => {
  const seen: unknown[] = [];
  const see = shop.app.task('see', (value: unknown) => seen.push(value));
  const make = shop.app.task('make', () => TYPED);
  const checked = shop.app.task('checked', { args: z.object({ id: z.uuid() }) }, ({ id }) => id === TEXT.id);
  await shop.start();
  await resultOf(see.delay(TYPED));
  await resultOf(see.delay([TYPED, 'a long argument'.repeat(100)]));
  await resultOf(see.map([TYPED]).applyAsync());
  await resultOf(chain(make.s(), see.s()).applyAsync());
  await see.apply({ args: [TYPED] });
  await see.run(TYPED);
  await runTask(see, { args: [TYPED] });
  expect(seen).toStrictEqual([TEXT, [TEXT, expect.any(String)], TEXT, TEXT, TEXT, TEXT, TEXT]);
  const id = await shop.jobs.createJob('checked', { kwargs: { id: TYPED.id } });
  expect(await shop.app.asyncResult(id).get()).toBe(true);
  expect(await checked.run({ id: TYPED.id as never })).toBe(true);
});

test('run() takes arguments that contain themselves', async () => {
  const order: Record<string, unknown> = { id: TYPED.id };
  order['lines'] = [{ order }, { order }];
  expect(await shop.app.task('id', (given: typeof order) => typeof given['id']).run(order)).toBe('string');
});

test('in steps, calls, values, checkpoints, lists and cursors, and in what the job manager shows', async () => {
  const { app, jobs, reaches } = shop;
  const child = app.task('child', () => TYPED);
  const runs: unknown[] = [];
  const cursors: unknown[] = [];
  const job = app.task('job', { bind: true }, async (task, _order: unknown) => {
    const found = [await task.step('step', () => TYPED), await task.call('call', child.s())];
    found.push(await task.waitFor<typeof TYPED>('value'));
    if (task.request.retries === 0) await task.checkpoint.save(TYPED);
    runs.push([...found, await task.checkpoint.load()]);
    if (task.request.retries === 0) throw task.retry({ countdown: 0 });
    return TYPED;
  });
  const lists = app.task('lists', { bind: true }, async (task) => {
    const { results, state } = await task.processWithCheckpoints([1], () => TYPED, { collect: true, state: TYPED });
    const read = (after: unknown): string[] => {
      cursors.push(after);
      return ['2026-01-02', '2026-01-03'].filter((day) => day > String(after));
    };
    await task.processWithCursor({ start: '', read, cursorOf: pythonDate }, (day) => {
      if (day === '2026-01-03' && task.request.retries === 0) throw task.retry({ countdown: 0 });
    });
    runs.push([...results, state]);
  });
  await shop.start();
  const id = await jobs.createJob(job, { args: [TYPED], metadata: { order: TYPED } });
  await jobs.sendToJob(id, 'value', TYPED);
  await reaches(id, 'completed');
  await resultOf(lists.delay());
  const four = [TEXT, TEXT, TEXT, TEXT];
  expect(runs).toStrictEqual([four, four, [TEXT, TEXT]]);
  expect(cursors.slice(0, 2)).toStrictEqual(['', '2026-01-02']);
  const { result, metadata } = await jobs.getJob(id);
  expect([result, metadata['order']]).toStrictEqual([TEXT, TEXT]);
});

test('in signals, routers, errbacks, stamps and commands, while the message keeps its types', async () => {
  const seen: Record<string, unknown> = {};
  const router = (name: string, [value]: readonly unknown[]): undefined => {
    if (name === 'work') seen['router'] = value;
  };
  const { app, start } = openShop(server.freshDb(), { taskRoutes: [router] });
  const options = { sender: 'work' };
  for (const disconnect of [
    signals.beforeTaskPublish.connect(({ body }) => void (seen['publish'] = (body as unknown[][])[0]?.[0]), options),
    signals.taskReceived.connect(({ request }) => void (seen['received'] = request.args[0]), options),
    signals.taskPrerun.connect(({ args }) => void (seen['prerun'] = args[0]), options),
  ])
    onCleanup(() => void disconnect());
  const work = app.task('work', { bind: true }, ({ request }, _value: unknown) => {
    seen['stamp'] = request.stamps['order'];
    throw new Error('declined');
  });
  const errback = app.task('errback', (request: { args: unknown[] }, _error: unknown, _trace: unknown) => {
    seen['errback'] = request.args[0];
  });
  app.inspectCommand('look', (_worker, { value }) => ((seen['command'] = value), TYPED));
  await work.applyAsync({ args: [TYPED], stamps: { order: TYPED }, linkError: errback.signature() });
  const { body } = JSON.parse(String(await app.broker.command('LINDEX', 'celery', 0))) as { body: string };
  expect(atob(body)).toContain(dumps(TYPED));
  await start();
  const [reply = {}] = await app.control.broadcast('look', { value: TYPED }, { reply: true, limit: 1, timeout: 60 });
  seen['reply'] = Object.values(reply)[0];
  await until('the errback has run', () => 'errback' in seen);
  const names = ['router', 'publish', 'received', 'prerun', 'stamp', 'errback', 'command', 'reply'];
  expect(seen).toStrictEqual(Object.fromEntries(names.map((name) => [name, TEXT])));
});

test('in a RedBeat entry, which keeps its types when it is saved again', async () => {
  const redbeat = autoClose(new RedBeat(shop.app));
  await redbeat.save({ name: 'nightly', task: 'work', schedule: 60, args: [TYPED] });
  const [entry] = await redbeat.list();
  expect(entry?.args).toStrictEqual([TEXT]);
  await redbeat.save({ ...(entry as NonNullable<typeof entry>), enabled: false });
  expect(await shop.app.broker.command('HGET', 'redbeat:nightly', 'definition')).toContain(dumps(TYPED));
});

test("in a registered type's decoder", () => {
  class Stay {
    readonly day: string;
    constructor(day: string) {
      this.day = day;
    }
  }
  registerType<Stay, unknown>(
    Stay,
    'stay',
    ({ day }) => pythonDate(day),
    (day) => new Stay(day as string),
  );
  const text = '{"__type__": "stay", "__value__": {"__type__": "date", "__value__": "2026-01-02"}}';
  expect([loads(text), dumps(loads(text))]).toStrictEqual([new Stay('2026-01-02'), text]);
});

test('only a valid string becomes a PythonValue', () => {
  expect(() => pythonUuid('7')).toThrow('"7" is not a UUID');
  expect(() => pythonDate(new Date() as never)).toThrow('pythonDate() takes a string, not an object of type Date');
  expect(() => pythonTime(null as never)).toThrow('pythonTime() takes a string, not null');
});

test('copies and deep comparisons see the digits of a Decimal', () => {
  expect(new Decimal('1.10')).toStrictEqual(new Decimal('1.10'));
  expect(new Decimal('1.10')).not.toEqual(new Decimal('1.20'));
  expect(structuredClone(new Decimal('1.10'))).toEqual({ text: '1.10' });
});

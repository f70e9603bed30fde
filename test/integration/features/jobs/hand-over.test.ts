/** The option `handOver` with the other features. deploys.test.ts tries it in each pool. */
import { beforeEach, expect, jest, test } from '@jest/globals';
import type { Worker } from '../../../../src/app/worker.ts';
import { brokerSettings } from '../../../../src/broker/base/settings.ts';
import { Channel } from '../../../../src/broker/channel.ts';
import type { TaskContext, TaskOptions } from '../../../../src/index.ts';
import { onCleanup, useRedis } from '../../../support/fixture.ts';
import { openShop } from '../../../support/shop.ts';
import { until } from '../../../support/until.ts';
import { QUICK_DISCOVERY, testWorker } from '../../../support/worker.ts';

const server = useRedis();
let url: string;
/** A worker closes its app when it stops, so each has its own. */
let shop: ReturnType<typeof openShop>;
let seen: string[];

beforeEach(() => {
  shop = openShop((url = server.freshDb()));
  seen = [];
});

type Handler = (task: TaskContext, rows: () => Promise<unknown>) => Promise<unknown>;

/** Sends a job, and stops its worker during the first of its two rows. */
async function deploy(
  options: Pick<TaskOptions, 'limits' | 'unique' | 'expires'>,
  {
    handler = (_, rows) => rows(),
    meanwhile,
    settings = {},
  }: {
    settings?: Record<string, unknown>;
    handler?: Handler;
    meanwhile?: (id: string, worker: Worker) => Promise<unknown>;
  } = {},
) {
  const stopping = Promise.withResolvers<undefined>();
  const open = (name: string) => {
    const { app } = openShop(url, settings);
    app.job('import', { handOver: true, ...options }, (task, file: string) => {
      const save = (row: number) => (seen.push(`${name}: ${file}${row}`), stopping.promise);
      return handler(task, () => task.each('rows', [1, 2], save));
    });
    return testWorker(app, { concurrency: 1 });
  };
  const worker = open('old');
  await worker.start();
  const result = await send('a');
  await until('the first row has begun', () => seen.includes('old: a1'));
  await meanwhile?.(result.id, worker);
  const stopped = worker.stop();
  stopping.resolve(undefined);
  await stopped;
  return { result, startNext: () => open('new').start() };
}

const send = (file: string) => shop.app.sendTask('import', { args: [file] });

test.each([
  ['no limit', {}],
  ['keepOrder', { limits: { concurrency: 1, keepOrder: true } }],
])('a job with %s is pending, and continues before the calls behind it', async (_, options) => {
  const meanwhile = async (_id: string, worker: Worker): Promise<void> => {
    await send('b');
    const isLimited = () => shop.app.broker.command('EXISTS', 'celeriac:waiting:celery');
    await until('the second call to wait', () => worker.state.reserved.length === 1 || isLimited());
  };
  const { result, startNext } = await deploy(options, { meanwhile, settings: QUICK_DISCOVERY });
  await shop.reaches(result.id, 'pending');
  await startNext();
  await until('both calls have run', () => seen.length === 4);
  expect(seen).toEqual(['old: a1', 'new: a2', 'new: b1', 'new: b2']);
  await shop.reaches(result.id, 'completed');
});

test('a job stays ahead of prefetched calls, however long its worker takes to stop fetching', async () => {
  const meanwhile = async (_id: string, worker: Worker): Promise<void> => {
    for (const file of 'bcd') await send(file);
    await until('the other calls to wait', () => worker.state.reserved.length === 3);
    const slow = jest.spyOn(Channel.prototype, 'stopTaking');
    slow.mockImplementationOnce(async function (this: Channel) {
      await this.stopTaking();
      await until('the job to be requeued', () => shop.app.broker.command('LLEN', 'celery'));
    });
    onCleanup(() => slow.mockRestore());
  };
  const { startNext } = await deploy({}, { meanwhile, settings: QUICK_DISCOVERY });
  await startNext();
  await until('all calls have run', () => seen.length === 8);
  expect(seen).toEqual(['old: a1', ...['a2', 'b1', 'b2', 'c1', 'c2', 'd1', 'd2'].map((row) => `new: ${row}`)]);
});

test('a job keeps its unique key', async () => {
  const { result, startNext } = await deploy({ unique: { by: 'file' } });
  const duplicate = await send('a');
  // The duplicate is taken first.
  await shop.app.broker.command('LMOVE', 'celery', 'celery', 'LEFT', 'RIGHT');
  await startNext();
  await result.get({ timeout: 60 });
  await until('the duplicate has ended', () => duplicate.ready());
  expect([seen, await duplicate.state()]).toEqual([['old: a1', 'new: a2'], 'REVOKED']);
});

test('a job keeps an error that no step has followed, and counts no retry', async () => {
  const decline = (): never => {
    seen.push('card');
    throw new Error('declined');
  };
  const handler: Handler = async (task, rows) => {
    await rows().catch(() => undefined);
    return task.request.retries;
  };
  const beside: Handler = async (task, rows) => {
    const card = until('the list has begun', () => seen.length > 0).then(() =>
      task.step('card', decline).catch(String),
    );
    return Promise.all([card, handler(task, rows)]);
  };
  const meanwhile = (id: string) =>
    until('the step has failed', async () =>
      (await shop.jobs.getJob(id)).steps?.some(({ state }) => state === 'failed'),
    );
  const { result, startNext } = await deploy({}, { handler: beside, meanwhile });
  await startNext();
  expect(await result.get({ timeout: 60 })).toEqual(['Error: declined', 0]);
  expect(seen).toEqual(['old: a1', 'card', 'new: a2']);
});

test('a step that fails because a finally has closed its file runs again', async () => {
  let writes = 0;
  const handler: Handler = async (task, rows) => {
    const closed = Promise.withResolvers<never>();
    const write = () => ((writes += 1) === 1 ? closed.promise : writes);
    const beside = task.step('write', write);
    try {
      await rows();
      return await beside;
    } finally {
      closed.reject(new Error('the file is closed'));
      await Promise.allSettled([closed.promise, beside]);
    }
  };
  const { result, startNext } = await deploy({}, { handler });
  await startNext();
  expect(await result.get({ timeout: 60 })).toBe(2);
});

test('a pause wins over a hand-over', async () => {
  const { result } = await deploy({}, { meanwhile: (id) => shop.jobs.pauseJob(id) });
  expect([await result.state(), await shop.app.broker.command('LLEN', 'celery')]).toEqual(['PAUSED', 0]);
});

test('a job that was handed over can be cancelled', async () => {
  const { result, startNext } = await deploy({});
  await shop.jobs.cancelJob(result.id);
  await startNext();
  await until('the job has ended', () => result.ready());
  expect([seen, await result.state()]).toEqual([['old: a1'], 'REVOKED']);
});

test('a job with a permit without keepOrder is awaited', async () => {
  const { result } = await deploy({ limits: { concurrency: 1 } });
  expect([seen, await result.state()]).toEqual([['old: a1', 'old: a2'], 'SUCCESS']);
});

test('a job whose queue a Python worker consumes is awaited', async () => {
  const { keys } = brokerSettings(shop.app.config, 'read');
  const meanwhile = async () => {
    await shop.app.broker.command('ZADD', keys.workers('celery'), 9e9, 'py@h');
    await shop.app.broker.command('ZADD', keys.pythonQueues, Math.floor(Date.now() / 1000), 'celery');
  };
  const { result } = await deploy({}, { meanwhile });
  expect([seen, await result.state()]).toEqual([['old: a1', 'old: a2'], 'SUCCESS']);
});

test.each(['before', 'after'])('a parent that has lent its slot leaves, and its child ends %s that', async (when) => {
  const released = Promise.withResolvers<undefined>();
  const open = (name: string) => {
    const { app } = openShop(url);
    const child = app.task('child', () => (seen.push('child'), released.promise));
    app.job('import', { handOver: true }, async (task, _file: string) => {
      await task.call('child', child.s());
      await task.step('last', () => seen.push(name));
    });
    return testWorker(app, { concurrency: 1 });
  };
  const worker = open('old');
  await worker.start();
  const result = await send('a');
  await until('the child has begun', () => seen.length > 0);
  const stopped = worker.stop();
  if (when === 'after') await until('the parent has left', () => worker.state.active.size === 1);
  released.resolve(undefined);
  await stopped;
  await open('new').start();
  await result.get({ timeout: 60 });
  expect(seen).toEqual(['child', 'new']);
});

test('the option is refused for a plain task, and without a late acknowledgment', () => {
  expect(() => shop.app.task('plain', { handOver: true }, () => 1)).toThrow('only for jobs');
  expect(() => shop.app.job('early', { handOver: true, acksLate: false }, () => 1)).toThrow('remove acksLate: false');
});

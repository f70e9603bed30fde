/** The results of a canvas reach a caller that subscribes late, or that restores them later. */
import { expect, test } from '@jest/globals';
import { Celeriac, chain, chord, group } from '../../../src/index.ts';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';
import { openSubscriber } from '../../../src/redis/connection/subscriber.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';
import { Redis } from 'ioredis';

const server = useRedis();

test("a canvas's final result is published a second time if no subscriber received it, but intermediate results are not", async () => {
  const url = server.freshDb();
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  const step = app.task('step', () => 1);
  const fail = app.task('fail', (): number => {
    throw new Error('expected');
  });
  const monitor = await new Redis(url, { lazyConnect: true }).monitor();
  onCleanup(() => monitor.disconnect());
  const channels: string[] = [];
  monitor.on('monitor', (_time, [name, channel = '']: string[]) => name === 'PUBLISH' && channels.push(channel));
  const publishes = (id = ''): number => channels.filter((channel) => channel === `celery-task-meta-${id}`).length;

  const plain = await step.delay();
  const received = await chain(step.si(), step.si(), step.si()).applyAsync();
  await autoClose(openSubscriber(parseRedisTarget(url))).subscribe(`celery-task-meta-${received.id}`);
  await testWorker(app).start();
  await until('the first chain ends', () => publishes(received.id) > 0);
  const missed = [
    await chain(step.si(), step.si()).applyAsync(),
    await chain(fail.si(), step.si()).applyAsync(),
    await chord([step.si(), step.si()], step.si()).applyAsync(),
    await chord([step.si(), fail.si()], step.si()).applyAsync(),
  ];

  await until('the second publishes', () => missed.every(({ id }) => publishes(id) === 2));
  expect([plain, received.parent, received].map((result) => publishes(result?.id))).toEqual([1, 1, 1]);
});

test('an empty group is saved, restored and deleted under the given id', async () => {
  const url = server.freshDb();
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  const result = await group([]).applyAsync({ taskId: 'no-rows' });
  await result.save();
  expect(await (await app.restoreGroup('no-rows'))?.get()).toEqual([]);
  await result.delete();
  expect(await app.restoreGroup('no-rows')).toBeNull();
});

test('a group that is assembled from task ids is saved and restored, and forget() deletes its results', async () => {
  const url = server.freshDb();
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  const backend = await app.backend();
  for (const taskId of ['a', 'b']) await backend.store({ taskId, state: 'SUCCESS', result: taskId.toUpperCase() });
  await app.groupResult('g', [app.asyncResult('b'), app.asyncResult('a')]).save();
  const restored = await app.restoreGroup('g');
  expect(await restored?.get()).toEqual(['B', 'A']);
  await restored?.forget();
  expect([await app.asyncResult('a').state(), await app.asyncResult('b').state()]).toEqual(['PENDING', 'PENDING']);
});

test('with task_store_eager_result, an eager task shares its throttle with other apps', async () => {
  const url = server.freshDb();
  const call = async (): Promise<unknown> => {
    const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url, taskStoreEagerResult: true }));
    const task = app.task('ask', { bind: true }, (context) => context.throttle('api', '1/h', { maxWait: 0 }));
    return (await task.apply()).get();
  };
  expect(await call()).toBeNull();
  await expect(call()).rejects.toThrow('the throttle for "api" allows no call within 0 s');
});

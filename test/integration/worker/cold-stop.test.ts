/** Tasks that a cold shutdown interrupts, and the events that monitors receive for them. */
import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();

test('the last event of a task that a cold shutdown interrupts is task-cancelled, or task-failed after an early ack', async () => {
  const url = server.freshDb();
  const app = new Celeriac('test', { brokerUrl: url, resultBackend: url, workerSendTaskEvents: true });
  const running = new Set<string>();
  const runs = { bind: true } as const;
  const forever = async (task: { request: { id: string }; signal: AbortSignal }): Promise<void> => {
    running.add(task.request.id);
    await new Promise((resolve) => task.signal.addEventListener('abort', resolve));
  };
  const early = app.task('tasks.early', runs, forever);
  const late = app.task('tasks.late', { ...runs, acksLate: true }, forever);

  const monitor = autoClose(new Celeriac('monitor', { brokerUrl: url }));
  const heard: Record<string, string[]> = {};
  let isOffline = false;
  const events = autoClose(
    monitor.events.receiver({
      '*': ({ type, uuid }) => {
        if (type === 'worker-offline') isOffline = true;
        if (typeof uuid === 'string') (heard[uuid] ??= []).push(type);
      },
    }),
  );
  await events.start();

  const worker = testWorker(app);
  await worker.start();
  const client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  const ids = [(await client.sendTask(early.name)).id, (await client.sendTask(late.name)).id];
  await until('both run', () => running.size === 2);
  await worker.stop('cold');
  await until('its last event', () => isOffline);
  const life = ['task-received', 'task-started'];
  expect(ids.map((id) => heard[id])).toEqual([
    [...life, 'task-failed'],
    [...life, 'task-cancelled'],
  ]);
});

test.each([false, true])(
  'a cold shutdown requeues acknowledged tasks that have not started because the event loop was busy (errback: %s)',
  async (hasErrback) => {
    const url = server.freshDb();
    const app = new Celeriac('test', { brokerUrl: url, resultBackend: url });
    const count = 200;
    let begun = 0;
    let stopped: Promise<void> | undefined;
    const task = app.task('tasks.compute', () => {
      begun += 1;
      const end = performance.now() + 20;
      while (performance.now() < end);
      stopped ??= worker.stop('cold');
    });
    const client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
    const options = hasErrback ? { linkError: client.signature('tasks.alarm').set({ queue: 'alarms' }) } : {};
    await Promise.all(Array.from({ length: count }, () => client.sendTask(task.name, options)));
    const worker = testWorker(app, { concurrency: count });
    await worker.start();
    await until('it is told to stop', () => stopped !== undefined);
    await stopped;
    const redis = testPort(url);
    const back = Number(await redis.command('LLEN', 'celery'));
    expect(begun + back).toBe(count);
    expect(back).toBeGreaterThan(0);
    expect(await redis.command('KEYS', 'celeriac:runn*')).toEqual([]);
  },
);

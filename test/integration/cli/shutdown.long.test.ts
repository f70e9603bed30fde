/**
 * Signals to a busy worker: which tasks finish, which are requeued, and how it exits. Also covers routes and
 * annotations.
 */
import { expect, test } from '@jest/globals';
import { once } from 'node:events';
import { Celeriac } from '../../../src/index.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
let broker: string;
let app: Celeriac;

function start(options: Parameters<typeof startWorker>[1] = {}): Promise<RunningWorker> {
  broker = server.freshDb();
  app = autoClose(new Celeriac('shutdown', { brokerUrl: broker, resultBackend: broker }));
  return startWorker({ broker }, options);
}

function lengthOf(queue: string): Promise<unknown> {
  const redis = testPort(broker);
  return redis.command('LLEN', queue);
}

async function exit(worker: RunningWorker, signals: readonly NodeJS.Signals[]): Promise<number | null> {
  const exited = once(worker.child, 'exit') as Promise<[number | null]>;
  for (const [index, signal] of signals.entries()) {
    // Wait until the worker has logged each signal before sending the next.
    const before = worker.output().length;
    worker.child.kill(signal);
    // An immediate repetition of Ctrl+C is ignored, so press it until it counts.
    if (signal === 'SIGINT' && index > 0)
      await until('the second Ctrl+C counts', () => {
        const hasCounted = worker.output().includes('will terminate all', before);
        if (!hasCounted) worker.child.kill(signal);
        return hasCounted;
      });
    if (index < signals.length - 1)
      await until('the signal is logged', () => worker.output().includes('shutdown', before));
  }
  return (await exited)[0];
}

test('on SIGTERM, the worker finishes running tasks and requeues prefetched ones', async () => {
  const worker = await start({ args: ['-c', '1'] });
  const gate = closedGate();
  const running = await app.sendTask('tasks.gated', { args: [gate.path] });
  for (let i = 0; i < 20; i += 1) await app.sendTask('tasks.add', { args: [1, i] });
  await until('it runs, and others wait', () => gate.hasBegun() && worker.output().split(' received').length > 2);
  const exited = exit(worker, ['SIGTERM']);
  await until('all that wait to be back', async () => (await lengthOf('celery')) === 20);
  gate.open();
  expect(await exited).toBe(0);
  expect(await running.state()).toBe('SUCCESS');
  expect(await lengthOf('celery')).toBe(20);
});

test.each([
  ['QUIT', ['SIGQUIT'], 0],
  ['INT twice', ['SIGINT', 'SIGINT'], 1],
  ['TERM, then QUIT', ['SIGTERM', 'SIGQUIT'], 0],
] as const)('on %s, the worker immediately requeues a running acksLate task', async (_name, signals, code) => {
  const worker = await start();
  // Far longer than a test may take.
  await app.sendTask('tasks.sleep_late', { args: [3600] });
  await until('it runs', () => worker.output().includes(' received'));
  expect(await exit(worker, signals)).toBe(code);
  expect(await lengthOf('celery')).toBe(1);
});

test('a soft shutdown lets a short task finish, and a second SIGQUIT requeues a long one', async () => {
  const worker = await start({ settings: { worker_soft_shutdown_timeout: 3600 } });
  const gate = closedGate();
  const short = await app.sendTask('tasks.gated', { args: [gate.path] });
  await app.sendTask('tasks.sleep_late', { args: [3600] });
  await until('both run', () => gate.hasBegun() && worker.output().split(' received').length === 3);
  worker.child.kill('SIGQUIT');
  await until('the signal is logged', () => worker.output().includes('Cold shutdown'));
  gate.open();
  expect(await short.get({ timeout: 60 })).toBe('done');
  expect(await exit(worker, ['SIGQUIT'])).toBe(0);
  expect(await lengthOf('celery')).toBe(1);
});

test('a soft shutdown requeues running tasks when worker_soft_shutdown_timeout expires', async () => {
  const worker = await start({ settings: { worker_soft_shutdown_timeout: 0.5 } });
  await app.sendTask('tasks.sleep_late', { args: [3600] });
  await until('it runs', () => worker.output().includes(' received'));
  expect(await exit(worker, ['SIGQUIT'])).toBe(0);
  expect(await lengthOf('celery')).toBe(1);
});

test('REMAP_SIGTERM=SIGQUIT makes SIGTERM start a cold shutdown', async () => {
  const worker = await start({ env: { REMAP_SIGTERM: 'SIGQUIT' } });
  await app.sendTask('tasks.sleep_late', { args: [3600] });
  await until('it runs', () => worker.output().includes(' received'));
  expect(await exit(worker, ['SIGTERM'])).toBe(0);
  expect(worker.output()).toContain('worker: Cold shutdown (MainProcess)');
  expect(await lengthOf('celery')).toBe(1);
});

test('task_routes and task_annotations apply to clients and workers', async () => {
  const settings = { task_annotations: { 'tasks.mark': { max_retries: 7 }, 'tasks.sleep': { time_limit: 0.3 } } };
  await start({ settings, args: ['-Q', 'sums,celery'] });
  const client = autoClose(
    new Celeriac('routed', {
      brokerUrl: broker,
      resultBackend: broker,
      taskRoutes: [(name: string) => (name === 'tasks.echo' ? 'nobody' : null), { 'tasks.a*': { queue: 'sums' } }],
      taskAnnotations: { 'mine.task': { queue: 'elsewhere' } },
    }),
  );
  expect(await (await client.sendTask('tasks.add', { args: [2, 2] })).get({ timeout: 60 })).toBe(4);
  await client.sendTask('tasks.echo', { args: [1] });
  expect(await lengthOf('nobody')).toBe(1);
  await client.task('mine.task', () => null).delay();
  expect(await lengthOf('elsewhere')).toBe(1);
  const limited = await client.sendTask('tasks.sleep', { args: [3600] });
  await expect(limited.get({ timeout: 60 })).rejects.toThrow('TimeLimitExceeded');
});

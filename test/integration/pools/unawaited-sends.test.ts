/** A send that its task has not awaited, and that must first bind its queue, when the task's process ends. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { startWorker } from '../../support/processes.ts';
import { Proxy } from '../../support/proxy.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
const app = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'unawaited.mjs');
const FLAGS = ['-Q', 'celery', '-c', '1', '--without-mingle'];

test.each(['prefork', 'threads'])('in the pool %s, an unawaited send survives the exit of its child', async (pool) => {
  const broker = server.freshDb();
  const client = autoClose(new Celeriac('client', { brokerUrl: broker }));
  const worker = await startWorker({ broker }, { app, args: [...FLAGS, '-P', pool, '--max-tasks-per-child', '1'] });
  for (let i = 0; i < 3; i += 1) await client.sendTask('order');
  await until('the tasks have run', () => worker.output().match(/ succeeded /gu)?.length === 3);
  await worker.stop();
  expect(await client.broker.command('LLEN', 'mails')).toBe(3);
});

test.concurrent.each([
  ['SIGTERM', 'async'],
  ['SIGTERM', 'prefork'],
  ['SIGQUIT', 'async'],
  ['SIGQUIT', 'prefork'],
] as const)('%s ends a worker with the pool %s whose unawaited send cannot reach Redis', async (signal, pool) => {
  const broker = server.freshDb();
  const proxy = await Proxy.start(broker);
  const worker = await startWorker({ broker: proxy.url }, { app, args: [...FLAGS, '-P', pool] });
  const gate = closedGate();
  await autoClose(new Celeriac('client', { brokerUrl: broker })).sendTask('order', { args: [gate.path] });
  await until('the task runs', () => gate.hasBegun());
  proxy.refuse(true);
  gate.open();
  await until('the task has ended', () => worker.output().includes(' succeeded '));
  await worker.kill(signal);
  expect(await worker.ended).toBe(0);
});

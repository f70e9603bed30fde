/** The sends that a task has not awaited when it or its process ends, and those of a terminated task. */
import { describe, expect, test } from '@jest/globals';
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
  ['SIGTERM', 'async', 'new'],
  ['SIGTERM', 'async', 'known'],
  ['SIGTERM', 'prefork', 'new'],
  ['SIGQUIT', 'async', 'new'],
  ['SIGQUIT', 'prefork', 'known'],
] as const)(
  '%s ends a worker with the pool %s whose unawaited send to a %s queue cannot reach Redis',
  async (signal, pool, queue) => {
    const broker = server.freshDb();
    const proxy = await Proxy.start(broker);
    const worker = await startWorker({ broker: proxy.url }, { app, args: [...FLAGS, '-P', pool] });
    const gate = closedGate();
    await autoClose(new Celeriac('client', { brokerUrl: broker })).sendTask('order', {
      args: [gate.path, queue === 'known'],
    });
    await until('the task runs', () => gate.hasBegun());
    proxy.refuse(true);
    gate.open();
    await until('the task has ended', () => worker.output().includes(' succeeded '));
    await worker.kill(signal);
    expect(await worker.ended).toBe(0);
    expect(worker.output()).toContain('a send that it has not awaited is still under way');
  },
);

describe.each(['async', 'solo', 'prefork', 'threads'])('in the pool %s', (pool) => {
  test('a task ends after its unawaited chord, a failed send is logged, and a stop waits for the last send', async () => {
    const broker = server.freshDb();
    const client = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker }));
    const worker = await startWorker({ broker }, { app, args: [...FLAGS, '-P', pool] });
    const run = async (name: string): Promise<unknown> => (await client.sendTask(name)).get({ timeout: 60 });
    await run('chord');
    expect(await client.broker.command('LLEN', 'mails')).toBe(2);
    expect(await run('mistaken')).toBeNull();
    await run('last');
    expect(await worker.stop()).toBe(0);
    expect(await client.broker.command('LLEN', 'mails')).toBe(3);
    expect(worker.output().match(/A send of mail that was not awaited has failed/gu)).toHaveLength(1);
    expect(worker.output()).not.toContain('Unhandled');
  });
});

test.each([
  ['async', ['-c', '2']],
  ['solo', []],
  ['prefork', ['--child-concurrency', '2']],
  ['threads', ['--child-concurrency', '2']],
])('in the pool %s, a terminated handler that goes on sends nothing until it returns', async (pool, flags) => {
  const broker = server.freshDb();
  const client = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker }));
  const env = { CELERIAC_TERMINATE_GRACE: '0.1' };
  const worker = await startWorker({ broker }, { app, env, args: [...FLAGS, '-P', pool, ...flags] });
  const [neighbor, campaign] = [closedGate(), closedGate()];
  // The neighbor keeps the child alive.
  if (pool !== 'solo') await client.sendTask('gated', { args: [neighbor.path] });
  const result = await client.sendTask('campaign', { args: [campaign.path] });
  // The first send loads modules, during which a child would count as blocked, and be killed.
  await until('the first send', () => client.broker.command('EXISTS', 'early'));
  await result.revoke({ terminate: true });
  await until('the timer has sent', async () => (await client.broker.command('LLEN', 'afterwards')) === 1);
  neighbor.open();
  await worker.stop();
  expect(worker.output()).toContain('refused: TaskRevokedError,TaskRevokedError');
  expect(worker.output().match(/a send of mail is refused/gu)).toHaveLength(1);
  expect(await client.broker.command('LLEN', 'mails')).toBe(0);
});

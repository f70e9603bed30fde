/** A worker dies after a job's replacement, and one of another release recovers the old message. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac, JobManager } from '../../src/index.ts';
import { autoClose, useRedis } from '../support/fixture.ts';
import { startWorker } from '../support/processes.ts';
import { FORMAT_15, RELEASE, releasedApp, whyNotReleased } from '../support/released.ts';
import { endLeases } from '../support/time-passes.ts';
import { until } from '../support/until.ts';

const COMMITS: Record<string, string> = {
  '1.3.2': 'e7a9ab2',
  '1.3.3': '222c2f3',
  '1.4.6': FORMAT_15,
  '2.0.0': RELEASE,
};
const MODULE = join(import.meta.dirname, 'lib', 'replacing-tasks.mjs');
const server = useRedis();

const codeOf = async (version: string) =>
  version === 'current' ? { app: MODULE } : releasedApp(MODULE, COMMITS[version]);

((await whyNotReleased(...Object.values(COMMITS))) === undefined ? test : test.skip).each([
  ['another task', 'current', '2.0.0', ''],
  ['a chain', 'current', '2.0.0', ''],
  ['its own task', 'current', '2.0.0', 'celery'],
  ['another task', '2.0.0', 'current', 'celery'],
  ['its own task', '2.0.0', 'current', ''],
  // Stored data that no dump has: what a worker of format 10, 11 or 15 leaves if it dies here.
  ['its own task', '1.3.2', 'current', ''],
  ['another task', '1.3.3', 'current', 'celery'],
  ['its own task', '1.3.3', 'current', 'celery'],
  ['another task', '1.4.6', 'current', 'celery'],
  ['its own task', '1.4.6', 'current', ''],
])('a job replaced with %s on %s does not start over on %s (exchange "%s")', async (shape, first, next, exchange) => {
  const broker = server.freshDb();
  const app = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker }));
  const victim = await startWorker({ broker }, { ...(await codeOf(first)), env: { DIES: '1' } });
  const result = await app.sendTask('order', { args: [shape], exchange, routingKey: 'celery' });
  await victim.ended;
  expect(String(await app.broker.command('HVALS', 'unacked'))).toContain(`"exchange": "${exchange}"`);
  await endLeases(app.broker);
  const survivor = await startWorker({ broker }, await codeOf(next));
  await until('the old message to be dropped', () => survivor.output().includes('is delivered again, but'));
  await app.control.addConsumer('later');
  await result.get();
  expect(await app.broker.command('LRANGE', 'did', 0, -1)).toEqual(['pay', 'ship']);
  expect((await autoClose(new JobManager(app)).getJob(result.id)).status).toBe('completed');
});

/** The result backend rejects a worker's writes for a starting job, temporarily or permanently. */
import { beforeAll, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { Celeriac, JobManager } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startServer, type TestServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const redis = useRedis();
let results: TestServer;
let port: RedisPort;
let app: Celeriac;
let worker: RunningWorker;

beforeAll(async () => {
  results = await startServer();
  const [broker, backend] = [redis.freshDb(), `${results.url}/0`];
  port = testPort(backend);
  app = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: backend }));
  worker = await startWorker({ broker, backend }, { args: ['-c', '2'] });
});

const sendJob = (taskId: string): Promise<unknown> =>
  app.sendTask('tasks.add', { args: [40, 2], taskId, headers: { metadata: {} } });

test('a job waits while the result backend is out of memory, and runs afterwards', async () => {
  const id = randomUUID();
  await port.command('CONFIG', 'SET', 'maxmemory', '1');
  await sendJob(id);
  await until('the worker to say so', () => worker.output().includes(`Job tasks.add[${id}] is delayed`));
  await port.command('CONFIG', 'SET', 'maxmemory', '0');
  expect(await app.asyncResult(id).get({ timeout: 60 })).toBe(42);
  expect(await new JobManager(app).getJob(id)).toMatchObject({ status: 'completed' });
  expect(worker.output()).not.toContain('INTERNAL ERROR');
});

test("a job still runs if its record's key has the wrong Redis type", async () => {
  const id = randomUUID();
  await port.command('SET', `celeriac:job:${id}`, 'not a hash');
  await sendJob(id);
  expect(await app.asyncResult(id).get({ timeout: 60 })).toBe(42);
  await until('the log to say so', () =>
    worker.output().includes(`Job ${id} is running, but its state could not be recorded`),
  );
  expect(worker.output()).not.toContain('INTERNAL ERROR');
});

test('createJob returns the job id if the result backend runs out of memory after the message was sent', async () => {
  const proxy = await Proxy.start(`${results.url}/0`);
  const creator = autoClose(new Celeriac('creator', { brokerUrl: app.config.brokerUrl, resultBackend: proxy.url }));
  const lines: string[] = [];
  creator.configure({ logger: keepingLogger(lines) });
  const noting = proxy.hold('command', (command) => command.includes('sent') && command.includes('1'));
  const creating = new JobManager(creator).createJob('tasks.add', { args: [40, 2] });
  const held = await noting;
  await port.command('CONFIG', 'SET', 'maxmemory', '1');
  held.pass();
  const id = await creating;
  expect(lines).toEqual([`WARNING Job ${id} was sent, but could not be marked as sent`]);
  await port.command('CONFIG', 'SET', 'maxmemory', '0');
  expect(await app.asyncResult(id).get({ timeout: 60 })).toBe(42);
});

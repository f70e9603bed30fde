/** Redis refuses new connections and keeps the open ones, as after a change of the password or at `maxclients`. */
import { beforeAll, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/app/app.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { startServer, type TestServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

let server: TestServer;

beforeAll(async () => {
  server = await startServer(['--user', 'worker', 'on', '>old', '~*', '&*', '+@all']);
});

test('after the Redis password changes, a connected worker keeps its lease, runs tasks, and logs the connection error', async () => {
  const admin = testPort(server.url);
  const app = autoClose(new Celeriac('rotated', { brokerUrl: server.url, resultBackend: server.url }));
  const worker = await startWorker(
    { broker: `redis://worker:old@127.0.0.1:${server.port}/0` },
    { settings: { celeriac_lease_seconds: 3 } },
  );
  const leaseEnd = async (): Promise<number> =>
    Number(((await admin.command('ZRANGE', 'celeriac:members', 0, -1, 'WITHSCORES')) as string[])[1]);
  const add = async (): Promise<unknown> => (await app.sendTask('tasks.add', { args: [1, 2] })).get({ timeout: 60 });
  await admin.command('ACL', 'SETUSER', 'worker', 'resetpass', '>new');
  // The first message starts the lease thread.
  expect(await add()).toBe(3);
  await until('the warning', () => /lease thread cannot connect.*password is wrong/.test(worker.output()));
  const firstEnd = await leaseEnd();
  await until('renewals beyond a whole lease', async () => (await leaseEnd()) > firstEnd + 3);
  // The worker sends the second task of a chain.
  const chain = app.signature('tasks.add', { args: [1, 2] }).pipe(app.signature('tasks.add', { args: [4] }));
  expect(await (await chain.applyAsync()).get({ timeout: 60 })).toBe(7);

  await admin.command('ACL', 'SETUSER', 'worker', '>old');
  await until('the thread to take over', () => worker.output().includes('renews the lease again'));
  expect(await add()).toBe(3);
  expect(await worker.stop()).toBe(0);
});

test('a child process logs that Redis is at maxclients, and its task continues once it can connect', async () => {
  const url = `${server.url}/1`;
  const admin = testPort(url);
  const app = autoClose(new Celeriac('full', { brokerUrl: url, resultBackend: url }));
  const module = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'production.mjs');
  const worker = await startWorker({ broker: url }, { app: module, args: ['-P', 'prefork', '-c', '1'] });
  await app.broker.connect();
  await admin.command('CONFIG', 'SET', 'maxclients', 1);
  const result = await app.sendTask('tasks.send', { args: [1, 2] });
  await until('the warning', () => /PoolWorker.*another connection.*maxclients/.test(worker.output()));
  await admin.command('CONFIG', 'SET', 'maxclients', 100);
  expect(await app.asyncResult(String(await result.get({ timeout: 60 }))).get({ timeout: 60 })).toBe(3);
  expect(await worker.stop()).toBe(0);
});

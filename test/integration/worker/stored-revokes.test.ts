/** A revoke that Redis has stored stops each message that is taken later. These workers receive no broadcasts. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { READ_NEW_REVOKES } from '../../../src/broker/control/scripts.ts';
import { TAKE, TAKE_DUE } from '../../../src/broker/fetching/scripts.ts';
import { Celeriac, type AsyncResult } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { calls, named, popsFrom, Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';
import { CLOSE_DEBOUNCED } from '../../../src/features/admission/debounce/debounced.ts';

const server = useRedis();
let url: string;
let redis: RedisPort;
let proxy: Proxy;
let client: Celeriac;
let ran: string[];
let release = Promise.withResolvers<undefined>();

beforeEach(async () => {
  url = server.freshDb();
  redis = testPort(url);
  proxy = await Proxy.start(url);
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  [ran, release] = [[], Promise.withResolvers<undefined>()];
});

async function start(options = {}, neighborOptions = {}): Promise<void> {
  const app = new Celeriac('test', { brokerUrl: proxy.url, resultBackend: url, workerEnableRemoteControl: false });
  app.configure({ logger: keepingLogger() });
  app.task('note', options, async (name: string) => {
    ran.push(name);
    if (name === 'blocker') await release.promise;
  });
  app.task('neighbor', neighborOptions, () => null);
  await testWorker(app).start();
}

const send = (name: string, options = {}): Promise<AsyncResult> =>
  client
    .signature('note', { args: [name], taskId: name, ...options })
    .stamp({ order: name })
    .applyAsync();
const blocked = (): Promise<unknown> =>
  until('a blocking pop', async () => /flags=b.*cmd=blmove/.test(String(await redis.command('CLIENT', 'LIST'))));

async function expectRevoked(result: AsyncResult): Promise<void> {
  await until('the task to end', () => result.ready());
  expect(await result.state()).toBe('REVOKED');
  expect(ran).not.toContain(result.id);
}

describe.each([
  ['id', () => client.control.revoke('doomed')],
  ['stamp', () => client.control.revokeByStampedHeaders({ order: 'doomed' })],
])('a revoke by %s', (_kind, revoke) => {
  test.each([false, true])(
    'keeps a task from running that an idle worker receives through BLMOVE (acksLate: %s)',
    async (acksLate) => {
      await start({ acksLate });
      await blocked();
      await revoke();
      await expectRevoked(await send('doomed'));
    },
  );

  test.each([
    ['pops', {}],
    ['peeks', { unique: {} }],
  ])(
    'keeps a task from running on a list with traffic, and on a quiet one, if the worker %s',
    async (_how, options) => {
      await start({}, options);
      await (await send('traffic')).get({ timeout: 60 });
      await revoke();
      await expectRevoked(await send('doomed'));
      await client.control.revoke('quiet');
      await expectRevoked(await send('quiet', { priority: 9 }));
    },
  );

  test('keeps a task from running that another worker has parked during a quiet period', async () => {
    await start();
    const polling = await proxy.hold('command', calls(TAKE_DUE));
    const result = await send('doomed', { queue: 'elsewhere' });
    const [raw, now] = [String(await redis.command('RPOP', 'elsewhere')), Math.floor(Date.now() / 1000) - 1];
    await redis.transaction([
      ['HSET', 'unacked', 'tag', `[${raw}, "", "celery"]`],
      ['ZADD', 'unacked_index', now, 'tag'],
      ['ZADD', 'celeriac:parked:celery', now, 'tag'],
    ]);
    await revoke();
    polling.pass();
    await expectRevoked(result);
  });

  test.each(['arrives', 'is lost'])(
    "keeps a task in a starting worker's first fetch from running, if the reply to the fetch %s",
    async (reply) => {
      const taking = proxy.hold('command', calls(TAKE));
      const starting = start();
      const take = await taking;
      await revoke();
      const result = await send('doomed');
      const losing = reply === 'is lost' && proxy.lose('reply', (_, bytes) => String(bytes).includes('delivery_tag'));
      take.pass();
      await Promise.all([starting, losing, expectRevoked(result)]);
    },
  );

  test('keeps a task that waits for its ETA from running', async () => {
    await start();
    const result = await send('doomed', { countdown: 3600 });
    await until('it to be parked', async () => (await redis.command('ZCARD', 'celeriac:parked:celery')) === 1);
    await revoke();
    await expectRevoked(result);
  });

  test('keeps a task that waits for a limit from running', async () => {
    await start({ limits: { concurrency: 1 } });
    await send('blocker');
    const result = await send('doomed');
    await until('it to wait', async () => (await redis.command('ZCARD', 'celeriac:waiting:celery')) === 1);
    await revoke();
    release.resolve(undefined);
    await expectRevoked(result);
  });
});

test('the last of 2,501 ids that are revoked at once does not run, and other tasks do', async () => {
  await start();
  await blocked();
  await client.control.revoke([...Array.from({ length: 2500 }, (_, i) => `id-${i}`), 'doomed']);
  await expectRevoked(await send('doomed'));
  await (await send('other')).get({ timeout: 60 });
  expect(ran).toEqual(['other']);
});

test('a task does not run if it is revoked while the worker reloads its Lua fetch script', async () => {
  const taking = proxy.hold('command', calls(TAKE));
  const starting = start();
  const take = await taking;
  await redis.command('SCRIPT', 'FLUSH');
  await redis.command('SCRIPT', 'LOAD', READ_NEW_REVOKES.lua);
  const loading = proxy.hold('command', (command) => named('SCRIPT')(command) && command[2] === TAKE.lua);
  take.pass();
  const load = await loading;
  await client.control.revoke('doomed');
  const result = await send('doomed');
  load.pass();
  await Promise.all([starting, expectRevoked(result)]);
});

test('a revoked task does not run even if the BLMOVE reply that delivers it is lost', async () => {
  await start();
  await blocked();
  void proxy.lose('reply', popsFrom('celery'));
  await client.control.revoke('doomed');
  await expectRevoked(await send('doomed'));
});

test('tasks still run if the key celeriac:revoke-log has the wrong Redis type', async () => {
  await redis.command('SET', 'celeriac:revoke-log', 'other data');
  await start();
  await (await send('other')).get({ timeout: 60 });
  expect(ran).toEqual(['other']);
});

test('a revoke by stamp stops a debounced call that replaces one in the worker', async () => {
  const debounce = { key: 'k', wait: 0.001, maxWait: 0.001 };
  const call = (order: string): Promise<AsyncResult> =>
    client.sendTask('note', { args: [order], debounce, stampedHeaders: ['order'], stamps: { order } });
  await start();
  const closing = proxy.hold('command', calls(CLOSE_DEBOUNCED));
  await call('first');
  const close = await closing;
  await client.control.revokeByStampedHeaders({ order: 'doomed' });
  const result = await call('doomed');
  close.pass();
  await expectRevoked(result);
  expect(ran).toEqual([]);
});

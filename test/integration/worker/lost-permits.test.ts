/** Permits that are released as stale, lost by Redis, or released because their worker was declared dead. */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();
let url: string;
let redis: RedisPort;
let proxy: Proxy;
let client: Celeriac;
let log: string[];
let story: string[];
let gates: Record<'old' | 'new', PromiseWithResolvers<undefined>>;

beforeEach(async () => {
  url = server.freshDb();
  [redis, proxy] = [testPort(url), await Proxy.start(url)];
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  [log, story, gates] = [[], [], { old: Promise.withResolvers(), new: Promise.withResolvers() }];
});
afterEach(() => {
  for (const gate of Object.values(gates)) gate.resolve(undefined);
});

/** Starts a worker whose task `sync` runs until its gate opens, and returns half a result at an abort. */
async function start(nodename: string, options: object, settings: object = {}): Promise<void> {
  const app = new Celeriac('test', { brokerUrl: url, resultBackend: url, celeriacRecoveryInterval: 0.2, ...settings });
  app.configure({ logger: keepingLogger(log) });
  app.task('sync', { bind: true, limits: { concurrency: 1 }, ...options }, async (task, version: 'old' | 'new') => {
    story.push(`+${version}`);
    await Promise.race([once(task.signal, 'abort'), gates[version].promise]);
    story.push(task.signal.aborted ? `aborted ${version}` : `-${version}`);
    return task.signal.aborted ? 'half' : 'whole';
  });
  await testWorker(app, { nodename }).start();
}

const send = (version: 'old' | 'new') => client.sendTask('sync', { args: [version] });
const count = async (): Promise<number> => Number(await redis.command('GET', 'celeriac:running:sync'));
const owners = async () => (await redis.command('KEYS', 'celeriac:slots:*')) as string[];
const untilStory = (...lines: string[]) => until(lines.join(' '), () => story.join() === lines.join());
const untilWaiting = () =>
  until('a message to wait', async () => (await redis.command('ZCARD', 'celeriac:waiting:celery')) === 1);
const untilFree = () => until('all permits to be free', async () => (await count()) === 0);

/** Starts the old call on a worker, and cuts that off until a second worker has released its permit. */
async function declaredDead(options: object) {
  await start('first@h', options, { brokerUrl: proxy.url, celeriacLeaseSeconds: 1 });
  const old = await send('old');
  await untilStory('+old');
  const [former] = await owners();
  // The second worker comes last, because a stall could make it recover the first before the cut.
  proxy.refuse(true);
  await start('second@h', options);
  await until('the release', async () => !(await owners()).includes(former as string));
  return old;
}

test.each([false, true])(
  'a message whose permit was released as stale asks again before it starts (keepOrder: %s)',
  async (keepOrder) => {
    const limits = { concurrency: 1, keepOrder };
    await start('first@h', { job: true, limits }, { resultBackend: proxy.url });
    await send('old');
    await untilStory('+old');
    const slow = await send('new');
    await untilWaiting();
    // A job is read in the result backend between its wait list and the gate of the limits.
    const reading = proxy.hold('command', (words) => words.some((word) => word.includes(slow.id)));
    gates.old.resolve(undefined);
    const read = await reading;
    await until('the release as stale', async () => (await owners()).length === 0);
    read.pass();
    await untilStory('+old', '-old', '+new');
    expect([await count(), (await owners()).length, await redis.command('EXISTS', 'celeriac:kept')]).toEqual([1, 1, 0]);
    gates.new.resolve(undefined);
    expect(await slow.get({ timeout: 60 })).toBe('whole');
    await untilFree();
  },
);

test.each([false, true])(
  'after Redis has lost its data, a run goes on and counts against its limit again (acksLate: %s)',
  async (acksLate) => {
    await start('first@h', { acksLate }, { celeriacLeaseSeconds: 1 });
    const old = await send('old');
    await untilStory('+old');
    await redis.command('FLUSHDB');
    await until('the permit', async () => (await count()) === 1);
    await send('new');
    await untilWaiting();
    gates.old.resolve(undefined);
    expect(await old.get({ timeout: 60 })).toBe('whole');
    await untilStory('+old', '-old', '+new');
    gates.new.resolve(undefined);
    await untilFree();
  },
);

test('a run whose permit Redis has lost to another task goes on above the limit, with a warning', async () => {
  await start('first@h', {});
  const old = await send('old');
  await untilStory('+old');
  // The limit still counts one running task, which stands for the other one.
  await redis.command('DEL', ...(await owners()));
  await until('the warning', () => log.some((line) => /^WARNING .*runs above its concurrency limit/u.test(line)));
  expect(await count()).toBe(2);
  gates.old.resolve(undefined);
  expect(await old.get({ timeout: 60 })).toBe('whole');
  await until('its release', async () => (await count()) === 1);
});

test.each([false, true])(
  'a run of a worker that was declared dead goes on if its permit is still free (keepOrder: %s)',
  async (keepOrder) => {
    const old = await declaredDead({ limits: { concurrency: 1, keepOrder } });
    proxy.refuse(false);
    await until('the permit', async () => (await owners()).length === 1);
    expect([await count(), await redis.command('EXISTS', 'celeriac:kept')]).toEqual([1, 0]);
    gates.old.resolve(undefined);
    expect(await old.get({ timeout: 60 })).toBe('whole');
    await untilFree();
  },
);

test('such a run fails with WorkerLostError, and is not retried, if another task has its permit', async () => {
  const old = await declaredDead({ retryOnWorkerLost: true });
  const next = await send('new');
  await untilStory('+old', '+new');
  proxy.refuse(false);
  await expect(old.get({ timeout: 60 })).rejects.toMatchObject({
    excType: 'WorkerLostError',
    message: expect.stringContaining('another task has taken its permit'),
  });
  expect([story, await count()]).toEqual([['+old', '+new', 'aborted old'], 1]);
  gates.new.resolve(undefined);
  expect(await next.get({ timeout: 60 })).toBe('whole');
  await untilFree();
});

test('such a run stores nothing if another worker has its message', async () => {
  const old = await declaredDead({ acksLate: true });
  await untilStory('+old', '+old');
  proxy.refuse(false);
  await until('the end of the first run', () => log.some((line) => line.includes('the worker lost its lease')));
  expect([story, await old.state(), await count()]).toEqual([['+old', '+old', 'aborted old'], 'PENDING', 1]);
  gates.old.resolve(undefined);
  expect(await old.get({ timeout: 60 })).toBe('whole');
  await untilFree();
});

/** A job keeps what it needs for as long as it lives, fails visibly if something is gone, and leaves nothing behind. */
import { describe, expect, test } from '@jest/globals';
import { Redis } from 'ioredis';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, chord, group, Ignore, JobManager } from '../../../../src/index.ts';
import { brokerSettings } from '../../../../src/broker/base/settings.ts';
import { createdAtMs } from '../../../../src/broker/places/members.ts';
import { Places } from '../../../../src/broker/places/places.ts';
import { jobKeysAt } from '../../../../src/features/jobs/store/format/keys.ts';
import { JobStore } from '../../../../src/features/jobs/store/access/store.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { testPort } from '../../../support/channel.ts';
import { TestCluster } from '../../../support/cluster.ts';
import { autoClose, onCleanup, useRedis } from '../../../support/fixture.ts';
import { startWorker } from '../../../support/processes.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { releasedApp, whyNotReleased } from '../../../support/released.ts';
import { makeDue } from '../../../support/time-passes.ts';
import { until } from '../../../support/until.ts';
import { checkTwice, makeSearchDue } from '../../../support/upkeep.ts';
import { testWorker } from '../../../support/worker.ts';

const server = useRedis();
const root = join(import.meta.dirname, '../../../..');
const JOB = { bind: true, job: true } as const;
/**
 * The shortest lifetime sets the pace of the upkeep. The tests that use this one do not finish a chord. A worker that is
 * late with one reply could hide a message until the next discovery, so that is frequent too.
 */
const QUICK = { resultChordExpires: 2, celeriacNeighbourMemory: 4 };
const OTHER_UNACKED = { unacked_key: 'shop_unacked', unacked_index_key: 'shop_unacked_index' };
const OTHER_PRIORITIES = { priority_steps: [0, 5], sep: ':' };
const DAY = 86_400;
const ORDER_APP = join(root, 'test/fixtures/apps/order.mjs');
/** These releases write the data of two tests, because a dump has neither TTLs nor these settings. */
const [FORMAT_7, FORMAT_8] = ['90501a5', 'bd86fb1'];

async function open(settings: Record<string, unknown> = {}, url = server.freshDb()) {
  const lines: string[] = [];
  const newApp = (): Celeriac => {
    const created = new Celeriac('shop', { brokerUrl: url, resultBackend: url, ...settings });
    created.configure({ logger: keepingLogger(lines) });
    return autoClose(created);
  };
  const app = newApp();
  /** A worker closes its app when it stops, so each has its own. */
  const definitions: ((app: Celeriac) => unknown)[] = [];
  const define = <Defined>(definition: (app: Celeriac) => Defined): Defined => {
    definitions.push(definition);
    return definition(app);
  };
  const manager = autoClose(new JobManager(app));
  const backend = await app.backend();
  const redis = backend.redis as RedisPort;
  const keys = await jobKeysAt(redis, app.config);
  const brokerKeys = brokerSettings(app.config, 'write').keys;
  const done: string[] = [];
  const broken = new Set<string>();
  const order = define((each) =>
    each.task('order', JOB, async (task) => {
      await task.step('charge', () => void done.push('charge'));
      await task.step('check', () => {
        if (broken.delete('check')) throw new Error('not yet');
      });
      return task.waitFor('approval');
    }),
  );
  const ttls = (...names: string[]) => Promise.all(names.map(async (key) => Number(await redis.command('TTL', key))));
  const ownTtls = (id: string) => ttls(keys.record(id), keys.meta(id), keys.checkpoint(id), keys.results(id));
  const is = (id: string, status: string) =>
    until(`${id} to be ${status}`, async () => (await manager.findJob(id))?.status === status);
  const waits = (id: string, queue = 'celery') =>
    until(`${id} to be parked`, async () => {
      const waiting = JSON.parse(String(await redis.command('HGET', keys.record(id), 'waiting'))) as {
        parked?: { field: string };
      } | null;
      return (await app.broker.command('ZSCORE', brokerKeys.parked(queue), waiting?.parked?.field ?? '')) !== null;
    });
  return {
    ...{ app, define, manager, backend, redis, keys, brokerKeys, lines, done, broken, order, ttls, ownTtls, is, waits },
    places: new Places(app.broker, brokerSettings(app.config, 'write')),
    listed: (list: string) => until(`a message in ${list}`, async () => (await app.broker.command('LLEN', list)) === 1),
    async work(...queues: string[]) {
      const own = newApp();
      for (const definition of definitions) definition(own);
      const worker = testWorker(own, {
        queues: own.queues.select({ nodename: 'test@h', include: queues.length > 0 ? queues : undefined }),
      });
      await worker.start();
      return worker;
    },
    async waitingOrder(options: { queue?: string; priority?: number } = {}) {
      const id = await manager.createJob('order', options);
      await waits(id, options.queue);
      return id;
    },
    async approve(id: string, as = id) {
      expect(await manager.sendToJob(id, 'approval', 'yes')).toMatchObject({ jobId: as });
      expect(await app.asyncResult(as).get({ timeout: 60 })).toBe('yes');
    },
    /** Deletes the parked messages, as a broker that loses data does. */
    loseMessages: () =>
      app.broker.command('DEL', brokerKeys.unacked, brokerKeys.unackedIndex, brokerKeys.parked('celery')),
    /** Waits until a running upkeep has failed the job, without the pauses between its searches. */
    failsAsLost: (id: string) =>
      until(`${id} to fail`, async () => {
        await makeSearchDue(app);
        return (await manager.findJob(id))?.status === 'failed';
      }),
    released: (id: string) =>
      until(
        `${id} to be released`,
        async () =>
          (await redis.command('ZSCORE', keys.index('kept'), id)) === null && !(await ownTtls(id)).includes(-1),
      ),
    /** Waits until the upkeep has begun two further checks of the job, and so has finished one. */
    async checked(id: string) {
      const scores = new Set<unknown>();
      await until('two checks', async () => scores.add(await redis.command('ZSCORE', keys.index('kept'), id)).size > 2);
    },
  };
}

describe('an unfinished job', () => {
  test('has no TTL, also after a pause request, a value and a resume, until it ends', async () => {
    const shop = await open();
    const { manager, keys, ownTtls } = shop;
    const worker = await shop.work();
    const id = await shop.waitingOrder();
    await worker.stop();
    await manager.sendToJob(id, 'note', 1);
    await manager.pauseJob(id);
    expect([...(await ownTtls(id)), ...(await shop.ttls(keys.pause(id)))]).toEqual([-1, -1, -1, -1, -1]);
    const second = await shop.work();
    await until('the pause', async () => (await manager.getJob(id)).state === 'PAUSED');
    await second.stop();
    const next = await manager.resumeJob(id);
    expect([await ownTtls(id), await ownTtls(next)].flat()).toEqual(Array.from({ length: 8 }, () => -1));
    await shop.work();
    await shop.approve(id, next);
    await Promise.all([shop.released(id), shop.released(next)]);
    expect(shop.done).toEqual(['charge']);
  });

  test('gets the results of a nested chord header, which are stored under the ids of its members', async () => {
    const shop = await open({ resultExpires: 600, resultChordExpires: 8 });
    const { app, redis, backend } = shop;
    const one = shop.define((each) => each.task('one', () => 1));
    const body = shop.define((each) => each.task('body', (results: unknown) => results));
    await shop.work();
    const nested = one.s().pipe(group(app.signature('body', { taskId: 'nested' }), body.s()));
    const result = await chord([nested, shop.order.s().set({ taskId: 'member' })], body.s()).applyAsync();
    await Promise.all([shop.waits('member'), app.asyncResult('nested').get()]);
    await redis.command('EXPIRE', backend.metas.key('nested'), 100);
    await until('the renewal', async () => Number(await redis.command('TTL', backend.metas.key('nested'))) > 500);
    await shop.approve('member');
    expect(await result.get({ timeout: 60 })).toEqual([[1, 1], 'yes']);
  });

  test('keeps its chord between a resume and the first check of its successor', async () => {
    const shop = await open({ resultChordExpires: 600, resultFailureExpires: 2 });
    const { backend, keys, manager, redis } = shop;
    const worker = await shop.work();
    const one = shop.app.signature('celery.accumulate');
    await chord([one, shop.order.s().set({ taskId: 'member' })], one).applyAsync();
    await shop.waits('member');
    await manager.pauseJob('member');
    await until('the pause', async () => (await manager.getJob('member')).state === 'PAUSED');
    await worker.stop();
    await redis.command('ZADD', keys.index('kept'), Date.now() + 600_000, await manager.resumeJob('member'));
    const groupId = (await new JobStore(redis, keys).message('member'))?.groupId as string;
    const chordKeys = backend.chords.keysOf?.(groupId) ?? [];
    for (const key of chordKeys) await redis.command('EXPIRE', key, 100);
    await manager.start();
    await until('the renewal', async () => (await shop.ttls(...chordKeys)).some((ttl) => ttl > 500));
  });

  test('keeps the result of its child between a resume and the first check of its successor', async () => {
    const shop = await open();
    const { app, backend, keys, manager, redis } = shop;
    shop.define((each) =>
      each.task('parent', JOB, (task) => task.call('render', each.signature('render', { queue: 'backlog' }))),
    );
    const worker = await shop.work();
    const id = await manager.createJob('parent');
    await shop.waits(id);
    const taskId = (await manager.getJob(id)).waiting?.steps[0]?.taskId as string;
    await manager.pauseJob(id);
    await until('the pause', async () => (await manager.getJob(id)).state === 'PAUSED');
    await worker.stop();
    await redis.command('ZADD', keys.index('kept'), Date.now() + 600_000, await manager.resumeJob(id));
    await backend.store({ taskId, state: 'SUCCESS', result: 1, traceback: null });
    await redis.command('EXPIRE', backend.metas.key(taskId), 100);
    await redis.command('ZADD', keys.index('kept'), 1, id);
    await manager.start();
    await until('the renewal', async () => Number(await redis.command('TTL', backend.metas.key(taskId))) > 500);
    expect(await app.broker.command('LLEN', 'celery')).toBe(1);
  });

  test('that has failed keeps the results of its children, and the steps of the failed one', async () => {
    const shop = await open(QUICK);
    const { app, manager, redis, keys, backend } = shop;
    shop.define((each) => each.task('late', () => shop.done.push('late')));
    shop.define((each) =>
      each.task('parent', JOB, (task) =>
        Promise.all([
          task.call('late', each.signature('late', { queue: 'late' })),
          task.call('order', each.signature('order')),
        ]),
      ),
    );
    shop.broken.add('check');
    const worker = await shop.work();
    const id = await manager.createJob('parent');
    await shop.is(id, 'failed');
    const { steps = [] } = await manager.getJob(id);
    const [lateId, orderId] = steps.map(({ taskId }) => taskId) as [string, string];
    await worker.stop();
    await shop.work('celery', 'late');
    await app.asyncResult(lateId).get();
    const needed = [backend.metas.key(lateId), keys.record(orderId), keys.results(orderId)];
    for (const key of needed) await redis.command('EXPIRE', key, 100);
    await until('the renewal', async () => (await shop.ttls(...needed)).every((ttl) => ttl > 80_000));
    const next = await manager.resumeJob(id);
    await until('the resumed child', async () => (await manager.getJob(orderId)).resumedAs !== null);
    await manager.sendToJob(orderId, 'approval', 'yes');
    expect(await app.asyncResult(next).get({ timeout: 60 })).toEqual([2, 'yes']);
    expect(shop.done).toEqual(['charge', 'late']);
  });
});

test.each([true, false])('a suspended task whose steps are gone fails, despite retries (job: %s)', async (job) => {
  const shop = await open();
  const { keys, redis } = shop;
  const task = shop.define((each) =>
    each.task('sleeper', { bind: true, job, autoretryFor: [Error] }, async (context) => {
      await context.step('charge', () => void shop.done.push('charge'));
      await context.sleep('nap', 1);
    }),
  );
  const worker = await shop.work();
  const result = await task.delay();
  await until('the suspension', async () => (await redis.command('EXISTS', shop.brokerKeys.parked('celery'))) === 1);
  await worker.stop();
  await redis.command('DEL', keys.results(result.id));
  if (job) await shop.manager.sendToJob(result.id, 'creates the key again');
  await shop.work();
  await expect(result.get({ timeout: 60 })).rejects.toThrow('steps that the task finished before its wait are gone');
  expect(shop.done).toEqual(['charge']);
});

test.each(['before', 'after'])('a job whose steps are gone %s its pause is not resumed from the top', async (when) => {
  const shop = await open();
  const { keys, manager, redis } = shop;
  await shop.work();
  const id = await shop.waitingOrder();
  if (when === 'before') await redis.command('DEL', keys.results(id));
  await manager.pauseJob(id);
  await until('the pause', async () => (await manager.getJob(id)).state === 'PAUSED');
  await redis.command('DEL', keys.results(id));
  await expect(manager.resumeJob(id)).rejects.toThrow('its steps were evicted or deleted');
  expect(shop.done).toEqual(['charge']);
  await shop.approve(await manager.restartJob(id));
});

test('a job that has not started keeps a value or a pause request for as long as its message waits', async () => {
  const shop = await open(QUICK);
  const { keys, manager, ttls } = shop;
  const [approved, paused, untouched] = await Promise.all([
    manager.createJob('order'),
    manager.createJob('order'),
    manager.createJob('order'),
  ]);
  await manager.sendToJob(approved, 'approval', 'yes');
  await manager.pauseJob(paused);
  const needed = [keys.record(approved), keys.results(approved), keys.record(paused), keys.pause(paused)];
  expect(await ttls(...needed)).toEqual([-1, -1, -1, -1]);
  await checkTwice(shop.app, 25);
  expect(await ttls(...needed)).toEqual([-1, -1, -1, -1]);
  expect(await ttls(keys.record(untouched))).not.toEqual([-1]);
  await shop.work();
  await shop.is(approved, 'completed');
  await manager.cancelJob(paused);
  await Promise.all([approved, paused].map(shop.released));
});

test('a scheduled job whose pause is withdrawn expires again, but only after its ETA', async () => {
  const shop = await open();
  const { keys, manager } = shop;
  const id = await manager.createJob('order', { countdown: 30 * DAY });
  await manager.pauseJob(id);
  await shop.redis.command('DEL', keys.pause(id));
  await checkTwice(shop.app, 1);
  expect(Math.min(...(await shop.ttls(keys.record(id), keys.meta(id))))).toBeGreaterThan(36 * DAY);
});

test('a job that throws Ignore gets its TTL once, and later checks do not extend it', async () => {
  const shop = await open();
  const { app, keys, manager, redis } = shop;
  shop.define((each) =>
    each.task('ignores', JOB, async (task) => {
      await task.step('look', () => 1);
      throw new Ignore();
    }),
  );
  const worker = await shop.work();
  const id = await manager.createJob('ignores');
  await until('the run', () => redis.command('HEXISTS', keys.record(id), 'ignored'));
  await worker.stop();
  await checkTwice(app, 1);
  await shop.released(id);
  for (const key of [keys.record(id), keys.meta(id), keys.checkpoint(id), keys.results(id)])
    await redis.command('EXPIRE', key, 1000);
  await checkTwice(app, 1);
  for (const ttl of await shop.ownTtls(id)) expect(ttl > 0 && ttl <= 1000).toBe(true);
});

test("the keys of a Python worker's job get no TTL if they had none", async () => {
  const shop = await open();
  const { keys, redis } = shop;
  const theirs = [keys.meta('theirs'), keys.checkpoint('theirs'), keys.pause('theirs')] as const;
  await redis.command('MSET', theirs[0], '{"task_name": "order", "status": "paused"}', theirs[1], '{}', theirs[2], '1');
  await redis.command('ZADD', keys.index('status', 'paused'), Date.now(), 'theirs');
  await checkTwice(shop.app, 25);
  expect(await shop.ttls(...theirs)).toEqual([-1, -1, -1]);
  expect(await redis.command('EXISTS', keys.index('kept'))).toBe(0);
});

describe('the first id', () => {
  test('takes a value, a pause and a cancel through the resumes of a failure and a pause, and then expires', async () => {
    const shop = await open(QUICK);
    const { manager, keys } = shop;
    await shop.work();
    shop.broken.add('check');
    const id = await manager.createJob('order');
    await shop.is(id, 'failed');
    const second = await manager.resumeJob(id);
    await shop.waits(second);
    await shop.checked(id);
    expect(await shop.ttls(keys.record(id), keys.meta(id))).toEqual([-1, -1]);
    expect(await manager.pauseJob(id)).toMatchObject({ jobId: second, status: 'paused' });
    await until('the pause', async () => (await manager.getJob(second)).state === 'PAUSED');
    const third = await manager.resumeJob(id);
    expect(await manager.sendToJob(id, 'note', 1)).toMatchObject({ jobId: third });
    expect(await manager.cancelJob(id)).toMatchObject({ jobId: third, status: 'cancelled' });
    await Promise.all([id, second, third].map(shop.released));
    await expect(manager.pauseJob(id)).rejects.toThrow('cannot be paused');
    await shop.redis.command('DEL', keys.record(second), keys.meta(second), shop.backend.metas.key(second));
    await expect(manager.sendToJob(id, 'approval')).rejects.toThrow('no longer exists');
  });
});

describe('a job whose message is gone', () => {
  const clusterUrl = async (): Promise<string> => {
    const cluster = await TestCluster.start(2, 0);
    return cluster.nodes[0]?.url as string;
  };
  const aclUrl = async (): Promise<string> => {
    const url = new URL(server.freshDb());
    const page = readFileSync(join(root, 'docs/reference/redis-keys.md'), 'utf8');
    const rule = /^ACL SETUSER (worker .*)$/mu.exec(page)?.[1] as string;
    await testPort(url.href).command('ACL', 'SETUSER', ...rule.split(' '));
    return Object.assign(url, { username: 'worker', password: 'password' }).href;
  };

  test.each([
    ['on a cluster', clusterUrl, { global_keyprefix: '{shop}:' }],
    ["under the manual's ACL rule", aclUrl, {}],
  ])('fails without a manager, and is resumed from its steps %s', async (_where, urlOf, options) => {
    const prefixes = { brokerTransportOptions: options, resultBackendTransportOptions: options };
    const shop = await open({ ...QUICK, ...prefixes }, await urlOf());
    const worker = await shop.work();
    const id = await shop.waitingOrder();
    expect(await shop.app.broker.command('HKEYS', shop.brokerKeys.layouts)).toEqual(['celery']);
    await shop.loseMessages();
    await shop.is(id, 'failed');
    expect((await shop.manager.getJob(id)).error?.message).toContain(`The message of job ${id} is gone`);
    await shop.approve(id, await shop.manager.resumeJob(id));
    await shop.released(id);
    expect(shop.done).toEqual(['charge']);
    expect(shop.lines.filter((line) => line.includes('could not be'))).toEqual([]);

    const parked = await shop.waitingOrder();
    await worker.stop();
    await shop.manager.sendToJob(parked, 'approval', 'yes');
    await shop.manager.start();
    await shop.listed(shop.brokerKeys.list('celery', 0));
    await until('the marks to go', async () => {
      const { layouts, unattended } = shop.brokerKeys;
      return (await shop.app.broker.command('EXISTS', layouts, unattended)) === 0;
    });
  });

  test('fails only after a day while no celeriac worker can discover Python workers', async () => {
    const shop = await open();
    const worker = await shop.work();
    const id = await shop.waitingOrder();
    await worker.stop();
    await shop.loseMessages();
    await checkTwice(shop.app, 23);
    expect(await shop.manager.getJob(id)).toMatchObject({ status: 'running' });
    await checkTwice(shop.app, 25);
    expect((await shop.manager.getJob(id)).error?.message).toContain(`The message of job ${id} is gone`);
  });

  test.each(['has replied', 'is silent'])('fails only after a day beside a Python worker that %s', async (how) => {
    const url = server.freshDb();
    const [shop, quick] = await Promise.all([open({}, url), open(QUICK, url)]);
    if (how === 'has replied')
      await shop.app.broker.command('ZADD', shop.brokerKeys.pythonQueues, Date.now() / 1000, 'celery');
    else {
      const python = new Redis(url, { protocol: 2 });
      onCleanup(() => python.disconnect());
      await python.psubscribe(`/${new URL(url).pathname.slice(1)}.celery.pidbox`);
    }
    await shop.work();
    const id = await shop.waitingOrder();
    await shop.loseMessages();
    await until('the discovery', async () => {
      const isOld = (await shop.places.members()).every((member) => Date.now() - createdAtMs(member) > 2000);
      return (
        isOld && (how === 'has replied' || shop.app.broker.command('ZSCORE', shop.brokerKeys.workers('celery'), '?'))
      );
    });
    await checkTwice(quick.app, 23);
    expect(await shop.manager.getJob(id)).toMatchObject({ status: 'running' });
    await checkTwice(quick.app, 25);
    expect(await shop.manager.getJob(id)).toMatchObject({ status: 'failed' });
  });

  test('is not mistaken for one that retries, waits in a list, was replaced, or belongs to another broker', async () => {
    const url = server.freshDb();
    const shop = await open(QUICK, url);
    const other = await open({ ...QUICK, brokerUrl: server.freshDb() }, url);
    const { app, manager } = shop;
    const plain = shop.define((each) => each.task('plain', { queue: 'unconsumed' }, () => 1));
    shop.define((each) => each.task('retries', JOB, (task) => Promise.reject(task.retry({ countdown: 600 }))));
    shop.define((each) =>
      each.task('moves', JOB, (task) => Promise.reject(task.retry({ countdown: 0, queue: 'unconsumed' }))),
    );
    shop.define((each) => each.task('replaces', JOB, (task) => task.replace(chord([plain.s()], plain.si()))));
    const worker = await shop.work();
    const ids = [
      await shop.waitingOrder(),
      ...(await Promise.all(['retries', 'moves', 'replaces'].map((name) => manager.createJob(name)))),
    ];
    await until('the replacement', async () => (await app.broker.command('LLEN', 'unconsumed')) === 2);
    await shop.released(ids[3] as string);
    await worker.stop();
    await Promise.all([manager.start(), other.work()]);
    // This one is lost later than the others could be.
    const lost = await other.waitingOrder();
    await other.loseMessages();
    await other.failsAsLost(lost);
    await shop.checked(ids[0] as string);
    for (const id of ids) expect(await manager.getJob(id)).not.toMatchObject({ status: 'failed' });
  });

  test('is not failed by an app with other priority steps, which cannot see the list that has it', async () => {
    const url = server.freshDb();
    const shop = await open({ brokerTransportOptions: OTHER_PRIORITIES }, url);
    const other = await open(QUICK, url);
    const worker = await shop.work();
    const id = await shop.manager.createJob('order', { priority: 5 });
    await shop.waits(id);
    await other.manager.start();
    await shop.checked(id);
    await worker.stop();
    const fields = (await shop.app.broker.command('HKEYS', 'unacked')) as string[];
    await new Places(shop.app.broker, brokerSettings(shop.app.config, 'write')).requeueParked('celery', fields);
    expect(await shop.app.broker.command('LLEN', 'celery:5')).toBe(1);
    // This one is lost later than the first could be.
    await other.work();
    const lost = await other.waitingOrder();
    await other.loseMessages();
    await other.failsAsLost(lost);
    expect(await shop.manager.getJob(id)).toMatchObject({ status: 'running' });
  });

  test('fails even if another app always checks it first', async () => {
    const url = server.freshDb();
    const shop = await open({ ...QUICK, resultChordExpires: 8 }, url);
    const other = await open({ resultChordExpires: 1, brokerUrl: server.freshDb() }, url);
    await Promise.all([shop.work(), other.manager.start()]);
    const id = await shop.waitingOrder();
    await shop.loseMessages();
    await shop.failsAsLost(id);
  });

  test('fails if it was resumed and has not started again', async () => {
    const shop = await open(QUICK);
    const { app, manager } = shop;
    shop.broken.add('check');
    const worker = await shop.work();
    const id = await manager.createJob('order');
    await shop.is(id, 'failed');
    await worker.stop();
    const next = await manager.resumeJob(id);
    await app.broker.command('DEL', 'celery');
    await shop.work();
    await shop.failsAsLost(next);
    await shop.approve(id, await manager.resumeJob(id));
    expect(shop.done).toEqual(['charge']);
  });

  test('fails at once when it is purged, and so does the call of a purged child', async () => {
    const shop = await open();
    const { app, manager } = shop;
    shop.define((each) =>
      each.task('parent', JOB, (task) => task.call('render', each.signature('render', { queue: 'backlog' }))),
    );
    const worker = await shop.work();
    const parent = await manager.createJob('parent');
    await shop.waits(parent);
    await app.control.purge({ queues: ['backlog'] });
    await shop.is(parent, 'failed');
    const id = await shop.waitingOrder();
    await worker.stop();
    const fields = (await app.broker.command('HKEYS', 'unacked')) as string[];
    await new Places(app.broker, brokerSettings(app.config, 'write')).requeueParked('celery', fields);
    expect(await app.control.purge({ queues: ['celery'] })).toBe(1);
    expect(await manager.getJob(id)).toMatchObject({
      status: 'failed',
      error: { message: expect.stringContaining('was purged') },
    });
    await shop.work();
    await shop.approve(id, await manager.resumeJob(id));
    expect(shop.done).toEqual(['charge']);
  });

  test.each(['before', 'after'])('waits again as a dead letter that is requeued %s its job is closed', async (when) => {
    const url = server.freshDb();
    const shop = await open(when === 'after' ? QUICK : {}, url);
    const { app } = shop;
    const worker = await shop.work();
    const id = await shop.waitingOrder();
    await worker.stop();
    await makeDue(app.broker);
    const rolledBack = autoClose(
      new Celeriac('shop', { brokerUrl: url, resultBackend: url, celeriacNeighbourMemory: 0 }),
    );
    rolledBack.configure({ logger: keepingLogger([]) });
    const old = testWorker(rolledBack);
    await old.start();
    await until('the dead letter', () => app.deadLetters.get(id));
    await old.stop();
    await shop.work();
    if (when === 'after') await shop.released(id);
    await app.deadLetters.requeue('all');
    await Promise.all([shop.is(id, 'running'), shop.waits(id)]);
    expect(await shop.ownTtls(id)).toEqual([-1, -1, -1, -1]);
    await shop.approve(id);
    expect(shop.done).toEqual(['charge']);
  });
});

describe('when the last worker stops', () => {
  test('suspended messages stay parked, and a manager lists only those whose wait has ended', async () => {
    const shop = await open(QUICK);
    const { app, manager, backend } = shop;
    shop.define((each) =>
      each.task('parent', JOB, (task) => task.call('render', each.signature('render', { queue: 'backlog' }))),
    );
    const worker = await shop.work();
    const parent = await manager.createJob('parent');
    const [approved, waiting] = await Promise.all([shop.waitingOrder(), shop.waitingOrder(), shop.waits(parent)]);
    await shop.order.applyAsync({ countdown: 600 });
    await until('the ETA message', async () => (await app.broker.command('ZCARD', 'celeriac:parked:celery')) === 4);
    await worker.stop();
    expect(await app.control.purge({ queues: ['celery'] })).toBe(1);

    await makeDue(app.broker);
    await manager.start();
    const postponed = () => app.broker.command('ZCOUNT', 'celeriac:parked:celery', Date.now() / 1000 + 600, '+inf');
    await until('the routine checks', async () => (await postponed()) === 3);
    await manager.sendToJob(approved, 'approval', 'yes');
    const taskId = (await manager.getJob(parent)).waiting?.steps[0]?.taskId as string;
    await backend.store({ taskId, state: 'SUCCESS', result: 1, traceback: null });
    await until('the ended waits', async () => (await app.broker.command('LLEN', 'celery')) === 2);

    await app.broker.command('ZADD', shop.brokerKeys.pythonQueues, 1, 'celery');
    await manager.sendToJob(waiting, 'approval', 'yes');
    await until('the warning', () => shop.lines.some((line) => line.includes('would run them from the start')));
    expect(await app.broker.command('LLEN', 'celery')).toBe(2);
    await manager.close();
    await shop.work();
    await Promise.all([approved, waiting, parent].map((id) => shop.is(id, 'completed')));
  });
});

test('when the last worker is killed, a manager lists its due messages, and plain ones also for Python', async () => {
  const url = server.freshDb();
  const shop = await open({ ...QUICK, celeriacLeaseSeconds: 2 }, url);
  const { app, brokerKeys, manager } = shop;
  const options = { app: ORDER_APP, env: { CELERIAC_LEASE_SECONDS: '2' } };
  const worker = await startWorker({ broker: url }, { ...options, args: ['-Q', 'celery,scheduled'] });
  await manager.createJob('order', { queue: 'scheduled', countdown: 600 });
  const id = await shop.waitingOrder();
  await until('the ETA message', () => app.broker.command('EXISTS', brokerKeys.parked('scheduled')));
  await worker.kill();
  await app.broker.command('ZADD', brokerKeys.pythonQueues, Date.now() / 1000, 'scheduled');
  await makeDue(app.broker, 'scheduled');
  await manager.sendToJob(id, 'approval', 'yes');
  await manager.start();
  await Promise.all(['celery', 'scheduled'].map(shop.listed));
  await shop.work();
  await shop.is(id, 'completed');
  expect([await app.broker.command('GET', 'charges'), shop.done]).toEqual(['1', []]);
});

describe('an app that shares the database, or a manager without the app,', () => {
  test.each([
    ['unacked', OTHER_UNACKED],
    ['priority lists', OTHER_PRIORITIES],
  ])('neither fails nor moves a waiting job with other names for %s', async (_names, brokerTransportOptions) => {
    const url = server.freshDb();
    const shop = await open({ ...QUICK, brokerTransportOptions }, url);
    const other = await open(QUICK, url);
    const workers = await Promise.all([shop.work(), other.work('other')]);
    const [id, theirs] = await Promise.all([
      shop.waitingOrder({ priority: 5 }),
      other.waitingOrder({ queue: 'other' }),
    ]);
    await Promise.all(workers.map((worker) => worker.stop()));
    await shop.manager.sendToJob(id, 'approval', 'yes');
    const parked = () => shop.app.broker.command('ZRANGE', shop.brokerKeys.parked('celery'), 0, -1, 'WITHSCORES');
    const before = await parked();

    expect(await other.places.unattendedQueues()).toEqual(['other']);
    expect(await other.places.recoverParked('celery')).toBe(0);
    await checkTwice(other.app, 25);
    await other.manager.sendToJob(theirs, 'approval', 'yes');
    await other.manager.start();
    await other.listed('other');
    expect([await parked(), (await shop.manager.getJob(id)).status]).toEqual([before, 'running']);

    await shop.manager.start();
    await until('the move', async () => (await shop.places.count(['celery'])).get('celery')?.queued === 1);
    await shop.work();
    await shop.is(id, 'completed');
  });

  test('does not let the pause or value of a queued job expire whose list it cannot see', async () => {
    const url = server.freshDb();
    const shop = await open({ ...QUICK, brokerTransportOptions: OTHER_PRIORITIES }, url);
    const other = await open(QUICK, url);
    const paused = await shop.manager.createJob('order', { priority: 5 });
    const { id: approved } = await shop.order.applyAsync({ priority: 5 });
    await shop.manager.pauseJob(paused);
    await shop.manager.sendToJob(approved, 'approval', 'yes');
    await checkTwice(other.app, 25);
    expect(await shop.ttls(shop.keys.pause(paused), shop.keys.results(approved))).toEqual([-1, -1]);
    await shop.app.broker.command('DEL', 'celery:5');
    await shop.manager.start();
    await Promise.all([paused, approved].map(shop.released));
  });

  test('does not take over a job that it can see, and that has named the broker by another address', async () => {
    const url = server.freshDb();
    const shop = await open({ brokerTransportOptions: OTHER_PRIORITIES }, url);
    const other = await open({ brokerUrl: url.replace('127.0.0.1', 'localhost') }, url);
    const worker = await shop.work();
    const id = await shop.waitingOrder({ priority: 5 });
    await worker.stop();
    await checkTwice(other.app, 25);
    await shop.places.requeueParked('celery', (await shop.app.broker.command('HKEYS', 'unacked')) as string[]);
    await checkTwice(other.app, 25);
    expect(await shop.manager.getJob(id)).toMatchObject({ status: 'running' });
  });

  test('does not postpone an approval that is in another result backend', async () => {
    const url = server.freshDb();
    const shop = await open({ resultBackend: server.freshDb() }, url);
    const other = await open(QUICK, url);
    const worker = await shop.work();
    const id = await shop.waitingOrder();
    await worker.stop();
    await shop.manager.sendToJob(id, 'approval', 'yes');
    await other.work('other');
    await shop.listed('celery');
    await shop.work();
    await shop.is(id, 'completed');
  });
});

test('a queue is served in the new layout once a worker with changed priority steps has left it', async () => {
  const url = server.freshDb();
  const [before, after] = await Promise.all([open({}, url), open({ brokerTransportOptions: OTHER_PRIORITIES }, url)]);
  const worker = await before.work();
  await before.waitingOrder();
  await worker.stop();
  await (await after.work()).stop();
  expect([await before.places.unattendedQueues(), await after.places.unattendedQueues()]).toEqual([[], ['celery']]);
});

test('the keys of a job get their TTL if a revoke or a Python manager has ended it', async () => {
  const shop = await open(QUICK);
  const { app, manager, keys, redis, backend } = shop;
  await shop.work();
  const [revoked, deleted, paused] = await Promise.all([shop.waitingOrder(), shop.waitingOrder(), shop.waitingOrder()]);
  await manager.pauseJob(paused);
  await until('the pause', async () => String(await redis.command('GET', keys.meta(paused))).includes('paused_at'));
  await app.control.revoke(revoked);
  await shop.is(revoked, 'cancelled');
  await shop.loseMessages();
  for (const id of [deleted, paused]) await redis.command('DEL', keys.meta(id), backend.metas.key(id));
  await Promise.all([revoked, deleted, paused].map(shop.released));
  expect(await shop.ttls(keys.pause(paused))).not.toEqual([-1]);
  expect(await manager.findJob(deleted)).toBeNull();
});

((await whyNotReleased(FORMAT_7)) === undefined ? test : test.skip)(
  'jobs that 1.2.0 has suspended are kept after the upgrade, and 2.0.0 finishes them after the way back',
  async () => {
    const url = server.freshDb();
    const shop = await open(QUICK, url);
    const old = await startWorker({ broker: url }, await releasedApp(ORDER_APP, FORMAT_7));
    const [purged, kept] = [await shop.waitingOrder(), await shop.waitingOrder()];
    await old.stop();
    const listed = (await shop.redis.command('LRANGE', 'celery', 0, -1)) as string[];
    await shop.redis.command('LREM', 'celery', 1, listed.find((raw) => raw.includes(purged)) as string);
    expect(await shop.ownTtls(kept)).not.toContain(-1);

    const current = await shop.work();
    const fresh = await shop.waitingOrder();
    await until('the adoption', async () => (await shop.ownTtls(kept)).every((ttl) => ttl === -1));
    await shop.checked(kept);
    expect(await shop.ownTtls(purged)).not.toContain(-1);
    await current.stop();

    await startWorker({ broker: url }, await releasedApp(ORDER_APP));
    for (const id of [kept, fresh]) {
      await shop.approve(id);
      await until('the end', async () => !(await shop.ownTtls(id)).includes(-1));
    }
    expect([await shop.redis.command('GET', 'charges'), shop.done]).toEqual(['2', ['charge']]);
    await shop.work();
    await Promise.all([kept, fresh].map(shop.released));
  },
  240_000,
);

((await whyNotReleased(FORMAT_8)) === undefined ? test : test.skip).each([
  ['usual', {}],
  ['other', OTHER_UNACKED],
])(
  'jobs that 1.3.0 has suspended with the %s names for unacked are served after the upgrade, and fail only if lost',
  async (names, brokerTransportOptions) => {
    const url = server.freshDb();
    const shop = await open({ ...QUICK, brokerTransportOptions }, url);
    const withoutApp = await open({}, url);
    const env = { CELERY_BROKER_TRANSPORT_OPTIONS: JSON.stringify(brokerTransportOptions) };
    const old = await startWorker({ broker: url }, { ...(await releasedApp(ORDER_APP, FORMAT_8)), env });
    const [approved, lost] = [await shop.waitingOrder(), await shop.waitingOrder()];
    await old.stop();

    expect(await withoutApp.places.unattendedQueues()).toEqual(names === 'usual' ? ['celery'] : []);
    for (const { app } of [withoutApp, shop, withoutApp]) await checkTwice(app, 25);
    for (const id of [approved, lost]) expect(await shop.manager.getJob(id)).toMatchObject({ status: 'running' });
    await shop.manager.sendToJob(approved, 'approval', 'yes');
    await shop.manager.start();
    await shop.listed('celery');
    await shop.manager.close();
    await shop.loseMessages();
    await checkTwice(shop.app, 25);
    expect(await shop.manager.getJob(lost)).toMatchObject({ status: 'failed' });
    await shop.work();
    await shop.is(approved, 'completed');
    expect([await shop.redis.command('GET', 'charges'), shop.done]).toEqual(['2', []]);
  },
  240_000,
);

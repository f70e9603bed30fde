/**
 * Workers of 2.0.0 and current ones share one Redis, as during a rolling upgrade or a rollback. Each finishes the work that
 * the other leaves, and nothing runs twice.
 */
import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { TAKE } from '../../src/broker/fetching/scripts.ts';
import { Celeriac, chord, JobManager, type AsyncResult } from '../../src/index.ts';
import type { RedisPort } from '../../src/redis/base/port.ts';
import { testPort } from '../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../support/fixture.ts';
import { startWorker, type RunningWorker } from '../support/processes.ts';
import { calls, Proxy } from '../support/proxy.ts';
import { releaseTest } from '../support/release-run.ts';
import { describeWithRelease, releasedApp, whyNotReleased } from '../support/released.ts';
import { until } from '../support/until.ts';

const APP = join(import.meta.dirname, '..', 'fixtures', 'apps', 'upgraded.mjs');
const PARTS = 5;
const FORMAT_2 = '04f51eb';
const hasFormat2 = (await whyNotReleased(FORMAT_2)) === undefined;

type Version = '2.0.0' | 'current';

const BOTH_WAYS: [Version, Version][] = [
  ['2.0.0', 'current'],
  ['current', '2.0.0'],
];

const server = useRedis();
const codeOf = async (version: Version) => (version === 'current' ? { app: APP } : releasedApp(APP));

/** A dedicated Redis database, with a client and workers. */
class Deployment {
  readonly url = server.freshDb();
  readonly redis: RedisPort = testPort(this.url);
  readonly folder = tempFolder();
  readonly marks = join(this.folder, 'marks');
  readonly gate = join(this.folder, 'gate');
  readonly app = autoClose(new Celeriac('client', { brokerUrl: this.url, resultBackend: this.url }));
  readonly manager = autoClose(new JobManager(this.app));

  async start(version: Version, ...args: string[]): Promise<RunningWorker> {
    return startWorker({ broker: this.url }, { ...(await codeOf(version)), args: ['-n', `${version}@%h`, ...args] });
  }

  part = (value: number, queue = 'celery') => this.app.signature('part', { args: [value] }).set({ queue });
  body = (name: string) => this.app.signature('body', { args: [this.marks, name] });

  /** How often the body of each chord ran. */
  runs(): Record<string, number> {
    const lines = existsSync(this.marks) ? readFileSync(this.marks, 'utf8').split('\n').filter(Boolean) : [];
    return Object.fromEntries([...new Set(lines)].map((line) => [line, lines.filter((one) => one === line).length]));
  }
}

describeWithRelease('a worker of 2.0.0 beside a current worker', () => {
  let deployment: Deployment;
  beforeAll(async () => {
    deployment = new Deployment();
    await Promise.all([deployment.start('2.0.0', '-c', '3'), deployment.start('current', '-c', '3')]);
  });

  test('an old and a current worker count header results of the same chords, and each body runs once', async () => {
    const names = Array.from({ length: 30 }, (_, index) => `chord ${index}`);
    const sent = await Promise.all(
      names.map((name) =>
        chord(
          Array.from({ length: PARTS }, (_, value) => deployment.part(value)),
          deployment.body(name),
        ).applyAsync(),
      ),
    );
    const results = (await Promise.all(sent.map((one) => one.get({ timeout: 120 })))) as {
      sum: number;
      by: string[];
    }[];
    expect(results.map(({ sum }) => sum)).toEqual(names.map(() => 10));
    // The test is only meaningful if both versions ran parts of the same chord.
    const together = results.filter(({ by }) => new Set(by).size > 1);
    expect(together.length).toBeGreaterThan(0);
    expect(deployment.runs()).toEqual(Object.fromEntries(names.map((name) => [name, 1])));
  });

  test('chords that a task on the old or the current worker sends are completed', async () => {
    const names = Array.from({ length: 12 }, (_, index) => `composed ${index}`);
    const composing = names.map((name) => deployment.app.sendTask('composes', { args: [deployment.marks, name] }));
    for (const sent of await Promise.all(composing)) {
      const id = (await sent.get({ timeout: 120 })) as string;
      expect(await deployment.app.asyncResult(id).get({ timeout: 120 })).toMatchObject({ sum: 6 });
    }
    expect(deployment.runs()).toMatchObject(Object.fromEntries(names.map((name) => [name, 1])));
  });
});

describeWithRelease.each(BOTH_WAYS)(
  'after a worker of version "%s" is killed and one of version "%s" starts',
  (first, next) => {
    let deployment: Deployment;
    let half: AsyncResult;
    let held: AsyncResult[];
    let parked: AsyncResult[];
    let paused: string;

    beforeAll(async () => {
      deployment = new Deployment();
      const { app, redis, gate, manager } = deployment;
      const leaving = await deployment.start(first, '-c', '10');

      // The other part waits in a queue that only the next worker consumes.
      const header = [deployment.part(1), deployment.part(2, 'later')];
      half = await chord(header, deployment.body('half')).applyAsync();
      const [done] = (half.parent as unknown as { results: AsyncResult[] }).results;
      await done?.get({ timeout: 60 });

      paused = await manager.createJob('job', { args: [gate] });
      await until('the job to run', async () => (await manager.getJob(paused)).status === 'running');
      await manager.pauseJob(paused);
      await until('the job to be paused', async () => (await manager.getJob(paused)).status === 'paused');

      parked = await Promise.all([1, 2, 3].map((value) => app.sendTask('echo', { args: [value], countdown: 8 })));
      await until('tasks to be parked', async () => (await redis.command('ZCARD', 'celeriac:parked:celery')) === 3);
      held = await Promise.all([1, 2, 3].map((value) => app.sendTask('held', { args: [gate, value] })));
      await until('tasks to be held', () => [1, 2, 3].every((value) => existsSync(`${gate}.${value}`)));

      await leaving.kill();
      writeFileSync(gate, '');
      await deployment.start(next, '-c', '10', '-Q', 'celery,later');
    });

    test('a half-finished chord completes, and its body runs once', async () => {
      expect(await half.get({ timeout: 120 })).toMatchObject({ sum: 3 });
      expect(deployment.runs()).toEqual({ half: 1 });
    });

    test('the interrupted acksLate tasks run again', async () => {
      expect(await Promise.all(held.map((one) => one.get({ timeout: 120 })))).toEqual([1, 2, 3]);
    });

    test('the tasks that waited for their ETA run', async () => {
      expect(await Promise.all(parked.map((one) => one.get({ timeout: 120 })))).toEqual([1, 2, 3]);
    });

    test('a paused job resumes from its checkpoint', async () => {
      const resumed = await deployment.manager.resumeJob(paused);
      const { from, next: last } = (await deployment.app.asyncResult(resumed).get({ timeout: 120 })) as Record<
        string,
        number
      >;
      expect(from).toBeGreaterThan(0);
      expect(last).toBe(Number(from) + 1);
    });

    test('no unacknowledged message, queued message or dead letter remains', async () => {
      await until('nothing to be held', async () => (await deployment.redis.command('HLEN', 'unacked')) === 0);
      expect(await deployment.redis.command('LLEN', 'celery')).toBe(0);
      expect(await deployment.redis.command('XLEN', 'celeriac:quarantine')).toBe(0);
    });
  },
);

describeWithRelease('a current worker that died before it validated its batch', () => {
  let deployment: Deployment;
  beforeEach(() => {
    deployment = new Deployment();
  });

  test('a worker of 2.0.0 runs the fetched messages, and dead-letters the malformed one', async () => {
    const { redis, app } = deployment;
    await redis.command('LPUSH', 'celery', '{}, "", "other"]');
    const sent = await Promise.all([1, 2].map((value) => app.sendTask('echo', { args: [value] })));
    await redis.command('SCRIPT', 'LOAD', TAKE.lua);
    const proxy = await Proxy.start(deployment.url);
    const taken = proxy.hold('reply', calls(TAKE));
    const victim = await startWorker({ broker: proxy.url }, { app: APP, args: ['-c', '5'], awaitReady: false });
    await taken;
    await victim.kill();
    await proxy.close();
    expect(await redis.command('HLEN', 'unacked')).toBe(3);
    const [instance] = (await redis.command('ZRANGE', 'celeriac:members', 0, -1)) as [string];
    await redis.command('ZADD', 'celeriac:members', 1, instance);
    const settings = { celeriac_lease_seconds: 3, celeriac_recovery_interval: 0.5 };
    const old = await startWorker({ broker: deployment.url }, { ...(await releasedApp(APP)), settings });
    expect(await Promise.all(sent.map((one) => one.get({ timeout: 120 })))).toEqual([1, 2]);
    await until('nothing is held', async () => (await redis.command('EXISTS', 'unacked', 'unacked_index')) === 0);
    expect([await redis.command('XLEN', 'celeriac:quarantine'), await redis.command('EXISTS', 'other')]).toEqual([
      1, 0,
    ]);
    expect(await old.stop()).toBe(0);
  });
});

describeWithRelease('the wait lists of limits, shared by two releases', () => {
  let deployment: Deployment;
  beforeEach(() => {
    deployment = new Deployment();
  });

  const start = async (version: Version, env: Record<string, string>): Promise<RunningWorker> =>
    startWorker(
      { broker: deployment.url },
      { ...(await codeOf(version)), env, args: ['-n', `${version}@%h`, '-c', '2'] },
    );
  const waiting = async (): Promise<number> =>
    Number(await deployment.redis.command('ZCARD', 'celeriac:waiting:celery'));

  test('a worker of 2.0.0 and a current one share a concurrency limit, and the current one finishes the backlog', async () => {
    const env = { CELERIAC_QUEUE_LIMITS: JSON.stringify({ celery: { fairBy: 'customer', concurrency: 3 } }) };
    const [old] = await Promise.all([start('2.0.0', env), start('current', env)]);
    const sent = await Promise.all(
      Array.from({ length: 200 }, (_, i) =>
        deployment.app.sendTask('counted', { args: [deployment.marks, `c${i % 3}`] }),
      ),
    );
    const lines = (): string[] =>
      existsSync(deployment.marks) ? readFileSync(deployment.marks, 'utf8').split('\n') : [];
    await until('half of them to have run', () => lines().length > 200);
    await old.stop();
    const by = await Promise.all(sent.map((one) => one.get({ timeout: 120 })));
    expect(new Set(by).size).toBe(2);
    let running = 0;
    expect(Math.max(...lines().map((line) => (running += Number(line))))).toBeLessThanOrEqual(3);
    expect([lines().filter((line) => line === '1').length, await waiting()]).toEqual([200, 0]);
  });

  test.each(BOTH_WAYS)(
    'the tasks that a worker of version "%s" left waiting run on one of version "%s"',
    async (first, next) => {
      const limited = (rate: string) => ({ CELERY_TASK_ANNOTATIONS: JSON.stringify({ echo: { limits: { rate } } }) });
      const leaving = await start(first, limited('1/h'));
      const sent = await Promise.all([1, 2, 3].map((value) => deployment.app.sendTask('echo', { args: [value] })));
      await until('two to wait', async () => (await waiting()) === 2);
      await leaving.stop();
      expect(await waiting()).toBe(2);
      await start(next, {});
      expect(await Promise.all(sent.map((one) => one.get({ timeout: 120 })))).toEqual([1, 2, 3]);
    },
  );

  // No dump has such messages.
  (hasFormat2 ? releaseTest : test.skip)('a current worker runs the rate-limited messages of format 2', async () => {
    const rated = (rate: string) => ({ CELERY_TASK_ANNOTATIONS: JSON.stringify({ echo: { rate_limit: rate } }) });
    const writer = { ...(await releasedApp(APP, FORMAT_2)), env: rated('1/h'), args: ['-c', '2'] };
    const old = await startWorker({ broker: deployment.url }, writer);
    const values = Array.from({ length: 20 }, (_, i) => i);
    const sent = await Promise.all(values.map((value) => deployment.app.sendTask('echo', { args: [value] })));
    await until('most to wait in Redis', async () => (await waiting()) === 15);
    await old.stop();
    await start('current', rated('20/s'));
    expect(await Promise.all(sent.map((one) => one.get({ timeout: 120 })))).toEqual(values);
  });
});

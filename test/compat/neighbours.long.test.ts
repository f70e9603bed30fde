/**
 * Released and current workers share one Redis, as during a rolling upgrade or a rollback. Each finishes the work that
 * the other leaves, and nothing runs twice.
 */
import { beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { copyFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { TAKE } from '../../src/broker/fetching/scripts.ts';
import { Celeriac, chord, JobManager, type AsyncResult } from '../../src/index.ts';
import type { RedisPort } from '../../src/redis/base/port.ts';
import { testPort } from '../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../support/fixture.ts';
import { startWorker, type RunningWorker } from '../support/processes.ts';
import { calls, Proxy } from '../support/proxy.ts';
import { releaseTest } from '../support/release-run.ts';
import { CHECKED_RELEASES, releasedCheckout, releasesSince, whyNotReleased } from '../support/released.ts';
import { until } from '../support/until.ts';

const APP = join(import.meta.dirname, '..', 'fixtures', 'apps', 'upgraded.mjs');
const PARTS = 5;

const missing = await whyNotReleased(...CHECKED_RELEASES);
const withHistory = missing === undefined ? describe : describe.skip;

type Version = (typeof CHECKED_RELEASES)[number] | 'current';

const server = useRedis();
/** The options that start each version's worker: the same program, installed beside it. */
const versions = new Map<Version, { app: string; checkout?: string }>([['current', { app: APP }]]);

beforeAll(async () => {
  if (missing !== undefined) return;
  for (const commit of CHECKED_RELEASES) {
    const checkout = await releasedCheckout(commit);
    const app = join(checkout, 'upgraded.mjs');
    copyFileSync(APP, app);
    versions.set(commit, { app, checkout });
  }
});

/** A dedicated Redis database, with a client and workers. */
class Deployment {
  readonly url = server.freshDb();
  readonly redis: RedisPort = testPort(this.url);
  readonly folder = tempFolder();
  readonly marks = join(this.folder, 'marks');
  readonly gate = join(this.folder, 'gate');
  readonly app = autoClose(new Celeriac('client', { brokerUrl: this.url, resultBackend: this.url }));
  readonly manager = autoClose(new JobManager(this.app));

  start(version: Version, ...args: string[]): Promise<RunningWorker> {
    return startWorker({ broker: this.url }, { ...versions.get(version), args: ['-n', `${version}@%h`, ...args] });
  }

  part = (value: number, queue = 'celery') => this.app.signature('part', { args: [value] }).set({ queue });
  body = (name: string) => this.app.signature('body', { args: [this.marks, name] });

  /** How often the body of each chord ran. */
  runs(): Record<string, number> {
    const lines = existsSync(this.marks) ? readFileSync(this.marks, 'utf8').split('\n').filter(Boolean) : [];
    return Object.fromEntries([...new Set(lines)].map((line) => [line, lines.filter((one) => one === line).length]));
  }
}

withHistory.each(CHECKED_RELEASES)(
  `a worker of %s beside a current worker${missing === undefined ? '' : ` (skipped: ${missing})`}`,
  (commit) => {
    let deployment: Deployment;
    beforeAll(async () => {
      deployment = new Deployment();
      await Promise.all([deployment.start(commit, '-c', '3'), deployment.start('current', '-c', '3')]);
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
  },
);

withHistory.each<[Version, Version]>(
  CHECKED_RELEASES.flatMap((commit): [Version, Version][] => [
    [commit, 'current'],
    ['current', commit],
  ]),
)('after a worker of version "%s" is killed and one of version "%s" starts', (first, next) => {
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
});

withHistory('a rollback to b8a4c1d, which has no limits', () => {
  let deployment: Deployment;
  beforeAll(() => {
    deployment = new Deployment();
  });

  releaseTest('the old worker runs the tasks that waited for a limit, after the visibility timeout', async () => {
    const limited = { CELERY_TASK_ANNOTATIONS: JSON.stringify({ part: { limits: { rate: '1/h' } } }) };
    const current = await startWorker({ broker: deployment.url }, { app: APP, env: limited });
    const sent = await Promise.all([1, 2, 3].map((value) => deployment.part(value).applyAsync()));
    const waiting = (): Promise<unknown> => deployment.redis.command('ZCARD', 'celeriac:waiting:celery');
    await until('two to wait', async () => (await waiting()) === 2);
    await current.stop();
    expect(await waiting()).toBe(2);
    // Age the entries as if an hour and the visibility timeout had passed.
    const tags = (await deployment.redis.command('HKEYS', 'unacked')) as string[];
    await deployment.redis.transaction(tags.map((tag) => ['ZADD', 'unacked_index', 1, tag]));
    await deployment.start('b8a4c1d');
    const results = await Promise.all(sent.map((one) => one.get({ timeout: 120 })));
    expect(results).toMatchObject([{ value: 1 }, { value: 2 }, { value: 3 }]);
  });
});

withHistory('a current worker that died before it validated its batch', () => {
  let deployment: Deployment;
  beforeEach(() => {
    deployment = new Deployment();
  });

  test.each(CHECKED_RELEASES)(
    'a worker of %s runs the fetched messages, and dead-letters the malformed one',
    async (commit) => {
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
      const old = await startWorker({ broker: deployment.url }, { ...versions.get(commit), settings });
      expect(await Promise.all(sent.map((one) => one.get({ timeout: 120 })))).toEqual([1, 2]);
      await until('nothing is held', async () => (await redis.command('EXISTS', 'unacked', 'unacked_index')) === 0);
      expect([await redis.command('XLEN', 'celeriac:quarantine'), await redis.command('EXISTS', 'other')]).toEqual([
        1, 0,
      ]);
      expect(await old.stop()).toBe(0);
    },
  );
});

withHistory('the wait lists of limits, shared with an older release', () => {
  let deployment: Deployment;
  beforeEach(() => {
    deployment = new Deployment();
  });

  const start = (version: Version, env: Record<string, string>): Promise<RunningWorker> =>
    startWorker(
      { broker: deployment.url },
      { ...versions.get(version), env, args: ['-n', `${version}@%h`, '-c', '2'] },
    );
  const waiting = async (): Promise<number> =>
    Number(await deployment.redis.command('ZCARD', 'celeriac:waiting:celery'));

  test.each(releasesSince('04f51eb'))(
    'a worker of %s and a current one share a concurrency limit, and the current one finishes the backlog',
    async (commit) => {
      const env = { CELERIAC_QUEUE_LIMITS: JSON.stringify({ celery: { fairBy: 'customer', concurrency: 3 } }) };
      const [old] = await Promise.all([start(commit, env), start('current', env)]);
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
    },
  );

  releaseTest('a current worker runs the rate-limited messages that release 04f51eb left waiting', async () => {
    const rated = (rate: string) => ({ CELERY_TASK_ANNOTATIONS: JSON.stringify({ echo: { rate_limit: rate } }) });
    const old = await start('04f51eb', rated('1/h'));
    const values = Array.from({ length: 20 }, (_, i) => i);
    const sent = await Promise.all(values.map((value) => deployment.app.sendTask('echo', { args: [value] })));
    await until('most to wait in Redis', async () => (await waiting()) === 15);
    await old.stop();
    await start('current', rated('20/s'));
    expect(await Promise.all(sent.map((one) => one.get({ timeout: 120 })))).toEqual(values);
  });
});

withHistory('the current command with an app that imports the previous release', () => {
  test.each(['async', 'prefork'])('runs a task that task_annotations gives a limit, in pool %s', async (pool) => {
    const { url, app: client } = new Deployment();
    const app = join(await releasedCheckout('cd553b5'), 'annotated.mjs');
    const settings = {
      broker_url: url,
      result_backend: url,
      task_annotations: { add: { limits: { concurrency: 1 } } },
      celeriac_python_tasks: { other: { queue: 'python' } },
    };
    writeFileSync(
      app,
      `import { Celeriac } from 'celeriac';
export const app = new Celeriac('shop', ${JSON.stringify(settings)});
app.task('add', (x, y) => x + y);`,
    );
    await startWorker({ broker: url }, { app, args: ['-P', pool, '-c', '1'] });
    expect(await (await client.sendTask('add', { args: [2, 3] })).get({ timeout: 60 })).toBe(5);
  });
});

/** Actions on many tasks cost no more than their work needs. The tests count commands, round trips and bytes. */
import { beforeEach, describe, expect, jest, test } from '@jest/globals';
import { join } from 'node:path';
import { FileScheduler } from '../../../src/beat/file-scheduler.ts';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import type { Settings } from '../../../src/config/config.ts';
import { failureEraser } from '../../../src/features/history/forget-failure.ts';
import { cleanupCompletedJobs } from '../../../src/features/jobs/maintenance.ts';
import { Celeriac, chord, JobManager } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { envelope } from '../../support/channel.ts';
import { autoClose, onCleanup, tempFolder, useRedis } from '../../support/fixture.ts';
import { Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const COUNT = 150;
const numbers = Array.from({ length: COUNT }, (_, at) => at);
const server = useRedis();
let url: string;
let proxy: Proxy;
/** The only app whose traffic passes the proxy. */
let app: Celeriac;

beforeEach(async () => {
  url = server.freshDb();
  proxy = await Proxy.start(url);
  app = appOn(proxy.url);
});

function appOn(at: string, settings: Settings = {}): Celeriac {
  const made = autoClose(new Celeriac('large', { brokerUrl: at, resultBackend: at, ...settings }));
  made.configure({ logger: keepingLogger() });
  return made;
}

/** Returns the outcome of the work, with its traffic. Each command that follows a reply begins a round trip. */
async function measured<Outcome>(work: () => Promise<Outcome>) {
  const traffic = { commands: [] as string[], roundTrips: 0, replyBytes: 0 };
  let isAnswered = true;
  void proxy.hold('command', (command) => {
    traffic.commands.push(command.slice(0, 2).join(' '));
    if (isAnswered) traffic.roundTrips += 1;
    return (isAnswered = false);
  });
  void proxy.hold('reply', (_command, reply) => {
    traffic.replyBytes += reply?.length ?? 0;
    isAnswered = true;
    return false;
  });
  return { outcome: await work().finally(() => proxy.disarm()), ...traffic };
}

describe('dead letters that are named by their tasks', () => {
  const ids = numbers.map((at) => `task-${at}`);
  const messageOf = (id: string): string =>
    envelope({ headers: { task: 'tasks.add', id, argsrepr: 'x'.repeat(1000) } });
  const condemn = (id: string): Promise<unknown> =>
    app.broker.command('XADD', new BrokerKeys().quarantine, '*', 'queue', 'mails', 'message', messageOf(id));

  test.each<[string, (ids: string[]) => Promise<readonly unknown[]>]>([
    ['a rerun', async (some) => (await app.history.rerunAll(some)).sent],
    ['a requeue', (some) => app.deadLetters.requeue(some)],
    ['a discard', (some) => app.deadLetters.discard(some)],
  ])('are read about twice each in %s', async (_action, act) => {
    await Promise.all(ids.map(condemn));
    const { outcome, replyBytes } = await measured(() => act(ids));
    expect(outcome).toHaveLength(COUNT);
    expect(await app.deadLetters.list()).toEqual([]);
    expect(replyBytes).toBeLessThan(3 * COUNT * messageOf('task').length);
  });

  test('are found newest first, also if they come or go between two searches', async () => {
    const finder = app.deadLetters.finder();
    const found = async (id: string): Promise<unknown> => (await finder.find(id))?.id;
    expect(await found('a')).toBeUndefined();
    const [first, other, second] = [await condemn('a'), await condemn('b'), await condemn('a')];
    expect(await Promise.all(['a', 'b', 'c'].map(found))).toEqual([second, other, undefined]);
    const third = await condemn('a');
    expect(await found('a')).toBe(third);
    expect(await app.deadLetters.discard(['a', 'a'])).toEqual([third, second]);
    expect(await found('a')).toBe(first);
  });
});

test('a cleanup takes fewer round trips than it deletes jobs', async () => {
  const worker = appOn(url);
  const job = worker.task('large.job', { job: true }, () => 1);
  autoClose(await startTestWorker(worker));
  const jobs = autoClose(new JobManager(worker));
  await Promise.all(numbers.map(() => jobs.createJob(job)));
  await until('the jobs to complete', async () => (await jobs.countJobs())['completed'] === COUNT);
  const { outcome, roundTrips } = await measured(() => cleanupCompletedJobs(app, failureEraser(app), 0));
  expect(outcome).toEqual({ cleaned: COUNT });
  expect(await app.broker.command('KEYS', 'job:*')).toEqual([]);
  expect(roundTrips).toBeLessThan(COUNT);
});

test('an export takes fewer round trips than it has jobs, keeps their order, and has a chord with its first job', async () => {
  const jobs = autoClose(new JobManager(app));
  await Promise.all(numbers.map(() => jobs.createJob('large.job', { queue: 'idle' })));
  const other = appOn(url);
  const parked = other.task('large.waits', { bind: true, job: true }, (task) => task.waitFor('never'));
  await chord([parked.s(), parked.s(), parked.s()], other.signature('large.body')).applyAsync();
  autoClose(await startTestWorker(other));
  await until('the parts to wait', async () => (await jobs.listJobs({ waitsFor: 'value' })).jobs.length === 3);
  const archive = await jobs.archive();
  const lines: { job_id: string; shared?: object }[] = [];
  const { roundTrips } = await measured(async () => {
    for await (const line of archive.lines()) lines.push(JSON.parse(line) as (typeof lines)[number]);
  });
  const listed = (await jobs.listJobs({ limit: 1000 })).jobs;
  expect(lines.map((line) => line.job_id)).toEqual(listed.map(({ jobId }) => jobId));
  expect(lines.filter(({ shared }) => shared).map((line) => line.job_id)).toEqual([
    listed.find(({ taskName }) => taskName === parked.name)?.jobId,
  ]);
  expect(roundTrips).toBeLessThan(COUNT);
});

test('a purge takes fewer round trips than it fails parts of a chord', async () => {
  const sender = appOn(url);
  const parts = numbers.map(() => sender.signature('large.part'));
  const result = await chord(parts, sender.signature('large.body')).applyAsync();
  const { outcome, roundTrips } = await measured(() => app.control.purge());
  expect(outcome).toBe(COUNT);
  await expect(result.get({ followParents: false })).rejects.toThrow('purged');
  expect(roundTrips).toBeLessThan(COUNT / 2);
});

test('the events of a job with 1,000 steps read it about once a second, however often it reports', async () => {
  const worker = appOn(url);
  const watching = Promise.withResolvers<undefined>();
  const job = worker.task('large.job', { bind: true, job: true }, async (task) => {
    await Promise.all(Array.from({ length: 1000 }, (_, at) => task.step(`step ${at}`, () => at)));
    await task.progress(0, COUNT);
    await watching.promise;
    for (const at of numbers) await task.progress(at + 1, COUNT);
  });
  autoClose(await startTestWorker(worker));
  const jobs = autoClose(new JobManager(worker));
  const id = await jobs.createJob(job);
  await until('the steps', async () => (await jobs.getJob(id)).progress?.total === COUNT);
  const reads = jest.spyOn((await jobs.parts()).reader, 'one');
  const startedAt = performance.now();
  const statuses: string[] = [];
  for await (const { status } of jobs.events(id)) {
    statuses.push(status);
    watching.resolve(undefined);
  }
  expect(statuses.at(-1)).toBe('completed');
  // The further ones are the reads before and after the subscription, and at the end.
  expect(reads.mock.calls.length).toBeLessThan((performance.now() - startedAt) / 1000 + 5);
});

test('callers that time out together share the check of their queue', async () => {
  const sent = await Promise.all(numbers.map(() => app.sendTask('large.unserved')));
  const reason = 'it waits in queue celery, which no responding worker consumes';
  // All ask at once, as their timers do shortly before the timeout.
  const { outcome, commands } = await measured(() =>
    Promise.all(sent.map(async (result) => app.canvas.results.whyPending?.(result))),
  );
  expect(outcome).toEqual(numbers.map(() => reason));
  expect(commands.filter((command) => command === 'EXISTS celery')).toHaveLength(1);
});

test('a tick of beat does not walk its schedule once for each entry', async () => {
  const beatSchedule = Object.fromEntries(numbers.map((at) => [`entry ${at}`, { task: 'tasks.add', schedule: 60 }]));
  const beatScheduleFilename = join(tempFolder(), 'runs');
  const beat = autoClose(new FileScheduler(appOn(url, { beatSchedule, beatScheduleFilename })));
  await beat.open();
  const walks = jest.spyOn(Map.prototype, 'values');
  onCleanup(() => walks.mockRestore());
  expect(await beat.tick()).toBeGreaterThan(0);
  const ofSchedule = walks.mock.contexts.filter((map) => (map as Map<string, unknown>).has('entry 0'));
  expect(ofSchedule.length).toBeGreaterThan(0);
  expect(ofSchedule.length).toBeLessThan(10);
});

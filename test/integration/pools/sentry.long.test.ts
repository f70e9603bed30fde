/** Sentry reports for runs that are terminated, for child processes that are replaced, and for many concurrent runs. */
import { beforeEach, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { seededRandom } from '../../support/random.ts';
import { startSentrySink, type SentrySink } from '../../support/sentry-sink.ts';
import { until } from '../../support/until.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'sentry.mjs');
const TRACE = 'c'.repeat(32);

const redis = useRedis();
let sink: SentrySink;
let url: string;
let client: Celeriac;

beforeEach(async () => {
  sink = await startSentrySink();
  url = redis.freshDb();
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
});

const start = (args: readonly string[], settings = {}): Promise<RunningWorker> =>
  startWorker({ broker: url }, { app: APP, args, settings, env: { SINK_DSN: sink.dsn } });

/** Runs a task with a Sentry cron monitor that is named after it. */
async function run(task: string, ...args: unknown[]): Promise<void> {
  const headers = {
    'sentry-trace': `${TRACE}-${'d'.repeat(16)}-1`,
    'sentry-monitor-slug': task,
    'sentry-monitor-check-in-id': 'e'.repeat(32),
  };
  await (await client.sendTask(task, { args, headers })).get({ timeout: 120, propagate: false });
}

test.each(['async', 'threads', 'prefork'])(
  'the %s pool reports each failure to Sentry once, and closes its cron check-in',
  async (pool) => {
    const worker = await start(['-P', pool, '-c', '1'], { celeriacHideArguments: true });
    const hasChildren = pool !== 'async';
    await run('hang', 'ann');
    if (hasChildren) await run('die');
    await run('unstorable');
    await run('hooked', 'bob');
    expect(await worker.stop()).toBe(0);

    const errors = sink.errors.map(({ exception, user, extra }) => [exception.values.at(-1)?.type, user?.id, extra]);
    const job = (name: string): unknown => ({ 'celery-job': { task_name: name } });
    const expected = [
      // The scope of a run dies with its process.
      ['TimeLimitExceeded', hasChildren ? undefined : 'ann', job('hang')],
      ...(hasChildren ? [['WorkerLostError', undefined, job('die')]] : []),
      ['EncodeError', undefined, job('unstorable')],
      ['Error', 'bob', job('hooked')],
      ['Error', 'bob', job('hooked')],
    ];
    expect(errors.sort()).toEqual(expected.sort());
    expect(new Set(sink.errors.map(({ contexts }) => contexts.trace.trace_id))).toEqual(new Set([TRACE]));
    expect(sink.checkIns.map(({ monitor_slug: slug, status }) => `${slug} ${status}`).sort()).toEqual(
      [...(hasChildren ? ['die'] : []), 'hang', 'hooked', 'unstorable'].map((slug) => `${slug} error`),
    );
  },
);

test('a child process flushes its Sentry errors and spans before it is replaced', async () => {
  const worker = await start(['-P', 'prefork', '-c', '1', '--max-tasks-per-child', '1']);
  for (const text of ['one', 'two', 'three']) await run('fail', text);
  expect(await worker.stop()).toBe(0);
  expect(sink.errors.map(({ exception }) => exception.values[0]?.value).sort()).toEqual(['one', 'three', 'two']);
  // Sentry makes a span of each new connection, but none of celeriac's own Redis commands.
  const spans = sink.spans.filter(({ name }) => name !== 'redis-connect');
  expect(spans.map(({ name, status }) => `${name} ${status}`)).toEqual(Array(3).fill('fail error'));
});

test('identical errors from different runs all reach Sentry, with unchanged fingerprints', async () => {
  const worker = await start([]);
  const calls = [['decline'], ['decline', 'cards'], ['rethrow'], ['complain']] as const;
  for (const [task, ...args] of calls) for (const user of ['ann', 'bob']) await run(task, user, ...args);
  expect(await worker.stop()).toBe(0);
  const seen = sink.errors.map(({ exception, user, fingerprint }) => [
    exception.values.map(({ type, value }) => `${type}: ${value}`).join(', '),
    user?.id,
    fingerprint,
  ]);
  const expected = ['ann', 'bob'].flatMap((user) => [
    ['Error: declined', user, undefined],
    ['Error: declined', user, ['cards']],
    ['Error: refused, RangeError: no connection', user, undefined],
    // The repetition within the run is dropped.
    ['Error: slow', user, undefined],
  ]);
  expect(seen.sort()).toEqual(expected.sort());
});

test('without an initialized SDK, tasks run and the log has one warning', async () => {
  const app = join(APP, '..', 'sentry-without-sdk.mjs');
  const worker = await startWorker({ broker: url }, { app });
  for (const value of [1, 2]) expect(await (await client.sendTask('echo', { args: [value] })).get()).toBe(value);
  expect(await worker.stop()).toBe(0);
  expect(worker.output().match(/WARNING.*found no initialized @sentry\/node/g)).toHaveLength(1);
});

test('a worker shuts down even if Sentry does not respond', async () => {
  const worker = await start(['-P', 'prefork', '-c', '1']);
  sink.stall();
  await run('fail', 'unheard');
  expect(await worker.stop()).toBe(0);
});

test('1,000 concurrent tasks each report their own Sentry user', async () => {
  const random = seededRandom(37);
  const users = Array.from({ length: 1000 }, (_, i) => `user${i}`);
  await Promise.all(users.map((user) => client.sendTask('pay', { args: [user, random.below(100) / 1000] })));
  await start(['-c', '200']);
  await until('all errors have arrived', () => sink.errors.length >= users.length, 140_000);
  const seen = sink.errors.map(({ exception, user }) => [user?.id, exception.values[0]?.value].join(': '));
  expect(seen.sort()).toEqual(users.map((user) => `${user}: declined for ${user}`).sort());
  expect(new Set(sink.errors.map(({ contexts }) => contexts.trace.trace_id)).size).toBe(users.length);
});

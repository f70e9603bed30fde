import { expect, test } from '@jest/globals';
import { machineFindings, type MachineFacts } from '../../../../src/cli/doctor/machine.ts';
import { serverFindings, type ServerFacts } from '../../../../src/cli/doctor/server.ts';
import { resultTarget } from '../../../../src/backend/open.ts';
import { compressionFindings, settingsFindings } from '../../../../src/cli/doctor/settings.ts';
import { unackedFindings } from '../../../../src/cli/doctor/unacked.ts';
import { visibilityFindings, visibilityTimeouts } from '../../../../src/cli/doctor/visibility.ts';
import type { WorkerStats } from '../../../../src/client/control/replies.ts';
import { readInfo } from '../../../../src/redis/connection/server-info.ts';
import { Celeriac } from '../../../../src/index.ts';

const MIB = 1024 * 1024;
const MACHINE: MachineFacts = {
  pool: 'prefork',
  concurrency: 4,
  cpus: 4,
  memoryBytes: null,
  processBytes: 64 * MIB,
  heapLimitBytes: 200 * MIB,
};

test.each<[Partial<MachineFacts>, RegExp]>([
  [{}, /^$/u],
  [{ memoryBytes: 512 * MIB }, /^$/u],
  [{ memoryBytes: 320 * MIB }, /^$/u],
  [{ memoryBytes: 319 * MIB }, /^loses: 4 processes and their worker need about 320 MiB, and the container has 319:/u],
  [{ memoryBytes: 256 * MIB, pool: 'threads' }, /^loses: 4 threads and their worker/u],
  [{ memoryBytes: 256 * MIB, pool: 'async' }, /^$/u],
  [{ memoryBytes: 192 * MIB, pool: 'async' }, /^surprises: .* 200 MiB, .* --max-old-space-size=96"`$/u],
  [{ concurrency: 40 }, /^delays: 40 processes share 4 CPUs/u],
])('doctor reports the problems, if any, of a machine with %j', (facts, told) => {
  expect(texts(machineFindings({ ...MACHINE, ...facts }))).toMatch(told);
});

const SERVER: ServerFacts = {
  url: 'redis://r:6379/0',
  stores: 'tasks',
  info: readInfo('redis_version:7.2.4\r\nredis_mode:standalone\r\nrole:master'),
  persistence: 'log',
  hasFailedToSave: false,
  replicas: 0,
  replicasToWrite: 0,
  clockSkew: 0,
};

test.each<[Partial<ServerFacts>, RegExp]>([
  [{}, /^$/u],
  [{ persistence: null }, /^$/u],
  [{ persistence: 'snapshots' }, /^surprises: .*snapshots only/u],
  [{ persistence: 'none', stores: 'results' }, /^surprises: .*loses all results/u],
  [{ hasFailedToSave: true }, /^delays: .*could not write to its disk/u],
  [{ replicas: 1 }, /^surprises: .*min-replicas-to-write/u],
  [{ replicas: 1, replicasToWrite: 1 }, /^$/u],
  [{ clockSkew: 2 }, /^$/u],
  [{ clockSkew: -90.3 }, /^surprises: the clock of this machine is 90 s behind/u],
  [{ info: readInfo('redis_version:6.0.9') }, /^loses: .*is Redis 6\.0\.9; celeriac needs/u],
  [{ info: readInfo('') }, /^surprises: .*\+info$/u],
])('doctor reports the problems, if any, of a Redis server with %j', (facts, told) => {
  expect(texts(serverFindings({ ...SERVER, ...facts }))).toMatch(told);
});

test('doctor reports overdue unacknowledged tasks that were not requeued', () => {
  expect(texts(unackedFindings({ deadWorkers: 1, heldByDead: 0, overdue: 0 }))).toBe('');
  expect(texts(unackedFindings({ deadWorkers: 0, heldByDead: 0, overdue: 3 }))).toMatch(/^delays: 3 tasks were taken/u);
});

test('doctor names workers with different visibility timeouts, and assumes the default if none is reported', () => {
  const answer = (options: unknown): WorkerStats =>
    ({ broker: { transport_options: options } }) as unknown as WorkerStats;
  const byNode = visibilityTimeouts({ a: answer({ visibility_timeout: 90 }), b: answer({}), c: answer(null) });
  expect(texts(visibilityFindings(byNode, 3600))).toMatch(/^surprises: .*\(90 s: a; 3600 s: these settings, b, c\)/u);
  byNode.delete('a');
  expect(texts(visibilityFindings(byNode, 3600))).toBe('');
  expect(texts(visibilityFindings(byNode, 90))).toMatch(/differs from the one that this manager or command/u);
});

test('doctor warns about risky acknowledgement and prefetch settings, and about time limits above the visibility timeout', () => {
  const app = new Celeriac('shop', { taskTimeLimit: 7200 });
  // Do not read the test runner's environment variables as settings.
  app.configure({ env: {} });
  const tasks = [app.task('early', () => 1), app.task('late', { acksLate: true }, () => 1)].map(({ name }) =>
    app.registry.get(name),
  );
  const found = texts(
    settingsFindings({ config: app.config, warnings: [], tasks, storesJobs: true, visibilityTimeoutSeconds: 3600 }),
  ).split('\n');
  expect(found).toEqual([
    expect.stringMatching(/^surprises: .*Without it: early \(1 of 2\)$/u),
    expect.stringMatching(/^delays: .*4 tasks per slot.*worker_prefetch_multiplier to 1$/u),
    expect.stringMatching(/^surprises: task_time_limit \(7200 s\) is longer/u),
  ]);
  expect(
    texts(
      settingsFindings({
        config: app.config,
        warnings: [],
        tasks: [],
        storesJobs: true,
        visibilityTimeoutSeconds: 3600,
      }),
    ),
  ).toBe('');
});

test.each([
  ['names no job as lacking acksLate, unless it has turned that off', true, 'early (1 of 2)'],
  ['names jobs as lacking acksLate if the result backend cannot store them', false, 'job, early (2 of 2)'],
])('doctor %s', (_, storesJobs, names) => {
  const app = new Celeriac('shop');
  app.configure({ env: {} });
  app.task('job', { job: true }, () => 1);
  app.task('early', { job: true, acksLate: false }, () => 1);
  const tasks = ['job', 'early'].map((name) => app.registry.get(name));
  const facts = { config: app.config, warnings: [], tasks, storesJobs, visibilityTimeoutSeconds: 3600 };
  expect(texts(settingsFindings(facts))).toContain(`Without it: ${names}`);
});

test.each([
  ['gzip', 'redis://results', 1],
  [null, 'redis://results', 0],
  ['bzip2', 'redis://results', 0],
  ['gzip', 'redis://results?decode_responses=true', 0],
  ['gzip', 'db+sqlite:///results.db', 0],
])('result_compression %s with the backend %s has %i findings', (resultCompression, resultBackend, count) => {
  const { config } = new Celeriac('shop', { resultCompression, resultBackend });
  expect(compressionFindings(config, resultTarget(config))).toHaveLength(count);
});

function texts(findings: readonly { readonly cost: string; readonly text: string }[]): string {
  return findings.map(({ cost, text }) => `${cost}: ${text}`).join('\n');
}

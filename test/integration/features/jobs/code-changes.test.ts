/** Each row of docs/write/changing-jobs.md. All jobs wait side by side, and one deploy makes every edit. */
import { beforeAll, expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { Celeriac, JobManager, type TaskContext } from '../../../../src/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

type Handler = (task: TaskContext) => Promise<unknown>;

interface Row {
  readonly edit: string;
  /** Runs until it waits for the value `go`. */
  readonly before: Handler;
  /** Registers the edited task. */
  readonly after: (app: Celeriac, name: string) => unknown;
  /** Checks the job, which has been sent its value after the deploy. */
  readonly check: (id: string) => Promise<void>;
  readonly queue?: string;
}

const JOB = { bind: true, job: true } as const;
const server = useRedis();
const workerLog: string[] = [];
const ids = new Map<Row, string>();
const listedItems: string[] = [];
let url: string;
let client: Celeriac;
let manager: JobManager;

const go: Handler = (task) => task.waitFor('go');
const echo = (text: string) => client.signature('echo', { args: [text] });
const waitsOf = async (id: string) =>
  (await manager.getJob(id)).waiting?.steps
    .map(({ name }) => name)
    .toSorted()
    .join();
const waitsIn = (id: string, names: string) =>
  until(`the wait for ${names}`, async () => (await waitsOf(id)) === names);
const resultOf = (id: string): Promise<unknown> => client.asyncResult(id).get({ timeout: 60 });

/** Returns the results of the steps, after which it waits for `go`. */
const steps =
  (...list: Handler[]): Handler =>
  async (task) => {
    const results = [];
    for (const each of list) results.push(await each(task));
    await go(task);
    return results;
  };
const step =
  (name: string, result: unknown): Handler =>
  (task) =>
    task.step(name, () => result);
const call =
  (name: string, text: string): Handler =>
  (task) =>
    task.call(name, echo(text));
/** Its second item waits for `go`. */
const list =
  (name: string): Handler =>
  (task) =>
    task.step(name, () =>
      task.processWithCheckpoints([1, 2], (item) => (item === 1 ? listedItems.push(name) : go(task)), { every: 1 }),
    );
const payment =
  (timeout: number): Handler =>
  (task) =>
    task.waitFor('payment', { timeout }).catch(() => 'expired');
const becomes =
  (handler: Handler, options = {}): Row['after'] =>
  (app, name) =>
    app.task(name, { ...JOB, ...options }, handler);
const returns =
  (result: unknown): Row['check'] =>
  async (id) =>
    expect(await resultOf(id)).toEqual(result);

const ROWS: readonly Row[] = [
  {
    edit: 'reorder, wrap or remove finished steps',
    before: steps(step('a', 'old a'), step('b', 'old b'), step('c', 'old c')),
    after: becomes(steps(step('c', 'new'), (task) => task.step('outer', () => step('a', 'new')(task)))),
    check: returns(['old c', 'old a']),
  },
  {
    edit: 'turn a finished step into a call',
    before: steps(step('a', 'old')),
    after: becomes(steps(call('a', 'new'))),
    check: returns(['old']),
  },
  {
    edit: 'change what a step returns',
    before: steps(step('a', 'old')),
    after: becomes(steps(step('a', { text: 'new' }))),
    check: returns(['old']),
  },
  {
    edit: 'rename a step or call',
    before: steps(step('charge', 'old'), call('mail', 'old')),
    after: becomes(steps(step('pay', 'new'), call('notify', 'new'))),
    check: async (id) => {
      expect(await resultOf(id)).toEqual(['new', 'new']);
      const warnings = workerLog.filter((line) => line.includes('"pay" has run'));
      expect(warnings).toEqual([expect.stringContaining('the finished step "charge"')]);
    },
  },
  {
    edit: "add a step before the job's position",
    before: steps(step('cycle 1', 'old'), step('cycle 2', 'old')),
    after: becomes(
      steps(...[1, 2].flatMap((n) => [step(`cycle ${n}`, 'new'), step(`added ${n}`, 'new')]), async (task) =>
        (await task.startVersion()) >= 2 ? step('guarded', 'new')(task) : 'skipped',
      ),
      { version: 2 },
    ),
    check: returns(['old', 'new', 'old', 'new', 'skipped']),
  },
  {
    edit: 'rename the step around an unfinished list',
    before: list('old'),
    after: becomes(list('new')),
    check: async (id) => {
      await expect(resultOf(id)).rejects.toThrow('"go"');
      expect(listedItems).toEqual(['old', 'new']);
    },
  },
  {
    edit: 'add an earlier wait, or rename a past one',
    before: steps((task) => task.sleep('past', 0)),
    after: becomes(steps((task) => Promise.all([task.sleep('renamed', 3600), task.waitFor('added')]))),
    check: async (id) => {
      await waitsIn(id, 'added,renamed');
      expect(workerLog.filter((line) => /the new step "(added|renamed)" has run/u.test(line))).toEqual([]);
    },
  },
  {
    edit: 'rename or remove an open wait',
    before: (task) => task.waitFor('old'),
    after: becomes((task) => go(task).then(() => task.waitFor('new'))),
    check: async (id) => {
      expect(await manager.sendToJob(id, 'go', true)).toMatchObject({ isAwaited: false });
      expect(await waitsOf(id)).toBe('old');
      await manager.pauseJob(id);
      await until('the pause', async () => (await manager.getJob(id)).state === 'PAUSED');
      const resumed = await manager.resumeJob(id);
      await waitsIn(resumed, 'new');
      await manager.sendToJob(id, 'old', 'ignored');
      await manager.sendToJob(id, 'new', true);
      expect(await resultOf(resumed)).toBe(true);
    },
  },
  {
    edit: 'change the duration or timeout of an open wait',
    before: (task) => Promise.all([go(task), task.sleep('a', 3600), task.waitFor('b', { timeout: 3600 })]),
    after: becomes((task) => Promise.all([go(task), task.sleep('a', 0), task.waitFor('b', { timeout: 0.001 })])),
    check: (id) => waitsIn(id, 'a,b'),
  },
  {
    edit: 'replace a race of `waitFor` and `sleep` with a `timeout` and `default`',
    before: steps((task) => Promise.race([task.waitFor('approval'), task.sleep('deadline', 0)])),
    after: becomes(steps((task) => task.waitFor('approval', { timeout: 0.001, default: 'expired' }))),
    check: async (id) => {
      await waitsIn(id, 'approval');
      await manager.sendToJob(id, 'approval', 'late');
      expect(await resultOf(id)).toEqual(['late']);
    },
  },
  {
    edit: 'remove a step whose function catches the timeout of a `waitFor`',
    before: steps((task) => task.step('outer', () => payment(0.001)(task))),
    after: becomes(steps(payment(3600))),
    check: async (id) => {
      await waitsIn(id, 'payment');
      await manager.sendToJob(id, 'payment', 'late');
      expect(await resultOf(id)).toEqual(['late']);
    },
  },
  {
    edit: 'change the task or arguments of a call',
    before: steps(call('a', 'old'), call('b', 'old')),
    after: becomes(steps(call('a', 'new'), (task) => task.call('b', client.signature('another')))),
    check: async (id) => {
      expect(await resultOf(id)).toEqual(['old', 'old']);
      const lines = (await manager.getJobLogs(id)).map(({ message }) => message);
      expect(lines).toContainEqual(expect.stringContaining('step "a" calls echo with other arguments'));
    },
  },
  {
    edit: 'add a required parameter, or tighten the schema',
    before: go,
    after: (app, name) => app.task(name, JOB, (task, reason: string) => go(task).then(() => reason)),
    check: (id) => expect(resultOf(id)).rejects.toThrow('reason'),
  },
  {
    edit: 'rename the task',
    before: go,
    after: (app) => app.task('renamed', JOB, go),
    check: async (id) => {
      await until('the dead letter', () => client.deadLetters.get(id));
    },
  },
  {
    edit: 'move the task to another queue',
    queue: 'old',
    before: go,
    after: becomes(go, { queue: 'celery' }),
    check: async (id) => {
      expect(await client.why(id)).toMatchObject({ queue: 'old' });
      expect(await manager.getJob(id)).toMatchObject({ status: 'running' });
      await work('old', defineAfter);
      expect(await resultOf(id)).toBe(true);
    },
  },
];

const nameOf = (row: Row): string => `job${ROWS.indexOf(row)}`;
const defineBefore = (app: Celeriac) => ROWS.map((row) => app.task(nameOf(row), JOB, row.before));
const defineAfter = (app: Celeriac) => ROWS.map((row) => row.after(app, nameOf(row)));

async function work(queue: string, define: (app: Celeriac) => unknown) {
  // A short memory of peers, so that an unknown task fails without the usual 15 seconds of grace.
  const settings = { brokerUrl: url, resultBackend: url, taskDefaultQueue: queue, celeriacNeighbourMemory: 1 };
  const app = autoClose(new Celeriac('jobs', settings));
  app.configure({ logger: keepingLogger(workerLog) });
  app.task('echo', (text: string) => text);
  define(app);
  const worker = testWorker(app, { nodename: `${queue}@h`, concurrency: 20 });
  await worker.start();
  return worker;
}

beforeAll(async () => {
  url = server.freshDb();
  client = autoClose(new Celeriac('jobs', { brokerUrl: url, resultBackend: url }));
  manager = autoClose(new JobManager(client));
  const workers = await Promise.all(['celery', 'old'].map((queue) => work(queue, defineBefore)));
  for (const row of ROWS) ids.set(row, await manager.createJob(nameOf(row), { queue: row.queue ?? 'celery' }));
  for (const id of ids.values())
    await until('the wait for a value', async () => /go|old/u.test((await waitsOf(id)) ?? ''));
  await Promise.all(workers.map((worker) => worker.stop()));
  await work('celery', defineAfter);
  for (const id of ids.values()) await manager.sendToJob(id, 'go', true);
}, 120_000);

test.each(ROWS)('a job in flight does what the manual says if you $edit', (row) => row.check(ids.get(row) as string));

test("each row of the manual's table has a test", () => {
  const page = readFileSync(new URL('../../../../docs/write/changing-jobs.md', import.meta.url), 'utf8');
  const edits = [...page.matchAll(/^\| (.+?) \|/gmu)].map(([, edit]) => edit).slice(2);
  expect(edits).toEqual(ROWS.map(({ edit }) => edit));
});

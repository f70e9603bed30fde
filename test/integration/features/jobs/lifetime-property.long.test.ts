/**
 * A generated job has the same outcome and effects, whether it is held up for a second or for several times every
 * lifetime, and none of its keys remains after its retention. CELERIAC_TEST_SEED selects other jobs.
 */
import { expect, jest, test } from '@jest/globals';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { Celeriac, chain, chord, JobManager, type TaskContext } from '../../../../src/index.ts';
import { Renewals } from '../../../../src/features/jobs/upkeep/renewals.ts';
import { autoClose, onCleanup, useRedis } from '../../../support/fixture.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { seededRandom, type Random } from '../../../support/random.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const server = useRedis();
const seed = Number(process.env['CELERIAC_TEST_SEED'] ?? 1);
const JOB = { bind: true, job: true } as const;
const LIFETIME = 5;
const LIFETIMES = {
  resultExpires: LIFETIME,
  celeriacCheckpointExpires: LIFETIME,
  celeriacJobMetaExpires: LIFETIME,
  celeriacJobPauseExpires: LIFETIME,
  celeriacJobLogExpires: LIFETIME,
};
const HOLDS = ['wait', 'paused-queue', 'limit', 'pause', 'stopped-workers'] as const;
/** The first is the reference. */
const PLAYS = [{ hold: 'wait', seconds: 1 }, ...HOLDS.map((hold) => ({ hold, seconds: 4 * LIFETIME }))] as const;
const FORMS = ['alone', 'chain', 'chord', 'alone-failing', 'chain-failing'] as const;

type Part =
  | { kind: 'step' | 'task' | 'job' | 'sleep' | 'caught' }
  | { kind: 'sequence' | 'all' | 'nested' | 'list'; parts: Part[] };

interface Program {
  readonly form: (typeof FORMS)[number];
  readonly before: Part;
  readonly beside: 'task' | 'job';
  readonly after: Part;
}

function randomPart(random: Random, depth: number): Part {
  if (depth <= 0) return { kind: random.pick(['step', 'step', 'task', 'job', 'sleep', 'caught'] as const) };
  const parts = Array.from({ length: 2 }, () => randomPart(random, depth - 1 - random.below(2)));
  return { kind: random.pick(['sequence', 'all', 'nested', 'list'] as const), parts };
}

/**
 * Records when the results of each job's children are renewed, and returns a function that describes the gaps. A gap of
 * LIFETIME loses a result. If all jobs have it, a round was slow. If only one has, the upkeep has skipped that job.
 */
function watchRenewals(): () => string {
  const startedAt = Date.now();
  const stalls = monitorEventLoopDelay();
  const parents = new WeakMap<Renewals, string[]>();
  const times = new Map<string, number[]>();
  const { addChildren, renew } = Object.getOwnPropertyDescriptors(Renewals.prototype);
  jest.spyOn(Renewals.prototype, 'addChildren').mockImplementation(async function (this: Renewals, id) {
    const hasChildren = (await addChildren.value?.call(this, id)) === true;
    if (hasChildren) parents.set(this, [...(parents.get(this) ?? []), id]);
    return hasChildren;
  });
  jest.spyOn(Renewals.prototype, 'renew').mockImplementation(async function (this: Renewals) {
    await renew.value?.call(this);
    for (const id of parents.get(this) ?? []) times.set(id, [...(times.get(id) ?? []), Date.now() - startedAt]);
  });
  stalls.enable();
  onCleanup(() => {
    stalls.disable();
    jest.restoreAllMocks();
  });
  return () =>
    [
      `Results expire after ${LIFETIME * 1000} ms. The longest stall of the event loop took ${Math.round(stalls.max / 1e6)} ms.`,
      ...[...times].map(([id, all]) => {
        const gaps = all.slice(1).map((time, i) => time - (all[i] as number));
        return `${id}: renewed from ${all[0]} to ${all.at(-1)} ms, with gaps of ${gaps.join(', ')}`;
      }),
    ].join('\n');
}

test(`a long hold-up changes neither outcomes nor effects, and leaves no keys (seed ${seed})`, async () => {
  const url = server.freshDb();
  const describeRenewals = watchRenewals();
  const lines: string[] = [];
  const newApp = (log = lines): Celeriac => {
    const created = new Celeriac('lifetime', { brokerUrl: url, resultBackend: url, ...LIFETIMES });
    created.configure({ logger: keepingLogger(log) });
    return autoClose(created);
  };
  const app = newApp();
  const manager = autoClose(new JobManager(app));
  const effects = new Map<string, string[]>();
  const outcomes = new Map<string, unknown>();
  /** The children beside the wait end only once their parents are held up. */
  const heldUp = new Set<string>();
  const effect = (name: string, label: string): string => {
    effects.set(name, [...(effects.get(name) ?? []), label]);
    return label;
  };
  const childEffect = async (name: string, label: string): Promise<string> => {
    if (label === 'beside') await until('the hold-up', () => heldUp.has(name));
    if (effect(name, label).endsWith('!')) throw new RangeError(label);
    return label;
  };
  app.task('task', { acksLate: true }, childEffect);
  app.task('job', JOB, (task, name: string, label: string) => task.step('work', () => childEffect(name, label)));
  const call = (task: TaskContext, kind: string, name: string, label: string): Promise<unknown> =>
    task.call(label, (task.app as Celeriac).signature(kind, { args: [name, label] }));
  const sibling = app.task('sibling', () => 'sibling');
  const last = app.task(
    'last',
    (result: unknown, name: string) => void outcomes.set(name, [result, effect(name, 'last')]),
  );

  async function run(task: TaskContext, name: string, part: Part, path: string): Promise<unknown> {
    if (!('parts' in part)) {
      if (part.kind === 'step') return task.step(path, () => effect(name, path));
      if (part.kind === 'sleep') return task.sleep(path, 0.2).then(() => path);
      if (part.kind === 'caught') return call(task, 'job', name, `${path}!`).catch(() => 'caught');
      return call(task, part.kind, name, path);
    }
    const each = (index: number) => run(task, name, part.parts[index] as Part, `${path}.${index}`);
    const inOrder = async () => [await each(0), await each(1)];
    if (part.kind === 'all') return Promise.all([each(0), each(1)]);
    if (part.kind === 'sequence') return inOrder();
    if (part.kind === 'nested') return task.step(path, inOrder);
    return task.step(path, async () => (await task.processWithCheckpoints([0, 1], each, { collect: true })).results);
  }

  async function handler(task: TaskContext, name: string, { form, before, beside, after }: Program): Promise<unknown> {
    const first = await run(task, name, before, 'before');
    const held = await Promise.all([call(task, beside, name, 'beside'), task.waitFor('go')]);
    await task.step('check', () => {
      const hasFailed = effects.get(name)?.includes('check');
      effect(name, 'check');
      if (form.endsWith('failing') && hasFailed !== true) throw new RangeError('not yet');
    });
    const result = [first, held, await run(task, name, after, 'after')];
    if (form.startsWith('alone')) outcomes.set(name, result);
    return result;
  }

  const work = async (queues: string[], own = app) => {
    const nodename = `${queues[0]}@h`;
    const worker = testWorker(own, {
      nodename,
      concurrency: 200,
      queues: own.queues.select({ nodename, include: queues }),
    });
    await worker.start();
    return worker;
  };
  /** A worker closes its app when it stops. */
  const workAlone = (queue: string, log = lines) => {
    const own = newApp(log);
    own.task(queue, JOB, (task, name: string, program: Program) => handler(task, name, program));
    return work([queue], own);
  };
  const stoppedLines: string[] = [];
  const random = seededRandom(seed);
  const programs = FORMS.map((form): Program => ({
    form,
    before: randomPart(random, 2),
    beside: random.pick(['task', 'job'] as const),
    after: randomPart(random, 1),
  }));
  const groups = PLAYS.map(({ hold, seconds }) => {
    const queue = `${hold}-${seconds}`;
    const released = Promise.withResolvers<null>();
    let blockers = 0;
    const options = { ...JOB, queue, ...(hold === 'limit' && { limits: { concurrency: FORMS.length } }) };
    const job = app.task(queue, options, (task, name: string, program: Program | null) => {
      if (program !== null) return handler(task, name, program);
      blockers += 1;
      return released.promise;
    });
    const jobs = programs.map((program) => ({ id: `${queue}-${program.form}`, program }));
    return {
      hold,
      seconds,
      queue,
      job,
      jobs,
      release: () => released.resolve(null),
      isBlocked: () => blockers === FORMS.length,
    };
  });
  await manager.start();
  await work(['celery', ...groups.flatMap(({ hold, queue }) => (hold === 'stopped-workers' ? [] : queue))]);

  type Group = (typeof groups)[number];

  async function begin({ hold, queue, job, jobs }: Group): Promise<void> {
    const forAll = (act: (id: string) => Promise<unknown>) => Promise.all(jobs.map(({ id }) => act(id)));
    const own = hold === 'stopped-workers' ? await workAlone(queue, stoppedLines) : undefined;
    for (const { id, program } of jobs) {
      const signature = job.s(id, program).set({ taskId: id });
      if (program.form === 'chord') await chord([sibling.s(), signature], last.s(id)).applyAsync();
      else await (program.form.startsWith('chain') ? chain(signature, last.s(id)) : signature).applyAsync();
    }
    await forAll((id) =>
      until(`the wait of ${id}`, async () =>
        (await manager.findJob(id))?.waiting?.steps.some(({ name }) => name === 'go'),
      ),
    );
    if (own !== undefined) {
      lines.push(...stoppedLines.splice(0));
      await own.stop();
    }
  }

  async function play({ hold, seconds, queue, job, jobs, release, isBlocked }: Group): Promise<void> {
    const forAll = (act: (id: string) => Promise<unknown>) => Promise.all(jobs.map(({ id }) => act(id)));
    if (hold === 'paused-queue') await app.control.pauseQueue(queue);
    if (hold === 'limit') await forAll(() => job.delay('', null)).then(() => until('the limit', isBlocked));
    if (hold === 'pause') {
      await forAll((id) => manager.pauseJob(id));
      await forAll((id) => until('the pause', async () => (await manager.getJob(id)).state === 'PAUSED'));
    }
    for (const { id } of jobs) heldUp.add(id);
    if (hold !== 'wait') await forAll((id) => manager.sendToJob(id, 'go', true));
    await sleep(seconds * 1000);
    release();
    if (hold === 'wait') await forAll((id) => manager.sendToJob(id, 'go', true));
    if (hold === 'paused-queue') await app.control.resumeQueue(queue);
    if (hold === 'pause') await forAll((id) => manager.resumeJob(id));
    if (hold === 'stopped-workers') await workAlone(queue);
    await forAll(async (id) => {
      if (id.endsWith('failing')) {
        await until(`the failure of ${id}`, async () => (await manager.getJob(id)).status === 'failed');
        await manager.resumeJob(id);
      }
      await until(`the end of ${id}`, () => outcomes.has(id));
    });
  }

  try {
    // The groups begin one after another. All at once would keep the only event loop so busy that, on a loaded machine, a
    // round of the upkeep takes longer than LIFETIME.
    let begun = Promise.resolve();
    await Promise.all(groups.map((group) => (begun = begun.then(() => begin(group))).then(() => play(group))));
    for (const { hold, jobs } of groups.slice(1)) {
      const seen = (id: string) => ({ outcome: outcomes.get(id), effects: effects.get(id)?.toSorted() });
      for (const { id, program } of jobs)
        expect({ hold, program, ...seen(id) }).toEqual({ hold, program, ...seen(`wait-1-${program.form}`) });
    }
  } catch (cause) {
    const problems = lines.filter((line) => /^(?:ERROR|WARNING)(?!.*RangeError)/u.test(line));
    throw new Error([...problems, describeRenewals()].join('\n'), { cause });
  }
  // A stop may interrupt a round of the upkeep, which the worker notes at the level DEBUG.
  lines.push(...stoppedLines.filter((line) => !/^DEBUG .* could not be checked$/u.test(line)));
  expect(lines.filter((line) => /is gone|are gone|could not be/u.test(line))).toEqual([]);
  const remaining = async () =>
    ((await app.broker.command('KEYS', '*')) as string[]).filter((key) =>
      /^(?:job:|checkpoint:|celery-task-meta-|celeriac:job[:-]|celeriac:jobs:kept)/u.test(key),
    );
  await until('the retention', async () => (await remaining()).length === 0, 10_000 * LIFETIME).catch(() => undefined);
  expect(await remaining()).toEqual([]);
}, 240_000);

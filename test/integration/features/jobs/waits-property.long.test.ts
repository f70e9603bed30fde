/**
 * A generated job has the same outcome and the same effects whether its waits end at once or each one suspends it, also
 * if it replaces itself, or its first message arrives again. A call that follows its outcome always runs.
 * CELERIAC_TEST_SEED selects other jobs.
 */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { STANDARD_KEYS } from '../../../../src/features/jobs/store/format/keys.ts';
import { Celeriac, JobConflictError, JobManager, type Job } from '../../../../src/index.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { startWorker } from '../../../support/processes.ts';
import { Proxy } from '../../../support/proxy.ts';
import { seededRandom, type Random } from '../../../support/random.ts';
import { releasedApp, testWithRelease } from '../../../support/released.ts';
import { endLeases } from '../../../support/time-passes.ts';
import { resumeRepeating } from '../../../support/resume.ts';
import { until } from '../../../support/until.ts';

const server = useRedis();
const module = join(import.meta.dirname, '../../../fixtures/apps/waits.mjs');
const seed = Number(process.env['CELERIAC_TEST_SEED'] ?? 1);
const TIMEOUT_MS = 300_000;

type Part = Record<string, unknown>;

interface Grammar {
  readonly leaves: readonly string[];
  readonly blocks: readonly string[];
  /** The most attempts of a step in a loop that catches its errors. */
  readonly attempts: number;
}

const ALL: Grammar = {
  leaves: ['step', 'step', 'call', 'call', 'sleep', 'value', 'timeout', 'race', 'retried', 'branch'],
  blocks: ['sequence', 'nested', 'all', 'settled', 'try', 'try', 'list', 'cursor'],
  attempts: 3,
};
/** Catches no errors but timeouts, since a retry repeats all other failed steps. */
const UNCAUGHT: Grammar = {
  leaves: ['step', 'call', 'sleep', 'value', 'timeout', 'timeout', 'race', 'retried'],
  blocks: ['sequence', 'sequence', 'nested', 'all', 'list', 'cursor'],
  attempts: 1,
};

/** Has no values, which a later call under the same id would receive from an earlier one. */
const WITHOUT_VALUES: Grammar = { ...ALL, leaves: ['step', 'step', 'call', 'sleep', 'retried'] };

/** Branches that run side by side fail only under `allSettled`, because the others would race with the failure. */
function randomPart(random: Random, depth: number, mayFail: boolean, grammar = ALL): Part {
  if (depth <= 0) {
    const kind = random.pick(grammar.leaves);
    const attempts = kind === 'step' || kind === 'call' ? 1 + random.below(grammar.attempts) : 1;
    const failures = kind === 'step' || kind === 'call' ? random.below(attempts + Number(mayFail)) : 0;
    const tries = 2 + random.below(2);
    return {
      ...{ kind, attempts, failures, delayMs: random.pick([0, 0, 0, 20, 150]) },
      ...(kind === 'retried' && { tries, refusals: random.below(tries + Number(mayFail)) }),
      ...(kind === 'race' && { isSentEarly: random.below(3) === 0 }),
    };
  }
  const kind = random.pick(grammar.blocks);
  const concurrency = random.pick([1, 3]);
  const isParallel = kind === 'all' || ((kind === 'list' || kind === 'cursor') && concurrency > 1);
  const parts = Array.from({ length: kind === 'try' ? 3 : 2 + random.below(2) }, (_, index) => {
    const isCaught = kind === 'settled' || (kind === 'try' && index === 0);
    return randomPart(random, depth - 1 - random.below(2), isCaught || (mayFail && !isParallel), grammar);
  });
  return { kind, parts, concurrency };
}

/** Makes every second job replace itself between two or three parts. */
function randomProgram(random: Random, n: number, depth: number, mayFail: boolean, grammar = ALL): Part {
  if (n % 2 === 0) return randomPart(random, depth, mayFail, grammar);
  const parts = Array.from({ length: 2 + random.below(2) }, () => randomPart(random, depth - 1, mayFail, grammar));
  return { kind: 'cycles', parts };
}

/** Makes the job wait for the test before a random leaf. */
function withHold(random: Random, part: Part): Part {
  const parts = part['parts'] as Part[] | undefined;
  if (parts === undefined) return { ...part, heldBy: random.pick(['value', 'call']) };
  const inner = random.pick(parts);
  return { ...part, parts: parts.map((each) => (each === inner ? withHold(random, each) : each)) };
}

/** Adds a step that fails once, at the end of a random block. */
function withStumble(random: Random, part: Part, cure: string): Part {
  const parts = part['parts'] as Part[];
  const inner = random.pick([undefined, ...parts.filter((each) => 'parts' in each)]);
  if (inner === undefined) return { ...part, parts: [...parts, { kind: 'stumble', cure, attempts: 1, delayMs: 0 }] };
  return { ...part, parts: parts.map((each) => (each === inner ? withStumble(random, each, cure) : each)) };
}

const outcomeOf = ({ status, result, error }: Job): unknown =>
  status === 'failed' ? (/refused \S+#\d/u.exec(error?.message ?? '')?.[0] ?? error) : { status, result };
const hasEnded = ({ status }: Job): boolean => ['completed', 'failed', 'cancelled'].includes(status);
const effectsIn = (log: string[]): string[] => log.filter((line) => /^(?:does|fails) /u.test(line)).sort();
/** Returns the effects of steps and children that came after the handler had seen their result. */
const repeatedIn = (log: string[]): string[] =>
  log.filter((line, at) => line.startsWith('stored') && log.includes(line.replace('stored', 'does'), at));

async function open(programs: Part[], args: string[], env = {}) {
  const url = server.freshDb();
  const [port, proxy] = [testPort(url), await Proxy.start(url)];
  const app = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  const manager = autoClose(new JobManager(app));
  const start = (release = {}) =>
    startWorker({ broker: proxy.url }, { app: module, args, env: { ...env, EFFECTS_URL: url }, ...release });
  const logOf = (name: string) => port.command('LRANGE', `did:${name}`, 0, -1) as Promise<string[]>;
  const send = (name: string, program: Part, isInstant: boolean) =>
    manager.createJob('waits.program', { args: [name, program, isInstant] });
  const ended = async (id: string): Promise<Job> => {
    await until(`job ${id}`, async () => hasEnded(await manager.getJob(id)), TIMEOUT_MS - 30_000);
    return manager.getJob(id);
  };
  const worker = await start();
  const references = await Promise.all(programs.map((program, n) => send(`instant ${n}`, program, true)));
  const jobs = [];
  for (const [n, program] of programs.entries()) {
    const outcome = outcomeOf(await ended(references[n] as string));
    const expected = { outcome, effects: effectsIn(await logOf(`instant ${n}`)) };
    jobs.push({ name: `job ${n}`, program, expected, id: '' });
  }
  for (const job of jobs) job.id = await send(job.name, job.program, false);
  return { app, manager, port, proxy, worker, start, jobs, logOf, ended };
}

test.each([
  ['async', 24, '20'],
  ['threads', 5, '2'],
  ['prefork', 5, '2'],
])(
  `in pool %s, suspensions and a copy of the first message change neither outcomes nor effects (seed ${seed})`,
  async (pool, count, slots) => {
    const random = seededRandom(seed + pool.length);
    const programs = Array.from({ length: count }, (_, n) => withHold(random, randomProgram(random, n, 3, true)));
    const { app, manager, port, jobs, logOf, ended, worker } = await open(programs, ['-P', pool, '-c', slots]);
    /** Resolves to false if the job fails before its hold. */
    const sendCopy = async ({ id, name, program }: (typeof jobs)[number]): Promise<boolean> => {
      let job = await manager.getJob(id);
      const hold = () => job.waiting?.steps.find((step) => step.name === 'hold');
      await until('the hold', async () => hasEnded((job = await manager.getJob(id))) || hold(), TIMEOUT_MS / 2);
      if (hasEnded(job)) return false;
      await app.sendTask('waits.program', { args: [name, program, false], taskId: id });
      const isParked = async () => String(await port.command('HKEYS', STANDARD_KEYS.record(id))).includes('copy:');
      await until('the copy to stop', () => worker.output().includes(`[${id}] was sent twice`) || isParked());
      const holder = hold()?.taskId ?? id;
      await until('the holder', () => manager.findJob(holder));
      await manager.sendToJob(holder, 'hold', true);
      return true;
    };
    const copies = (await Promise.all(jobs.map(sendCopy))).filter(Boolean);
    expect(copies.length).toBeGreaterThan(0);
    await Promise.all(jobs.map(({ id }) => ended(id)));
    await until('no message to be left', async () => (await port.command('EXISTS', 'celery', 'unacked')) === 0);
    for (const { id, name, program, expected } of jobs) {
      const outcome = outcomeOf(await ended(id));
      expect({ program, outcome, effects: effectsIn(await logOf(name)) }).toEqual({ program, ...expected });
    }
    expect(worker.output().match(/waits\.program\S+ waits in step/gu)?.length).toBeGreaterThan(count);
    expect(worker.output()).not.toMatch(/waits\.program\S+ retry/u);
  },
  TIMEOUT_MS,
);

test(
  `a job that is sent again as soon as its outcome is visible runs again, beside a busy worker (seed ${seed})`,
  async () => {
    const random = seededRandom(seed + 500);
    const programs = Array.from({ length: 12 }, (_, n) => randomProgram(random, n, 1, true, WITHOUT_VALUES));
    const { app, jobs, start, worker } = await open(programs, ['-c', '20']);
    const other = await start({ args: ['-c', '20', '-n', 'busy@%h', '-Q', 'celery,busy'] });
    await app.sendTask('waits.compute', { queue: 'busy' });
    const CALLS = 4;
    const sendAgain = async ({ id, name, program }: (typeof jobs)[number]): Promise<unknown> => {
      for (let calls = 1; ; calls += 1) {
        const result = app.asyncResult(id);
        await result.get({ timeout: 120, propagate: false });
        if (calls === CALLS) return result.state();
        await result.forget();
        await app.sendTask('waits.program', { args: [name, program, false], taskId: id });
      }
    };
    // Each result was forgotten, so only a further run can have stored the next one.
    expect(new Set(await Promise.all(jobs.map(sendAgain)))).toContain('SUCCESS');
    expect(worker.output() + other.output()).not.toContain('was sent twice');
  },
  TIMEOUT_MS,
);

test(
  `kills change no outcome, and repeat no stored step (seed ${seed})`,
  async () => {
    const random = seededRandom(seed + 100);
    const programs = Array.from({ length: 12 }, (_, n) => randomProgram(random, n, 3, true));
    // Without this setting, a child runs again if a kill falls between its result and its acknowledgment, as in Celery.
    const env = { CELERY_WORKER_DEDUPLICATE_SUCCESSFUL_TASKS: 'true' };
    const { jobs, logOf, ended, port, start, worker: first } = await open(programs, ['-c', '20'], env);
    const lines = async () => (await Promise.all(jobs.map(({ name }) => logOf(name)))).flatMap(effectsIn).length;
    const total = jobs.flatMap(({ expected }) => expected.effects).length;
    let worker = first;
    for (const share of [0.2, 0.5]) {
      await until('some effects', async () => (await lines()) >= share * total, TIMEOUT_MS / 3);
      await worker.kill();
      await endLeases(port);
      worker = await start();
    }
    for (const { id, name, program, expected } of jobs) {
      const [outcome, log] = [outcomeOf(await ended(id)), await logOf(name)];
      const seen = { program, outcome, effects: [...new Set(effectsIn(log))], repeated: repeatedIn(log) };
      expect(seen).toEqual({ program, ...expected, repeated: [] });
    }
  },
  TIMEOUT_MS,
);

test(
  `one transient failure, and a retry or resume, change neither outcomes nor effects (seed ${seed})`,
  async () => {
    const random = seededRandom(seed + 300);
    const cures = Array.from({ length: 16 }, (_, n) => (n % 2 === 0 ? 'retry' : 'resume'));
    const programs = cures.map((cure, n) =>
      withStumble(random, randomProgram(random, n >> 1, 2, false, UNCAUGHT), cure),
    );
    const { jobs, logOf, ended, manager, port } = await open(programs, ['-c', '20']);
    const check = async ({ id, name, program, expected }: (typeof jobs)[number], n: number): Promise<void> => {
      const first = await ended(id);
      const outcome = outcomeOf(cures[n] === 'retry' ? first : await ended(await resumeRepeating(manager, id)));
      expect({ program, outcome, effects: effectsIn(await logOf(name)) }).toEqual({ program, ...expected });
      expect(await port.command('EXISTS', `stumbled:${name}`)).toBe(1);
    };
    await Promise.all(jobs.map(check));
  },
  TIMEOUT_MS,
);

testWithRelease(
  `a worker of 2.0.0 and a current one continue each other's jobs (seed ${seed})`,
  async () => {
    const random = seededRandom(seed + 400);
    const programs = Array.from({ length: 10 }, (_, n) => randomProgram(random, n, 3, true));
    const released = await releasedApp(module);
    const { jobs, logOf, ended, start, worker: first } = await open(programs, ['-c', '20']);
    const lines = async () => (await Promise.all(jobs.map(({ name }) => logOf(name)))).flatMap(effectsIn).length;
    const total = jobs.flatMap(({ expected }) => expected.effects).length;
    let worker = first;
    for (const [share, next] of [
      [0.2, released],
      [0.6, {}],
    ] as const) {
      await until('some effects', async () => (await lines()) >= share * total, TIMEOUT_MS / 3);
      await worker.stop();
      worker = await start(next);
    }
    for (const { id, name, program, expected } of jobs) {
      const outcome = outcomeOf(await ended(id));
      expect({ program, outcome, effects: effectsIn(await logOf(name)) }).toEqual({ program, ...expected });
    }
  },
  TIMEOUT_MS,
);

test(
  `an operator and an outage repeat no finished step or successful child (seed ${seed})`,
  async () => {
    const random = seededRandom(seed + 200);
    const programs = Array.from({ length: 12 }, (_, n) => {
      const broken = { kind: 'broken', of: n % 2 === 0 ? 'job' : 'task', attempts: 1, delayMs: 0 };
      return { kind: 'sequence', parts: [randomPart(random, 2, false), broken, randomPart(random, 2, false)] };
    });
    const { app, manager, port, proxy, jobs, logOf } = await open(programs, ['-c', '20']);
    const actions = new Set<string>();
    /** The operator acts when a job has this many lines in its log. */
    const plans = jobs.map((job, n) => ({
      job,
      isDone: false,
      pausesAt: [1 + random.below(6), 8 + random.below(20)],
      cancelsAt: n % 6 === 5 ? 2 + random.below(4) : Infinity,
      repairsChild: n % 4 < 2,
    }));
    const operate = async (plan: (typeof plans)[number]): Promise<void> => {
      const { job } = plan;
      const [{ status, steps = [] }, { length }] = await Promise.all([manager.getJob(job.id), logOf(job.name)]);
      actions.add(status);
      plan.isDone = status === 'completed' || (status === 'cancelled' && (await app.asyncResult(job.id).ready()));
      if (plan.isDone) await port.command('RPUSH', `did:${job.name}`, 'ended');
      else if (status === 'failed') {
        const child = steps.find(({ name }) => name === 'r.1')?.taskId as string;
        await port.command('SET', `fixed:${job.name}`, '1');
        const isJob = (job.program['parts'] as Part[])[1]?.['of'] === 'job';
        if (plan.repairsChild) await (isJob ? resumeRepeating(manager, child) : app.history.rerun(child));
        job.id = await resumeRepeating(manager, job.id);
      } else if (length >= plan.cancelsAt) await manager.cancelJob(job.id);
      else if (status === 'paused') job.id = await manager.resumeJob(job.id);
      else if (length >= (plan.pausesAt[0] ?? Infinity))
        await manager.pauseJob(job.id).then(() => plan.pausesAt.shift());
    };
    let outages = 0;
    await until(
      'all jobs to end',
      async () => {
        const open = plans.filter(({ isDone }) => !isDone);
        for (const plan of open)
          await operate(plan).catch((error: unknown) => {
            // The job has ended since it was read.
            if (!(error instanceof JobConflictError)) throw error;
          });
        // An outage lasts for one round of the operator.
        const isDue = outages < 2 && actions.has(outages === 0 ? 'paused' : 'failed');
        proxy.refuse(isDue);
        outages += Number(isDue);
        return open.length === 0;
      },
      TIMEOUT_MS - 60_000,
    );
    await until('no message to be left', async () => (await port.command('EXISTS', 'celery', 'unacked')) === 0);
    for (const { id, name, program, expected } of jobs) {
      const [job, log] = [await manager.getJob(id), await logOf(name)];
      const done = effectsIn(log).filter((line) => line.startsWith('does'));
      expect({ program, done }).toEqual({ program, done: [...new Set(done)] });
      // Of a cancelled job, only the steps and children that were running can still end.
      expect(log.slice(log.indexOf('ended')).filter((line) => line.startsWith('does r.2'))).toEqual([]);
      if (job.status === 'cancelled') continue;
      expect({ program, outcome: outcomeOf(job), done: done.filter((line) => !line.endsWith('first')) }).toEqual({
        program,
        outcome: expected.outcome,
        done: expected.effects.filter((line) => line.startsWith('does')),
      });
    }
    expect([...actions]).toEqual(expect.arrayContaining(['paused', 'failed', 'cancelled', 'completed']));
  },
  TIMEOUT_MS,
);

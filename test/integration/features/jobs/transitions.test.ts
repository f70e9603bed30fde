/**
 * Holds a worker or a manager at each Redis command of each transition, and performs another action on the job there. No
 * manager's maintenance runs, so nothing repairs a wrong write. A release run tries every action at every command. Other runs
 * try one at each.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { STANDARD_KEYS as keys } from '../../../../src/features/jobs/store/format/keys.ts';
import { FINAL_STATUSES } from '../../../../src/features/jobs/store/format/status.ts';
import { END } from '../../../../src/features/jobs/store/access/transition-scripts.ts';
import { Celeriac, JobConflictError, JobManager, type Job, type JobStatus } from '../../../../src/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { calls, Proxy, type Matcher } from '../../../support/proxy.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { isReleaseRun } from '../../../support/release-run.ts';
import { splitEnd } from '../../../support/split-end.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const ACTIONS = ['pause', 'resume', 'restart', 'cancel', 'resume from Python'] as const;
type Action = (typeof ACTIONS)[number];
type Stage = 'running' | 'pausing' | 'waiting' | 'paused' | 'failed' | 'completed';

const STATES: Partial<Record<JobStatus, string>> = { completed: 'SUCCESS', failed: 'FAILURE', cancelled: 'REVOKED' };
/** An action that has read the job this often is waiting for the held process. */
const READS_WHILE_WAITING = 20;

const redis = useRedis();
const trials = new Map<string, Trial>();
/** The jobs whose pause flag `manager` has set. */
const flagged = new Set<string>();
let workerProxy: Proxy;
let managerProxy: Proxy;
let manager: JobManager;
let heldManager: JobManager;
let onRead = (): void => undefined;

function appAt(url: string): Celeriac {
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  app.configure({ logger: keepingLogger() });
  app.task('rows', { bind: true, job: true }, async (task, name: string) => {
    const trial = trials.get(name) as Trial;
    const row = (step: string) => task.step(step, () => void trial.rows.push(step));
    const pass = async (gate: Promise<void>): Promise<void> => {
      task.signal.throwIfAborted();
      await Promise.race([gate, once(task.signal, 'abort')]);
    };
    await row('a');
    trial.hasReachedFirst = true;
    await pass(trial.first.promise);
    await row('b');
    if (trial.stage === 'waiting') await task.waitFor('go');
    if (trial.stage === 'failed' && (trial.failures += 1) === 1) throw new Error('once');
    await pass(trial.last.promise);
    await row('c');
  });
  return app;
}

beforeAll(async () => {
  const url = redis.freshDb();
  [workerProxy, managerProxy] = await Promise.all([Proxy.start(url), Proxy.start(url)]);
  manager = autoClose(new JobManager(appAt(url)));
  heldManager = autoClose(new JobManager(appAt(managerProxy.url)));
  // While one worker is held, the other can run a successor.
  for (const nodename of ['one@h', 'two@h'])
    await testWorker(appAt(workerProxy.url), { nodename, concurrency: 4 }).start();
  const { actions } = (await manager.parts()).store;
  const inspect = actions.inspect.bind(actions);
  actions.inspect = (id) => {
    onRead();
    return inspect(id);
  };
  const requestPause = actions.requestPause.bind(actions);
  actions.requestPause = (job, ...rest) => requestPause(job, ...rest).finally(() => flagged.add(job.stored.id));
});

const field = (id: string, name: string) => manager.app.broker.command('HGET', keys.record(id), name);

/** One job, with all that is done to it and all that continues it. */
class Trial {
  readonly id = randomUUID();
  readonly stage: Stage;
  readonly rows: string[] = [];
  /** The job stops at these gates until they are opened, so that it cannot end by chance. */
  readonly first: PromiseWithResolvers<void> = Promise.withResolvers();
  readonly last: PromiseWithResolvers<void> = Promise.withResolvers();
  readonly ids = new Set<string>([this.id]);
  readonly accepted: Action[] = [];
  readonly cancelled: string[] = [];
  failures = 0;
  hasPaused = false;
  hasReachedFirst = false;

  constructor(stage: Stage) {
    this.stage = stage;
    trials.set(this.id, this);
  }

  async prepare(): Promise<void> {
    const { id, stage } = this;
    await manager.createJob('rows', { args: [id], jobId: id });
    // If the gate opened before the first step has its reply, the second would follow without a check for a pause.
    await until('the first gate', () => this.hasReachedFirst);
    if (stage === 'pausing' || stage === 'paused') await manager.pauseJob(id);
    if (stage === 'running' || stage === 'pausing') return;
    this.first.resolve();
    if (stage === 'completed') this.last.resolve();
    const name = stage === 'waiting' ? 'waiting' : stage === 'paused' ? 'held_at' : 'ended';
    await until(`the job to be ${stage}`, async () => (await field(id, name)) !== null);
  }

  /** Resolves to false if the action is refused. */
  async act(action: Action, by = manager): Promise<boolean> {
    const { id } = this;
    try {
      if (action === 'pause') await by.pauseJob(id);
      else if (action === 'resume') this.ids.add(await by.resumeJob(id));
      else if (action === 'restart') this.ids.add(await by.restartJob(id));
      else if (action === 'cancel') {
        const { jobId, status } = await by.cancelJob(id);
        if (status !== 'cancelled') {
          expect(['completed', 'failed']).toContain(status);
          return false;
        }
        this.cancelled.push(jobId);
      } else {
        const resume = { kwargs: { resume_from_checkpoint: null }, headers: { metadata: { resumed_from: id } } };
        this.ids.add((await by.app.sendTask('rows', { args: [id], ...resume })).id);
      }
    } catch (error) {
      if (error instanceof JobConflictError) return false;
      throw error;
    }
    this.accepted.push(action);
    return true;
  }

  /** Lets all jobs run to their end, and resumes each that stops. Returns them once their ends are recorded. */
  async finish(): Promise<Job[]> {
    this.first.resolve();
    this.last.resolve();
    const ignoreConflict = (error: unknown): void => expect(error).toBeInstanceOf(JobConflictError);
    const goOn = async (id: string): Promise<boolean> => {
      const job = await manager.findJob(id);
      if (job === null) return false;
      const next = job.resumedAs ?? job.restartedAs;
      if (next !== null) this.ids.add(next);
      this.hasPaused ||= job.status === 'paused';
      if (job.waiting != null) await manager.sendToJob(id, 'go').catch(ignoreConflict);
      if (job.status === 'paused' || (job.status === 'failed' && next === null)) {
        await manager.resumeJob(id).then((newId) => this.ids.add(newId), ignoreConflict);
        return false;
      }
      return FINAL_STATUSES.has(job.status) && (await field(id, 'ended')) !== null;
    };
    await until(`the end of ${this.id}`, async () => {
      let haveEnded = true;
      for (const id of this.ids) if (!(await goOn(id))) haveEnded = false;
      return haveEnded;
    });
    return Promise.all([...this.ids].map((id) => manager.getJob(id)));
  }

  async expectRightEnd(): Promise<void> {
    const jobs = await this.finish();
    const restarts = jobs.filter(({ metadata, resumedFrom }) => 'restarted_from' in metadata && resumedFrom === null);
    expect(restarts.length).toBe(this.accepted.includes('restart') ? 1 : 0);
    const runsOf = (step: string): number => this.rows.filter((row) => row === step).length;
    for (const step of ['a', 'b', 'c']) expect(runsOf(step)).toBeLessThanOrEqual(1 + restarts.length);
    if (this.stage === 'failed') expect(runsOf('c')).toBeLessThanOrEqual(1);
    for (const { jobId, status, state } of jobs) {
      const isIndexed = async () =>
        (await manager.app.broker.command('ZSCORE', keys.index('status', status), jobId)) !== null;
      expect([status, state]).toEqual([status, STATES[status]]);
      await until(`the index to list ${jobId} as ${status}`, isIndexed);
    }
    const statusOf = (id: string) => jobs.find(({ jobId }) => jobId === id)?.status;
    for (const id of this.cancelled) expect(statusOf(id)).toBe('cancelled');
    if (this.cancelled.length === 0) expect(this.rows).toContain('c');
    else if (restarts.length === 0) expect(this.rows).not.toContain('c');
    if (this.accepted.length > 0 && this.accepted.every((action) => action === 'pause'))
      expect(this.hasPaused).toBe(true);
  }
}

interface Transition {
  readonly name: string;
  readonly held: 'worker' | 'manager';
  readonly stage: Stage;
  /** The statuses that the job passes, in their order. */
  readonly statuses: readonly JobStatus[];
  /** Causes the transition, and resolves when it is complete. */
  readonly run: (trial: Trial) => Promise<unknown>;
  /** The commands up to this one precede the transition. */
  readonly after?: Matcher;
  /** True if the commands before the pause flag precede the transition. The worker may still be suspending the job. */
  readonly needsFlag?: true;
}

const byManager = (action: Action, stage: Stage, ...statuses: JobStatus[]): Transition => ({
  name: `a manager's ${action} of a ${stage} job`,
  held: 'manager',
  stage,
  statuses,
  run: (trial) => trial.act(action, heldManager),
});

const has = ({ id }: Trial, name: string) => until(name, async () => (await field(id, name)) !== null);

const TRANSITIONS: readonly Transition[] = [
  byManager('pause', 'running', 'running'),
  byManager('pause', 'waiting', 'running', 'paused'),
  byManager('resume', 'pausing', 'running'),
  byManager('resume', 'paused', 'paused', 'resumed'),
  byManager('resume', 'failed', 'failed'),
  byManager('restart', 'paused', 'paused', 'resumed'),
  byManager('restart', 'failed', 'failed'),
  byManager('restart', 'completed', 'completed'),
  byManager('cancel', 'running', 'running', 'cancelled'),
  byManager('cancel', 'waiting', 'running', 'cancelled'),
  byManager('cancel', 'paused', 'paused', 'cancelled'),
  {
    name: "a worker's pause of a running job",
    held: 'worker',
    stage: 'pausing',
    statuses: ['running', 'paused'],
    async run(trial) {
      trial.first.resolve();
      await until(
        'the pause',
        async () => (await manager.getJob(trial.id)).state === 'PAUSED' || trial.accepted.length > 0,
      );
    },
  },
  {
    name: "a worker's pause of a waiting job",
    held: 'worker',
    stage: 'waiting',
    statuses: ['paused'],
    needsFlag: true,
    async run(trial) {
      await trial.act('pause');
      await until(
        'the pause',
        async () => (await manager.getJob(trial.id)).state === 'PAUSED' || trial.accepted.length > 1,
      );
    },
  },
  {
    name: "a worker's takeover for a resume from Python",
    held: 'worker',
    stage: 'paused',
    statuses: ['paused', 'resumed'],
    async run(trial) {
      await trial.act('resume from Python');
      await until('the successor', () => trial.rows.includes('b') || trial.accepted.length > 1);
    },
  },
  {
    name: "a worker's end of a cancelled job",
    held: 'worker',
    stage: 'running',
    statuses: ['cancelled'],
    run: (trial) => trial.act('cancel').then(() => has(trial, 'ended')),
  },
  {
    name: "a worker's end of a completed job that takes several writes",
    held: 'worker',
    stage: 'running',
    statuses: ['running', 'completed'],
    after: calls(END),
    async run(trial) {
      await splitEnd(manager.app.broker, trial.id);
      trial.first.resolve();
      trial.last.resolve();
      await has(trial, 'ended');
    },
  },
];

/** The actions that a status must permit. */
const PERMITTED: Partial<Record<JobStatus, readonly Action[]>> = {
  paused: ['pause', 'resume', 'restart', 'cancel'],
  resumed: ['pause', 'cancel'],
  running: ['pause', 'cancel'],
  completed: ['restart'],
  cancelled: ['restart', 'cancel'],
};

/** Matches the command with this index among those that concern a job. */
function nthCommand(index: number, trial: Trial, { after, needsFlag }: Transition): Matcher {
  let [count, hasBegun] = [0, after === undefined];
  return (command) => {
    if (needsFlag && !flagged.has(trial.id)) return false;
    const isOfJob = command.some((word) => [...trial.ids].some((id) => word.includes(id)));
    if (hasBegun) return isOfJob && count++ === index;
    hasBegun = isOfJob && after?.(command) === true;
    return false;
  };
}

/** Returns the job's status at that command, or null if the transition has fewer commands. */
async function interrupt(transition: Transition, index: number, action: Action): Promise<JobStatus | null> {
  const trial = new Trial(transition.stage);
  await trial.prepare();
  const proxy = transition.held === 'worker' ? workerProxy : managerProxy;
  const holding = proxy.hold('command', nthCommand(index, trial, transition));
  const running = transition.run(trial);
  const held = await Promise.race([holding, running.then(() => null)]);
  proxy.disarm();
  if (held === null) {
    void holding.then((late) => late.pass());
    await trial.expectRightEnd();
    return null;
  }
  let status: JobStatus;
  let acting: Promise<boolean>;
  try {
    ({ status } = await manager.getJob(trial.id));
    const waits: PromiseWithResolvers<void> = Promise.withResolvers();
    let reads = 0;
    onRead = () => {
      if ((reads += 1) === READS_WHILE_WAITING) waits.resolve();
    };
    acting = trial.act(action);
    await Promise.race([acting, waits.promise]);
  } finally {
    held.pass();
  }
  const [isAccepted] = await Promise.all([acting, transition.held === 'manager' && running]);
  // A run that has marked its end can be neither paused nor cancelled.
  if (transition.after !== undefined) {
    expect(trial.cancelled).toEqual([]);
    trial.hasPaused = true;
  } else if (PERMITTED[status]?.includes(action) === true)
    expect({ status, isAccepted }).toEqual({ status, isAccepted: true });
  await trial.expectRightEnd();
  await running;
  return status;
}

describe.each(TRANSITIONS.map((transition, at) => ({ ...transition, at })))('$name', (transition) => {
  const rounds = isReleaseRun ? ACTIONS.map((_, round) => round) : [0];

  test.each(rounds)(
    'shows no wrong status and repeats no row, whatever is done at its commands (round %i)',
    async (round) => {
      const statuses: JobStatus[] = [];
      for (let index = 0; ; index += 1) {
        const action = ACTIONS[(transition.at + round + index) % ACTIONS.length] as Action;
        const status = await interrupt(transition, index, action).catch((error: unknown) => {
          throw new Error(`${action} at command ${index}: ${String(error)}`, { cause: error });
        });
        if (status === null) break;
        statuses.push(status);
      }
      expect(statuses.length).toBeGreaterThan(1);
      const inOrder = transition.statuses.flatMap((status) => statuses.filter((each) => each === status));
      expect(statuses).toEqual(inOrder);
    },
  );
});

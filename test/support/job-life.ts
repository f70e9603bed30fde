/**
 * Runs a job through random pause, resume, cancel and restart requests, and checks these invariants: its final status
 * matches the last request, its items run in order and in one run at a time, and the chain or chord that waits for it
 * continues or fails exactly once.
 */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { chain, chord, signature, JobManager, type Job } from '../../src/index.ts';
import { JobConflictError } from '../../src/errors.ts';
import { FINAL_STATUSES, type JobStatus } from '../../src/features/jobs/store/format/status.ts';
import type { Did, JobWorld, Trouble } from './job-world.ts';
import { seededRandom, type Random } from './random.ts';
import { until } from './until.ts';

const ITEMS = 8;
const COMPANIES = ['alone', 'in a chain', 'in a chord'] as const;
const TROUBLES: readonly Trouble[] = ['none', 'none', 'fails', 'retries', 'expires'];
type Verb = 'pause' | 'resume' | 'cancel' | 'restart';

/** The outcome of a request: the job id to use from now on, or the conflict that rejected it. */
type Answer = { readonly id: string; readonly status?: JobStatus } | JobConflictError;

const wait = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/**
 * Runs several jobs concurrently, and may stop a worker or kill a worker or manager meanwhile.
 * @throws an error with the history of the first job that failed a check
 */
export async function playLives(world: JobWorld, seed: number): Promise<void> {
  const random = seededRandom(seed);
  const lives = Array.from({ length: 6 }, (_, i) => new JobLife(world, seed, i));
  const blow = random.pick(['killWorker', 'stopWorker', 'killManager', 'none'] as const);
  const fate = blow === 'none' ? undefined : world[blow](random);
  const live = async (life: JobLife): Promise<void> => {
    await life.live();
    await fate;
    await life.settle();
    await life.check();
  };
  for (const [i, end] of (await Promise.allSettled(lives.map(live))).entries())
    if (end.status === 'rejected') throw new Error(`${String(end.reason)}\n${await lives[i]?.story()}`);
}

class JobLife {
  readonly name: string;
  readonly #world: JobWorld;
  readonly #random: Random;
  readonly #company: (typeof COMPANIES)[number];
  readonly #trouble: Trouble;
  /** The job's original id, which a chain or chord waits for. */
  readonly #first: string = randomUUID();
  #id = this.#first;
  /** The statuses that the job may have once it is stable. */
  #ends: ReadonlySet<JobStatus>;
  readonly #story: string[] = [];

  constructor(world: JobWorld, seed: number, number: number) {
    this.#world = world;
    this.#random = seededRandom(1000 * seed + number);
    this.name = `${seed}-${number}`;
    this.#company = this.#random.pick(COMPANIES);
    this.#trouble = this.#random.pick(TROUBLES);
    this.#ends = this.#goesOn;
  }

  /** Returns the job's history and stored state, for debugging a failed test. */
  async story(): Promise<string> {
    const ids = [...new Set([this.#first, this.#id])];
    const known = await Promise.all(ids.map((id) => this.#world.about(id)));
    return [`${this.name} ${this.#first}, ${this.#company}, trouble: ${this.#trouble}`, ...this.#story, ...known].join(
      '\n',
    );
  }

  /** The statuses in which the job may end if no request interrupts it. */
  get #goesOn(): ReadonlySet<JobStatus> {
    const more: Partial<Record<Trouble, JobStatus>> = { fails: 'failed', expires: 'cancelled' };
    return new Set(['completed', more[this.#trouble] ?? 'completed']);
  }

  async live(): Promise<void> {
    await this.#send();
    for (let steps = this.#random.below(10); steps > 0; steps -= 1) {
      await wait(this.#random.below(60));
      const verb = this.#random.pick([
        'pause',
        'pause',
        'resume',
        'resume',
        'both',
        'at once',
        'cancel',
        'restart',
      ] as const);
      if (verb === 'both') await this.#both();
      else if (verb === 'at once') {
        await this.#act('pause');
        await this.#act('resume');
      } else await this.#act(verb);
    }
  }

  /** Waits until the job is paused or finished, and checks its status. A paused job is then resumed and must finish. */
  async settle(): Promise<void> {
    const isSteady = ({ status }: Job): boolean => FINAL_STATUSES.has(status) || status === 'paused';
    let job = await this.#untilIt('stands still', isSteady);
    this.#story.push(`stands ${job.status}`);
    assert(this.#ends.has(job.status), `it is ${job.status}, not ${[...this.#ends].join(' or ')}`);
    if (job.status !== 'paused') return;
    await this.#act('resume');
    job = await this.#untilIt('ends', ({ status }) => FINAL_STATUSES.has(status));
    this.#story.push(`ends ${job.status}`);
    assert(this.#ends.has(job.status), `it is ${job.status}, not ${[...this.#ends].join(' or ')}`);
  }

  /** Waits until the job and all its successors have finished, then checks their items and the chain or chord. */
  async check(): Promise<void> {
    // A job that expired before any worker received it is not listed.
    const jobs = new Map<string, Job>([[this.#first, await this.#manager().getJob(this.#first)]]);
    await until(`all of ${this.name} to end`, async () => {
      const { jobs: found } = await this.#manager().listJobs({ jobType: this.name });
      for (const job of found) jobs.set(job.jobId, job);
      return [...jobs.values()].every(({ status }) => FINAL_STATUSES.has(status));
    });
    const did = await this.#world.did(this.name);
    for (const root of jobs.values()) {
      if (root.resumedFrom !== null && jobs.has(root.resumedFrom)) continue;
      const ids = [root.jobId];
      for (const id of ids) for (const job of jobs.values()) if (job.resumedFrom === id) ids.push(job.jobId);
      const last = jobs.get(ids.at(-1) ?? '') as Job;
      this.#checkItems(
        did.filter(({ job }) => ids.includes(job)),
        last,
      );
    }
    // A chain goes on after the job that resumes a failed one. A chord does not.
    let leader = jobs.get(this.#first) as Job;
    while (this.#company === 'in a chain' && leader.status === 'failed' && jobs.has(leader.resumedAs ?? ''))
      leader = jobs.get(leader.resumedAs ?? '') as Job;
    await this.#checkCompany(leader);
  }

  #checkItems(did: readonly Did[], last: Job): void {
    let [done, run, pid] = [0, '', 0];
    const over = new Set<string>();
    for (const { run: its, pid: place, item, what } of did) {
      if (its !== run) {
        assert(!over.has(its), `two of its runs went on at the same time: ${run} and ${its}`);
        // A killed worker may not have saved a checkpoint for its last item.
        const isSaved = item === done || (item === done - 1 && this.#world.killed.has(pid));
        assert(isSaved, `after ${done} items a run began with item ${item}`);
        over.add(run);
        [run, pid] = [its, place];
      }
      if (what === 'ends') done = item + 1;
    }
    if (last.status !== 'completed') return;
    assert.deepEqual(last.result, { processed: ITEMS, total: ITEMS });
    // A job that was paused and then restarted takes its outcome from its successor.
    if (last.resumedAs === null) assert.equal(done, ITEMS);
  }

  async #checkCompany({ status }: Job): Promise<void> {
    if (this.#company === 'alone') return;
    const isDone = status === 'completed';
    const isChord = this.#company === 'in a chord';
    const tail = this.#world.app.asyncResult(`tail-${this.name}`);
    const end = await tail.get({ timeout: 30, propagate: false });
    assert.equal(end instanceof Error ? 'failed' : 'done', isDone ? 'done' : 'failed');
    const count = (what: string): Promise<number> => this.#world.count(`${what}:${this.name}`);
    if (isChord && !isDone) await until(`the chord of ${this.name} to fail`, async () => (await count('failed')) > 0);
    assert.deepEqual([await count('followed'), await count('failed')], [isDone ? 1 : 0, isChord && !isDone ? 1 : 0]);
  }

  async #send(): Promise<void> {
    const { app } = this.#world;
    const args = [this.name, this.#trouble];
    const soon = this.#trouble === 'expires' ? { expires: new Date(Date.now() + this.#random.below(40)) } : {};
    const kwargs = { _job_metadata: { job_type: this.name } };
    const steps = signature('jobs.steps', { args, kwargs, taskId: this.#first, ...soon }, app);
    const follow = signature('jobs.follow', { args: [this.name], taskId: `tail-${this.name}` }, app);
    if (this.#company === 'alone')
      await new JobManager(app).createJob('jobs.steps', { args, jobId: this.#first, jobType: this.name, ...soon });
    else if (this.#company === 'in a chain') await chain(steps, follow).applyAsync();
    else {
      const failed = signature('jobs.failed', { args: [this.name] }, app);
      await chord([steps, signature('jobs.other', {}, app)], follow.onError(failed)).applyAsync();
    }
    await until(`${this.name} to be known`, async () => (await this.#manager().findJob(this.#first)) !== null);
  }

  #manager(): JobManager {
    return this.#world.manager(this.#random);
  }

  async #act(verb: Verb): Promise<void> {
    const before = this.#ends;
    const answer = await this.#ask(verb, this.#id);
    this.#ends = this.#after(verb, before, answer);
    if (!(answer instanceof Error)) this.#id = answer.id;
  }

  /** Sends a pause and a resume concurrently, as two independent users would. Either order is valid. */
  async #both(): Promise<void> {
    const before = this.#ends;
    const [paused, resumed] = await Promise.all([this.#ask('pause', this.#id), this.#ask('resume', this.#id)]);
    const orders = [
      this.#after('resume', this.#after('pause', before, paused), resumed),
      this.#after('pause', this.#after('resume', before, resumed), paused),
    ];
    this.#ends = new Set(orders.flatMap((ends) => [...ends]));
    if (!(resumed instanceof Error)) this.#id = resumed.id;
  }

  /** Sends a request, and retries on a random manager after a connection error. */
  async #ask(verb: Verb, id: string): Promise<Answer> {
    for (let isAgain = false; ; isAgain = true) {
      const manager = this.#manager();
      const askedAt = Date.now();
      try {
        const answer = await this.#tell(manager, verb, id);
        this.#story.push(`${askedAt} ${verb} ${id}: ${JSON.stringify(answer)} ${Date.now()}`);
        return answer;
      } catch (error) {
        this.#story.push(`${askedAt} ${verb} ${id}: ${String(error)} ${Date.now()}`);
        if (!(error instanceof JobConflictError)) {
          if (/not connected|closed|Connection|away|lost/iu.test(String(error))) continue;
          throw error;
        }
        const { resumedAs } = await this.#manager().getJob(id);
        // An earlier attempt succeeded, but its reply was lost.
        if (isAgain && resumedAs !== null && verb !== 'pause') return { id: resumedAs };
        return error;
      }
    }
  }

  async #tell(manager: JobManager, verb: Verb, id: string): Promise<Answer> {
    if (verb === 'resume') return { id: await manager.resumeJob(id) };
    if (verb === 'restart') return { id: await manager.restartJob(id) };
    const { status } = await (verb === 'pause' ? manager.pauseJob(id) : manager.cancelJob(id));
    return { id, status };
  }

  #after(verb: Verb, before: ReadonlySet<JobStatus>, answer: Answer): ReadonlySet<JobStatus> {
    if (answer instanceof Error) {
      const status = answer.status as JobStatus;
      return FINAL_STATUSES.has(status) ? new Set([status]) : before;
    }
    if (verb === 'resume' || verb === 'restart') return this.#goesOn;
    // Even a paused job may expire before a worker receives it.
    if (verb === 'pause' && (answer.status !== 'paused' || this.#trouble === 'expires'))
      return new Set(['paused', ...before]);
    if (verb === 'pause') return new Set(['paused']);
    // The job may already have processed its last item.
    return new Set(answer.status === 'cancelled' ? ['cancelled', ...before] : [answer.status as JobStatus]);
  }

  async #untilIt(what: string, isSo: (job: Job) => boolean): Promise<Job> {
    let job: Job | undefined;
    await until(
      `${this.name} ${what}`,
      async () => {
        job = await this.#world.manager(this.#random).getJob(this.#id);
        if (job.status === 'resumed' && job.resumedAs !== null) this.#id = job.resumedAs;
        return isSo(job);
      },
      20_000,
    );
    return job as Job;
  }
}

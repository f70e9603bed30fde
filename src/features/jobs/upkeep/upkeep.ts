/**
 * Checks the kept jobs (lifetime.ts). Workers and managers share the rounds, and each round takes the jobs that have waited
 * longest for their check. A check completes the job's end (reconcile.ts), or else keeps or releases it, renews what it needs
 * (renewals.ts), and looks for its message (lost-jobs.ts). A process may die at any point of a round, because the next check of each job does it all again.
 */
import type { Config } from '../../../config/config.ts';
import { isOutage } from '../../../redis/base/classify-error.ts';
import { takeTurn } from '../../../redis/base/turn.ts';
import { nowAndPeriodic } from '../../../util/async/periodic.ts';
import { errorMessage } from '../../../util/values/error-message.ts';
import { lastSuccessor } from '../store/resumes/current-job.ts';
import { VALUE_COUNT } from '../store/format/journal-fields.ts';
import { readStatus, type JobStatus } from '../store/format/status.ts';
import { parseTimestamp } from '../store/access/store.ts';
import { KeptJobs, type KeptJob } from './lifetime.ts';
import { LostJobs, needsMessage } from './lost-jobs.ts';
import { Reconciler, type ReconcilePorts } from './reconcile.ts';
import { Renewals } from './renewals.ts';

const MAX_ROUND_SECONDS = 60;
const MIN_ROUND_SECONDS = 0.25;
const MAX_CHECK_SECONDS = 300;
/** Shortest time for which a message must be missing. A job has none for a moment when it is sent or parked. */
const MIN_MISSING_MS = 2000;
/** A round takes more jobs only if it must, so the checks of a large set become rarer instead of dearer. */
const JOBS_PER_ROUND = 1000;
const PAGE_SIZE = 100;
const MAX_ADOPTION_SECONDS = 3600;
const UNFINISHED: readonly JobStatus[] = ['running', 'paused', 'resumed'];

/** Returns the shortest lifetime of the keys that a check renews, or from which it removes a TTL. */
function shortestLifetime(config: Config): number {
  const { resultExpires, resultFailureExpires, resultChordExpires } = config;
  const lifetimes = [resultExpires, resultFailureExpires, resultChordExpires];
  return Math.min(
    config.celeriacJobMetaExpires,
    config.celeriacCheckpointExpires,
    ...lifetimes.map((each) => each || Infinity),
  );
}

export function roundSeconds(config: Config): number {
  return Math.max(MIN_ROUND_SECONDS, Math.min(shortestLifetime(config) / 8, MAX_ROUND_SECONDS));
}

export class Upkeep {
  readonly reconciler: Reconciler;
  readonly #ports: ReconcilePorts;
  readonly #kept: KeptJobs;
  readonly #lost: LostJobs;
  readonly #lifetimeMs: number;
  readonly #roundMs: number;
  /** Minimum time between two checks of a job. */
  readonly #checkMs: number;
  #searching: Promise<void> | undefined;

  constructor(ports: ReconcilePorts) {
    this.#ports = ports;
    this.#kept = new KeptJobs(ports.store, ports.backend);
    this.reconciler = new Reconciler(ports);
    this.#lost = new LostJobs(ports, this.#kept, this.reconciler);
    this.#lifetimeMs = shortestLifetime(ports.config) * 1000;
    this.#roundMs = roundSeconds(ports.config) * 1000;
    this.#checkMs = Math.ceil(Math.min(this.#lifetimeMs / 4, MAX_CHECK_SECONDS * 1000));
  }

  get brokerId(): string {
    return this.#lost.brokerId;
  }

  /** Runs until the signal is aborted, and never rejects. The first round is at once, for processes that live briefly. */
  async run(signal: AbortSignal): Promise<void> {
    const report = (error: unknown): void => {
      const level = signal.aborted || isOutage(error) ? 'debug' : 'warn';
      this.#ports.logger[level]('Unfinished jobs could not be checked', { error });
    };
    // A search may take long, and must not delay the renewals of the next round.
    const round = async (): Promise<void> => {
      if (await this.round(signal)) this.search(signal).catch(report);
    };
    await nowAndPeriodic(this.#roundMs / 1000, signal, round, report);
  }

  /** Returns false, and does nothing, if there are no jobs or any process of this broker has just run a round. */
  async round(signal: AbortSignal): Promise<boolean> {
    const { redis, keys } = this.#ports.store;
    const sets = [...UNFINISHED, 'failed'].map((status) => keys.index('status', status));
    const existing = await redis.command('EXISTS', keys.index('kept'), ...sets).catch((error: unknown) => {
      // An application without jobs needs no access to their keys.
      if (errorMessage(error).includes('NOPERM')) return 0;
      throw error;
    });
    if (existing === 0) return false;
    await this.#lost.identifyBroker();
    // A process with longer lifetimes must not hold up one that has to renew more often.
    const marker = keys.upkeep('turn', `${this.brokerId}:${this.#roundMs}`);
    if (!(await takeTurn(redis, marker, this.#roundMs * 0.85))) return false;
    const dueMs = Date.now() - this.#checkMs;
    await this.#adopt('unfinished', UNFINISHED, Math.min(this.#lifetimeMs / 4, MAX_ADOPTION_SECONDS * 1000), signal);
    // There may be very many, and a job that fails later has been adopted before.
    await this.#adopt('failed', ['failed'], keys.settings.metaSeconds * 1000, signal);
    // Each job is checked three times within the shortest lifetime.
    const quota = Math.max(JOBS_PER_ROUND, (3 * (await this.#kept.size()) * this.#roundMs) / this.#lifetimeMs);
    for (let checked = 0; checked < quota && !signal.aborted; checked += PAGE_SIZE) {
      const jobs = await this.#kept.claim(dueMs, PAGE_SIZE);
      await this.#passOn(jobs);
      await this.#checkAll(jobs);
      if (jobs.length < PAGE_SIZE) break;
    }
    while (!signal.aborted) {
      const ids = (await redis.command('SPOP', keys.upkeep('passed', this.brokerId), PAGE_SIZE)) as string[];
      if (ids.length > 0) await this.#checkAll(await this.#kept.read(ids));
      if (ids.length < PAGE_SIZE) break;
    }
    return true;
  }

  /**
   * Apps share the set of kept jobs, and the rounds of one may always come first. But only a job's own app knows where its
   * message and the results of its children are, so that app checks it too.
   */
  async #passOn(jobs: readonly KeptJob[]): Promise<void> {
    const { redis, keys } = this.#ports.store;
    const foreign = jobs.filter((job) => this.#lost.isForeign(job));
    for (const [broker, own] of Map.groupBy(foreign, ({ record }) => record?.broker ?? '')) {
      const set = keys.upkeep('passed', broker);
      await redis.transaction([
        ['SADD', set, ...own.map(({ id }) => id)],
        ['EXPIRE', set, keys.settings.metaSeconds],
      ]);
    }
  }

  /** Searches for the messages that the rounds have not seen, unless a search is under way or was made recently. */
  search(signal: AbortSignal): Promise<void> {
    const search = (): Promise<void> => this.#lost.search(Math.max(this.#checkMs, MIN_MISSING_MS), signal);
    return (this.#searching ??= search().finally(() => (this.#searching = undefined)));
  }

  async #adopt(name: string, statuses: readonly JobStatus[], everyMs: number, signal: AbortSignal): Promise<void> {
    const { redis, keys } = this.#ports.store;
    const marker = keys.upkeep('adopted', name);
    if ((await redis.command('EXISTS', marker)) === 1) return;
    for (const status of statuses) await this.#kept.adopt(status, Date.now() - this.#checkMs - this.#roundMs, signal);
    await redis.command('SET', marker, '1', 'PX', Math.ceil(everyMs));
  }

  async #checkAll(jobs: readonly KeptJob[]): Promise<void> {
    const renewals = new Renewals(this.#ports);
    const check = (job: KeptJob): Promise<boolean> =>
      this.#check(job, renewals).catch((error: unknown) => {
        if (isOutage(error)) throw error;
        this.#ports.logger.warn(`Job ${job.id} could not be checked`, { error });
        return false;
      });
    const verdicts = await Promise.all(jobs.map(check));
    const living = jobs.filter((_, i) => verdicts[i]);
    // A job whose message was never seen, or is missing, loses its TTL only once that is found. Nothing else may end it.
    const isSeen = ({ record }: KeptJob): boolean => record?.broker != null && record.missingSinceMs == null;
    await this.#kept.keep(living.filter((job) => isSeen(job) || !needsMessage(job)));
    await renewals.renew();
    await this.#lost.check(living.filter(needsMessage));
  }

  /** Returns true if the job's keys must not expire. */
  async #check(job: KeptJob, renewals: Renewals): Promise<boolean> {
    const { id, record, meta } = job;
    // A run that has replaced itself still names its worker, so the job would pass for lost once that has stopped.
    const isReplaced = record?.isIgnored === true && readStatus(meta?.status) === 'running';
    if (record?.hasEnded === false && !isReplaced && !this.#lost.isForeign(job)) {
      const repair = await this.reconciler.reconcile(id);
      if (repair !== null && repair !== 'index') return false;
    }
    if (record?.resumedAs != null) {
      const successor = await this.#checkFormerId(job);
      if (successor === null) return false;
      // The successor's first check is due only a whole interval after the resume, which would double the gap between two renewals.
      await renewals.addChildren(successor);
      if (!record.hasEnded) await renewals.addChords(job);
      return true;
    }
    if (record?.hasEnded === true) {
      if (record.endedAs !== 'failed' || !(await renewals.addChildren(id))) await this.#kept.release(job);
      return false;
    }
    if (!(await this.#isUnfinished(job))) {
      await this.#kept.release(job);
      return false;
    }
    await Promise.all([renewals.addChildren(id), renewals.addChords(job)]);
    return true;
  }

  /**
   * Returns true for a job that has started or is shelved, and for one that has something to lose before its start: the steps
   * of a successor, a value or a pause request.
   */
  async #isUnfinished(job: KeptJob): Promise<boolean> {
    const { id, record, meta, further, isFlagged } = job;
    const { redis, keys } = this.#ports.store;
    // With a meta, it is a job of a Python worker.
    if (record === null) return meta === null && this.#ports.store.hasProgress(id);
    // A Python manager deletes a job by deleting its meta and its state.
    if (record.shelvedAt !== null) return meta !== null || further !== null;
    if (record.startedAt !== null || meta?.resumed_from != null || meta?.original_job_id != null) return true;
    if (!needsMessage(job)) return false;
    // With a state, a Python worker may be running it.
    return (isFlagged && further === null) || (await redis.command('HEXISTS', keys.results(id), VALUE_COUNT)) === 1;
  }

  /** Returns the id of the last successor if that can go on. Otherwise it releases the job, and returns null. */
  async #checkFormerId(job: KeptJob): Promise<string | null> {
    const { store } = this.#ports;
    const { last, isSent } = await lastSuccessor(store, job);
    const { record } = last;
    // A manager completes an interrupted resume of a paused job. A successor on a Python worker has a meta, but no record.
    const isComing = async (): Promise<boolean> =>
      ((!isSent || last.meta !== null) && job.record?.hasEnded === false) || store.hasProgress(last.id);
    if (record === null ? await isComing() : !record.hasEnded) {
      // After a resume in a format before 8, the successor is not yet among the kept jobs.
      if (isSent) await this.#kept.add([last.id], Date.now());
      return last.id;
    }
    if (record?.endedAs === 'failed') return last.id;
    // The successor has expired or was deleted, so a failed job has only the rest of its own retention.
    const endedMs = record === null ? parseTimestamp(job.record?.endedAt) : null;
    const elapsed = Math.floor((Date.now() - (endedMs ?? Date.now())) / 1000);
    await this.#kept.release(job, Math.max(1, store.keys.settings.metaSeconds - elapsed));
    return null;
  }
}

/** Implements `app.why()`, which describes where the evidence places a task, and finds out what it waits for. */
import { revokedStore } from '../../broker/control/revoked-store.ts';
import { ANY_PYTHON_TASK } from '../../broker/holding/needs.ts';
import { PausedQueues } from '../../broker/places/paused-queues.ts';
import { neededTask, type DeferredMessage, type Found, type QueuedMessage } from '../../broker/places/place.ts';
import { LONG_EXPIRED } from '../../broker/places/reschedule.ts';
import type { SearchOptions } from '../../broker/places/search.ts';
import { MAX_TEXT_LENGTH } from '../../features/history/changes.ts';
import { maskedText } from '../../util/values/masked-text.ts';
import { FAILURE, PENDING, REVOKED, SUCCESS } from '../../protocol/states.ts';
import { pause } from '../../util/async/sleep.ts';
import { continueJobAdvice } from '../state/advice.ts';
import { collectEvidence, isTaken, isWaiting, type Evidence } from '../state/evidence.ts';
import { explain } from '../state/explain.ts';
import { Fleet } from '../base/fleet.ts';
import { timeIn } from '../base/message-times.ts';
import type { Run } from '../state/liveness.ts';
import { ABSENT_STATES, type Past } from '../base/past.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { savedWork } from '../state/saved-work.ts';
import { CONFIRM_AFTER_MS, MAX_MESSAGES } from '../state/survey.ts';
import { withAwaitedSteps } from './awaited-steps.ts';
import { hasEndedWait, resumeHold, versionHold, type JobHold } from './held-job.ts';
import { failedBefore } from '../workflow/inherited-failure.ts';
import { predecessorsOf } from '../workflow/predecessors.ts';
import { queueConsumers } from './queue-consumers.ts';
import { stallAdvice } from './stall-advice.ts';
import { schedulerOf } from '../base/worker-reports.ts';
import { storedState, type StoredState } from '../state/stored-state.ts';
import { deriveState, type Verdict } from '../state/derive.ts';
import type { Facts, WaitsFor, Whereabouts, WhyOptions } from '../state/task-location.ts';
import { slotOrToken, waitReason } from './wait-reason.ts';
import { hasExpired } from '../base/expiry.ts';
import { scopeField } from '../../protocol/scope.ts';
import { openWaitsOf } from '../../protocol/waits.ts';

type Located = Pick<Facts, 'place'> & Partial<Facts>;

/**
 * Maximum number of search attempts. A task can be missed if it moves between the Redis search and the query to the
 * workers.
 */
const MAX_ATTEMPTS = 3;
const FINAL_STATES: ReadonlySet<string> = new Set(['SUCCESS', 'FAILURE', 'REVOKED', 'RESUMED']);

const NO_DETAILS = { ahead: null, consumers: null, worker: null, waitsFor: null, willBeDiscarded: null };

export async function why(ports: OperationsPorts, taskId: string, options: WhyOptions = {}): Promise<Whereabouts> {
  const { maxMessages = MAX_MESSAGES, timeout = 1 } = options;
  if (typeof taskId !== 'string' || taskId === '') throw new TypeError('why() needs the id of a task');
  if (!(Number.isInteger(maxMessages) && maxMessages > 0))
    throw new TypeError(`maxMessages must be a whole number from 1, not ${String(maxMessages)}`);
  const fleet = await Fleet.open(ports, timeout);
  const locator = new TaskLocator(ports, fleet, taskId, { ...options, maxMessages });
  const facts = await locator.locate();
  const whereabouts = explain(facts, await hasUnsentRerun(ports, facts));
  if (locator.hold !== null && facts.willBeDiscarded === null)
    return { ...whereabouts, summary: locator.hold.summary, counts: [], advice: locator.hold.advice };
  const advice = (await stallAdvice(ports, fleet, facts)) ?? (await jobAdvice(ports, facts)) ?? whereabouts.advice;
  return withAwaitedSteps(ports, { ...whereabouts, advice });
}

/** True if a client has reset the task's result for a rerun, and has not sent the task. */
async function hasUnsentRerun(ports: OperationsPorts, { taskId, place, state }: Facts): Promise<boolean> {
  if (state !== PENDING || (place !== 'ended' && place !== 'unknown')) return false;
  return (await ports.redis.command('EXISTS', ports.historyKeys.unsentRerun(taskId))) === 1;
}

class TaskLocator {
  /** Set by `locate` if workers with older code, or the job that it resumes, hold the task back. */
  hold: JobHold | null = null;
  readonly #ports: OperationsPorts;
  readonly #fleet: Fleet;
  readonly #id: string;
  readonly #options: WhyOptions;
  readonly #past: () => Promise<Past>;
  #search: SearchOptions;

  constructor(ports: OperationsPorts, fleet: Fleet, id: string, options: WhyOptions) {
    this.#ports = ports;
    this.#fleet = fleet;
    this.#id = id;
    this.#options = options;
    this.#past = ports.pastAbout(id);
    const { queues, maxMessages, onProgress } = options;
    this.#search = {
      queues: queues ?? fleet.knownQueues,
      otherQueues: queues === undefined,
      maxCount: maxMessages,
      onProgress,
    };
  }

  async locate(): Promise<Facts> {
    for (let attempt = 1; ; attempt += 1) {
      const located = await this.#attempt(attempt === MAX_ATTEMPTS);
      // A failed or revoked task may since have been sent again under the same id. The first attempt searches only the
      // configured queues and those of celeriac workers, so it could miss that message. Search once more, in all
      // queues, before reporting the task as ended.
      const hasEnded = located?.place === 'ended' || located?.place === 'unknown';
      const mayBeResent = attempt === 1 && hasEnded && located.taskState !== SUCCESS;
      if (located !== null && !mayBeResent) return { ...located, ...(await this.#causeOfFailure(located)) };
      if (attempt === 1 && this.#options.queues === undefined)
        this.#search = { ...this.#search, queues: await this.#fleet.allQueues() };
    }
  }

  /** A failure is also stored for the rest of its chain, although those tasks have not run. */
  async #causeOfFailure({ place, state, reason }: Facts): Promise<Pick<Facts, 'blockedBy'>> {
    if (place !== 'ended' || state !== FAILURE || reason !== 'stored') return {};
    const blockedBy = await failedBefore(this.#ports, this.#fleet, this.#search, this.#id, await this.#past());
    return blockedBy === undefined ? {} : { blockedBy };
  }

  /**
   * Runs one search attempt. Returns null if the task was not found or has moved, so that another attempt may find it.
   */
  async #attempt(isLast: boolean): Promise<Facts | null> {
    const inquiry = { ids: [this.#id], search: this.#search, isDetailed: true, excerpt: this.#past };
    const evidence = (await collectEvidence(this.#ports, this.#fleet, inquiry)).all[0] as Evidence;
    const [{ message, stored, gaveUp }, verdict] = [evidence, deriveState(evidence)];
    const located = isWaiting(message)
      ? await this.#waiting(message, stored)
      : ((await fromReport(evidence, verdict, this.#ports)) ??
        ended(evidence, verdict, this.#ports) ??
        (isTaken(message)
          ? await this.#taken(message, evidence, isLast)
          : await this.#withoutMessage(evidence, verdict, isLast)));
    if (located === null) return null;
    const scope = scopeField(this.#ports.config, message?.envelope.headers ?? evidence.task?.scope);
    return { ...factsIn(evidence, verdict), ...scope, ...located, gaveUp: located.place === 'unknown' ? gaveUp : [] };
  }

  /** Describes a task whose message is waiting in Redis and has not been taken by a worker. */
  async #waiting(message: QueuedMessage | DeferredMessage, stored: StoredState): Promise<Located> {
    const { config, redis, settings } = this.#ports;
    const [consumers, isInRevoked = false] = await Promise.all([
      this.#fleet.consumersOf(message.queue),
      // The stored revokes can match the task's id or one of its stamps.
      revokedStore(config, redis, settings.keys)?.hasMessage(message),
    ]);
    if (stored.outcome === 'PAUSED') return { place: 'paused', waitsFor: { kind: 'job-resume' }, consumers };
    // This is a job (a pausable task) that was paused and then resumed under a new id. The message just found is a
    // leftover that workers will drop, so report the old id as ended.
    if (stored.resumedAs !== null) return { place: 'ended' };
    const willBeDiscarded = await discardReason(this.#ports, message, stored.state === REVOKED || isInRevoked);
    const reason = await this.#waitReason(message, consumers);
    if (stored.awaitedJob != null && reason.waitsFor?.kind === 'time')
      this.hold = resumeHold(message, stored.awaitedJob);
    return { ...reason, consumers, willBeDiscarded };
  }

  /** Returns what the message is waiting for, in the order in which an operator would have to remove the causes. */
  async #waitReason(message: QueuedMessage | DeferredMessage, consumers: readonly string[]): Promise<Located> {
    const { redis, settings } = this.#ports;
    const isPaused = (await new PausedQueues(redis, settings.keys).get(message.queue)) !== null;
    const asked = queueConsumers(this.#ports, this.#fleet, message, isPaused ? [] : consumers);
    const own = await waitReason(this.#ports, message, () => asked.obstacles());
    const isEarly = own.waitsFor.kind === 'time' && own.waitsFor.until.getTime() > Date.now();
    const eta = timeIn(message, 'eta');
    const waits = openWaitsOf({ headers: { eta }, envelope: message.envelope });
    const isReady =
      waits === null
        ? message.place === 'parked' && (eta === null || eta <= new Date())
        : await hasEndedWait(this.#ports, message, waits);
    // The time at which a suspended message is due may only be that of its next check.
    if (isEarly && !isReady && waits !== null) {
      const waitsFor = waits.untilMs === null ? null : ({ kind: 'time', until: new Date(waits.untilMs) } as const);
      return { ...own, waitsFor, waitingSteps: waits.steps };
    }
    if (isReady && !isPaused && own.waitsFor.kind === 'time')
      this.hold = await versionHold(this.#ports, this.#fleet, message);
    if (this.hold?.lacksWorker === true) return { ...own, waitsFor: { kind: 'consumer', needs: 'other' } };
    if (isEarly && waits === null) return isPaused ? { ...own, place: 'scheduled', ahead: null } : own;
    // A suspended task whose wait has ended stays parked until a worker takes it, but is not scheduled.
    const due: Located = waits !== null && isReady && own.place === 'scheduled' ? { place: 'queued' } : own;
    if (isPaused) return { ...due, waitsFor: { kind: 'queue-resume' } };
    const takers = message.place === 'queued' ? consumers : this.#fleet.celeriacConsumersOf(message.queue);
    if (takers.length === 0) return { ...due, waitsFor: { kind: 'consumer' } };
    const needs = await asked.neededWorker();
    if (needs === null) return own;
    const isUnreadable = neededTask(message) === ANY_PYTHON_TASK;
    return { ...own, waitsFor: { kind: 'consumer', needs, ...(isUnreadable && { isUnreadable }) } };
  }

  /** Locates a task whose message was taken by a worker according to Redis, although no worker lists it. */
  async #taken(message: Found, { holder, run }: Evidence, isLast: boolean): Promise<Located | null> {
    if (holder !== undefined) {
      // A lease outlasts a killed worker, so only a reply shows that the worker is alive.
      const worker = { name: holder.node, isAlive: holder.isAlive && (holder.hasReplied || null) };
      if (!holder.isAlive) return { place: 'reserved', worker, waitsFor: { kind: 'recovery' } };
      const place = run?.hasStarted === true && run.worker === holder.node ? 'running' : 'reserved';
      return holder.hasReplied && !isLast ? null : { place, worker };
    }
    const until = timeIn(message, 'eta');
    const scheduler = until === null ? null : await schedulerOf(this.#fleet, this.#id);
    if (until !== null && scheduler !== null)
      return { place: 'scheduled', worker: { name: scheduler, isAlive: true }, waitsFor: { kind: 'time', until } };
    if (!isLast && (await this.#fleet.silentNodes()).length === 0) return null;
    // Redis does not say which Python worker holds a message. One that replies without listing the task does not.
    const worker = run === null || run.status === 'replies' ? null : workerOf(run);
    const place = run?.hasStarted === true && worker?.isAlive === null ? 'running' : 'reserved';
    return { place, worker, waitsFor: { kind: 'recovery' } };
  }

  /** Locates a task that has no message, is not listed by any worker and has not finished. */
  async #withoutMessage(evidence: Evidence, verdict: Verdict | null, isLast: boolean): Promise<Located | null> {
    const { past, run, task: recorded } = evidence;
    if ((run?.status === 'alive' || run?.status === 'silent') && verdict?.state !== 'IGNORED')
      return { place: run.hasStarted ? 'running' : 'reserved', worker: workerOf(run) };
    if (!isLast) {
      // The task may have ended a moment ago, and its last event may still be on its way.
      if (verdict !== null && ABSENT_STATES.has(verdict.state) && verdict.state !== recorded?.state)
        await pause(CONFIRM_AFTER_MS / (MAX_ATTEMPTS - 1));
      return null;
    }
    // A task that replaced itself with a workflow runs again as the last task of that workflow.
    const mayFollow = verdict === null || verdict.state === 'IGNORED' || verdict.state === 'UNKNOWN';
    const before = mayFollow ? await predecessorsOf(this.#ports, this.#fleet, this.#search, this.#id, past) : null;
    if (before !== null) return { place: 'scheduled', ...before };
    if (verdict?.state === 'IGNORED' || verdict?.state === 'REJECTED') return { place: 'ended' };
    return { place: 'unknown', worker: run?.hasStarted === true ? workerOf(run) : null };
  }
}

/** Locates a task from a worker's reply. Returns null if no worker lists it, or if the stored state is more recent. */
async function fromReport(
  { report, message, stored }: Evidence,
  verdict: Verdict | null,
  ports: OperationsPorts,
): Promise<Located | null> {
  if (report === undefined || verdict?.state === 'PAUSED') return null;
  const { place, node } = report;
  if (place === 'running' && verdict?.state !== 'STARTED') return null;
  const until = message === undefined ? null : timeIn(message, 'eta');
  let waitsFor: WaitsFor | null = null;
  if (place === 'reserved') waitsFor = slotOrToken(report.taskName, [report.obstacle]);
  else if (place === 'scheduled' && until !== null) waitsFor = { kind: 'time', until };
  const willBeDiscarded = place === 'running' ? null : await discardReason(ports, message, stored.state === REVOKED);
  return { place, waitsFor, willBeDiscarded, worker: { name: node, isAlive: true } };
}

/**
 * Returns the location of a task that is finished, paused or a dead letter, or null if it can still run without
 * intervention.
 */
function ended({ message, stored }: Evidence, verdict: Verdict | null, { config }: OperationsPorts): Located | null {
  if (verdict?.state === 'PAUSED') return { place: 'paused', waitsFor: { kind: 'job-resume' } };
  if (message?.place === 'dead-letter' && verdict?.state !== SUCCESS) {
    const reason = maskedText(message.reason, MAX_TEXT_LENGTH, config.celeriacSecretNames);
    return { place: 'dead-letter', deadLetter: { id: message.deadLetterId, reason } };
  }
  // A purged task has no outcome for its caller, and its place has always been `unknown`.
  if (verdict?.reason === 'purged' && stored.outcome === null) return { place: 'unknown' };
  return FINAL_STATES.has(verdict?.state ?? '') ? { place: 'ended' } : null;
}

function workerOf({ worker: name, status }: Run): NonNullable<Facts['worker']> {
  return { name, isAlive: status === 'alive' || status === 'silent' ? null : status === 'replies' };
}

function factsIn(evidence: Evidence, verdict: Verdict | null): Omit<Facts, 'place' | 'gaveUp'> {
  const { id, stored, message, report, task } = evidence;
  return {
    taskId: id,
    taskName: report?.taskName ?? message?.taskName ?? stored.taskName ?? task?.name ?? null,
    state: stored.state,
    taskState: verdict?.state ?? null,
    note: verdict?.note ?? null,
    reason: verdict?.reason ?? null,
    exception: verdict?.state === 'FAILURE' ? (stored.exception ?? task?.exception ?? null) : null,
    queue: message?.queue || null,
    ...NO_DETAILS,
    deadLetter: null,
    resumedAs: stored.resumedAs,
    ...(stored.restartedAs != null && { restartedAs: stored.restartedAs }),
  };
}

/** Returns why a task that has not started will be discarded, or null if it can still run. */
async function discardReason(
  ports: OperationsPorts,
  message: Found | undefined,
  isRevoked: boolean,
): Promise<Facts['willBeDiscarded']> {
  if (isRevoked || message?.envelope.headers['expires'] === LONG_EXPIRED) return 'revoked';
  return message !== undefined && (await hasExpired(ports, message)) ? 'expired' : null;
}

/**
 * Replaces the advice to rerun a task if it is a job, for which a rerun is refused. Returns null unless the job was lost,
 * or has failed without a stored result.
 */
async function jobAdvice(ports: OperationsPorts, facts: Facts): Promise<string | null> {
  const { taskId, place, taskState, state, resumedAs, restartedAs } = facts;
  const isLost = place === 'unknown' && taskState === 'LOST';
  const hasNoResult = place === 'ended' && taskState === FAILURE && state !== FAILURE;
  const hasSuccessor = resumedAs !== null || restartedAs !== undefined;
  if (!(isLost || hasNoResult) || hasSuccessor || !(await storedState(ports, taskId)).isJob) return null;
  return continueJobAdvice(taskId, { isLost, hasSavedWork: (await savedWork(ports, taskId)) !== null });
}

/** Moves a task that waits in Redis for its ETA to another time, which may be now. */
import { ANY_CALL } from '../../backend/progress.ts';
import { revokedStore } from '../../broker/control/revoked-store.ts';
import type { Browsed } from '../../broker/places/browser.ts';
import { PausedQueues } from '../../broker/places/paused-queues.ts';
import { LONG_EXPIRED, moveParked, moveQueued, startParked } from '../../broker/places/reschedule.ts';
import { InputError } from '../../errors.ts';
import { jobKeys } from '../../features/jobs/store/format/keys.ts';
import { Progress } from '../../features/jobs/store/journal/call-progress.ts';
import { parseIso8601 } from '../../protocol/values/iso8601.ts';
import { timeIn } from '../base/message-times.ts';
import { jobStoreOf, type OperationsPorts } from '../base/ports.ts';
import { search } from './waiting-actions.ts';
import { isEarly, whyNotMovable } from './waiting-task.ts';
import { withPlainTimes, type TemporalDuration, type TemporalInstant } from '../../util/values/temporal.ts';

export interface StartWaitingOptions {
  /** The task's queue. It shortens the search for its message. @defaultValue all queues */
  readonly queue?: string | undefined;
  /** Called with the task's name before anything changes. It may throw to refuse. */
  readonly check?: ((taskName: string) => void) | ((taskName: string) => Promise<void>) | undefined;
}

export interface StartReport {
  readonly queue: string;
  /** True if the queue is paused, so that the task does not start yet. */
  readonly isPaused: boolean;
  /** Set if no worker had taken the message from the queue's list, so that it stays behind those before it. */
  readonly keepsPlace?: true;
}

/** Options of `reschedule`. Give either `eta` or `countdown`. */
export interface RescheduleOptions extends StartWaitingOptions {
  /** The new time, as a Date or in ISO 8601. A time that has passed starts the task now. */
  readonly eta?: Date | TemporalInstant | string | undefined;
  /** The new time in seconds from now. 0 starts the task now. */
  readonly countdown?: number | TemporalDuration | undefined;
}

export interface RescheduleReport extends StartReport {
  /** The new time, or null if the task is due now. */
  readonly eta: Date | null;
}

/** Python cannot read a later time, in some time zones. */
const MAX_ETA_MS = Date.UTC(9999, 11, 30);
const MAX_ATTEMPTS = 10;

/**
 * Changes only the task's time. Limits, unique keys and its expiry still apply to it.
 *
 * @returns null if no task with this id is scheduled.
 * @throws InputError if the time is invalid, or if the task waits but cannot be moved. The message says why.
 */
export async function reschedule(
  ports: OperationsPorts,
  id: string,
  options: RescheduleOptions,
): Promise<RescheduleReport | null> {
  if (typeof id !== 'string') throw new TypeError('the task id must be a string, such as result.id');
  const { redis, settings } = ports;
  const eta = readEta(options);
  const refusal = (reason: string): InputError =>
    new InputError(`task ${id} cannot be ${eta === null ? 'started now' : 'rescheduled'}: ${reason}`);
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
    const found = await findScheduled(ports, id, options.queue);
    if (found === null) return null;
    if (typeof found === 'string') throw refusal(found);
    const { message, text } = found;
    await options.check?.(message.taskName ?? '');
    const reason = await whyDiscarded(ports, message, eta);
    if (reason !== null) throw refusal(reason);
    // A move fails if another caller has edited the message, or if this call did and its reply was lost.
    if (message.place !== 'parked') {
      if (!(await moveQueued(redis, found, eta ?? new Date()))) continue;
    } else if (eta === null) {
      if (!(await startParked(redis, settings, message))) return null;
    } else if (!(await moveParked(redis, settings, message, text, eta))) continue;
    await outlastWait(ports, id, eta?.getTime() ?? Date.now()).catch((error: unknown) =>
      ports.logger.warn(`Task ${id} was rescheduled, but its steps and job record may expire before it starts`, {
        error,
      }),
    );
    const { queue } = message;
    const isPaused = (await new PausedQueues(redis, settings.keys).get(queue)) !== null;
    return { queue, isPaused, eta, ...(message.place === 'queued' && { keepsPlace: true }) };
  }
  throw refusal('its message keeps changing');
}

/** Returns null for a time that has come. */
function readEta(options: RescheduleOptions): Date | null {
  const { eta, countdown } = withPlainTimes(options);
  if ((eta == null) === (countdown == null)) throw new InputError('give the new time as either eta or countdown');
  const nowMs = Date.now();
  let ms = NaN;
  if (typeof countdown === 'number') ms = nowMs + countdown * 1000;
  else if (typeof eta === 'string') ms = parseIso8601(eta)?.epochMs ?? NaN;
  else if (eta instanceof Date) ms = eta.getTime();
  if (!(ms <= MAX_ETA_MS))
    throw new InputError(
      'eta must be a Date or an ISO 8601 time, and countdown a number of seconds, up to the year 9999',
    );
  return ms > nowMs ? new Date(ms) : null;
}

/** Returns the task's message if it waits in Redis for its ETA, a reason if it waits in another way, or else null. */
async function findScheduled(
  ports: OperationsPorts,
  id: string,
  queue: string | undefined,
): Promise<Browsed | string | null> {
  // The lists can be long, so they come last.
  for (const places of [['held', 'parked', 'limited'], ['queued']] as const) {
    let reason: string | null = null;
    for await (const hits of search(ports, [id], queue, places)) {
      for (const hit of hits.filter(({ message }) => message.place !== 'queued' || isEarly(message))) {
        reason = whyNotMovable(hit.message);
        if (reason === null) return hit;
      }
    }
    if (typeof reason === 'string') return reason;
  }
  return null;
}

/** True if `reschedule` would find a message to move. */
export async function isMovable(ports: OperationsPorts, id: string, queue: string): Promise<boolean> {
  return typeof ((await findScheduled(ports, id, queue)) ?? '') !== 'string';
}

/** Returns why the task would not run at the new time, or null. */
async function whyDiscarded(
  { config, redis, settings }: OperationsPorts,
  message: Browsed['message'],
  eta: Date | null,
): Promise<string | null> {
  const isMarked = message.envelope.headers['expires'] === LONG_EXPIRED;
  if (isMarked || (await revokedStore(config, redis, settings.keys)?.hasMessage(message)) === true)
    return 'it was revoked';
  const expires = timeIn(message, 'expires');
  return eta !== null && expires !== null && expires <= eta
    ? `it expires before then, at ${expires.toISOString()}`
    : null;
}

/** Extends the task's progress and a job's keys. A job's record also has its first ETA, for its status and for a resume. */
async function outlastWait(ports: OperationsPorts, id: string, etaMs: number): Promise<void> {
  const backend = await ports.backend();
  if (!backend.isEnabled) return;
  const keys = jobKeys(ports.config);
  await new Progress({ id, keys, values: () => backend.values, call: () => ANY_CALL }).keepPast(etaMs);
  const store = await jobStoreOf(ports);
  if (store === null) return;
  const { record } = await store.readOne(id);
  if (record === null) return;
  if (record.startedAt === null) await store.setRecord(id, { etaMs });
  if (record.waiting != null)
    await store.setRecord(id, { waiting: { steps: [], until: new Date(etaMs).toISOString() } });
  await store.extendTtl(id, etaMs);
}

/** Returns the outcome of `reschedule` as a sentence for the user. */
export function describeReschedule(id: string, { queue, isPaused, eta, keepsPlace }: RescheduleReport): string {
  const where = eta === null ? (keepsPlace ? 'due in' : 'at the front of') : `scheduled for ${eta.toISOString()} in`;
  return `Task ${id} is now ${where} queue ${queue}${isPaused ? ', which is paused' : ''}.`;
}

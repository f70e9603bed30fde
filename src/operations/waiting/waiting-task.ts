/** Describes a waiting message for operators, with its arguments masked as in the history. */
import { sentAtMs } from '../../broker/base/delivery-tag.ts';
import type { Browsed } from '../../broker/places/browser.ts';
import { LONG_EXPIRED } from '../../broker/places/reschedule.ts';
import type { Config } from '../../config/config.ts';
import { MAX_TEXT_LENGTH } from '../../features/history/changes.ts';
import { maskedText } from '../../util/values/masked-text.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import type { ArgumentMask } from '../base/secret-arguments.ts';
import type { WAITING_STATES } from '../base/task-places.ts';
import { scopeField } from '../../protocol/scope.ts';
import { waitsOf, type WaitingStep } from '../../protocol/waits.ts';
import { timeIn } from '../base/message-times.ts';

export type WaitingState = (typeof WAITING_STATES)[number];

export interface WaitingTask {
  readonly id: string | null;
  /** Null for a message of protocol 1, which has the name in its body. */
  readonly name: string | null;
  readonly queue: string;
  /**
   * `queued`: ready for a worker to take. `scheduled`: waits for its ETA, a unique key or `waitingSteps`. `limited`: waits for a limit.
   * `reserved`: taken by a worker, but not started.
   */
  readonly state: WaitingState;
  /** The sender's `argsrepr`, with secrets masked. Null if there is none, or with `celeriac_hide_arguments`. */
  readonly args: string | null;
  readonly kwargs: string | null;
  /** Its values for `celeriac_scope_headers`, if it has any. */
  readonly scope?: Readonly<Record<string, string>>;
  /** True if `args` or `kwargs` shows only a part of the arguments. */
  readonly isTruncated: boolean;
  readonly eta: Date | null;
  /** Null for messages from Python, which have no send time. */
  readonly sentAt: Date | null;
  readonly retries: number;
  /** For a queued task, the number of messages before it. */
  readonly ahead: number | null;
  /** True if a worker keeps the task in its memory, as Python workers do until the ETA. */
  readonly isInWorker: boolean;
  /** The name of that worker, or null if it is not known. */
  readonly worker: string | null;
  /** True if that worker is known to be dead. The task waits until another worker returns it to its queue. */
  readonly isWorkerLost: boolean;
  /** A revoked task is listed until a worker discards it. */
  readonly isRevoked: boolean;
  /** True if the task's `expires` has passed, unless it is a job that has started. It is listed until a worker discards it. */
  readonly isExpired: boolean;
  /** If a scheduled task is suspended, the first 100 of its steps that wait. Empty once it is due, as after a value has come. */
  readonly waitingSteps?: readonly WaitingStep[];
  /** True if the task waits for its ETA in Redis, so that `reschedule` and `startWaiting` can move it. */
  readonly canStart: boolean;
}

/** Matches the marks that Celery's `saferepr` leaves where it has cut a string, a container or a nesting level. */
const CUT = /\.\.\.['")\]}]/u;

const etaMsOf = (message: Browsed['message']): number | null => timeIn(message, 'eta')?.getTime() ?? null;

/** True if the message's ETA has not come yet. */
export const isEarly = (message: Browsed['message']): boolean => (etaMsOf(message) ?? 0) > Date.now();

/** Returns null if the message waits in Redis for its ETA. It stays in its list while no worker takes from that. */
export function whyNotMovable(message: Browsed['message']): string | null {
  if (waitsOf(message.envelope) !== null && message.place !== 'held')
    return 'it is suspended, and goes on when one of its waits has ended';
  if (message.place === 'limited') return 'it waits for a limit, not for a time. Raise the limit instead';
  if (message.place !== 'held')
    return isEarly(message) ? null : 'it waits for another task or a free slot, not for a time';
  return isEarly(message) && message.instance === null
    ? 'a Python worker keeps it in memory until its ETA. Revoke it and send a new task instead'
    : 'a worker has already taken it';
}

/** Describes what the message itself shows. `listWaiting` adds its worker, stored revokes and expiry. */
export function describeWaiting(
  message: Browsed['message'],
  config: Config,
  mask: ArgumentMask,
  isQueuePaused = false,
): WaitingTask {
  const { headers, properties } = message.envelope;
  const reprs = config.celeriacHideArguments ? [] : [headers['argsrepr'], headers['kwargsrepr']].map(textOrNull);
  const [args = null, kwargs = null] = reprs.map(
    (text) => text && maskedText(text, MAX_TEXT_LENGTH, config.celeriacSecretNames),
  );
  const waits = waitsOf(message.envelope);
  const etaMs = waits === null ? etaMsOf(message) : waits.untilMs;
  const canStart = whyNotMovable(message) === null;
  const sentMs = sentAtMs(properties['delivery_tag']);
  const states = {
    queued: isQueuePaused && isEarly(message) ? 'scheduled' : 'queued',
    parked: 'scheduled',
    limited: 'limited',
    held: isEarly(message) ? 'scheduled' : 'reserved',
  } as const;
  const state = states[message.place];
  const isDue = message.place === 'parked' && message.dueAt * 1000 <= Date.now();
  return {
    id: message.taskId,
    name: textOrNull(headers['shadow']) ?? message.taskName,
    queue: message.queue,
    state,
    args: args && mask(message.taskName, args),
    kwargs,
    ...scopeField(config, headers),
    isTruncated: reprs.some((text) => text !== null && (text.length > MAX_TEXT_LENGTH || CUT.test(text))),
    // A debounced task with `maxWait` is due before the ETA in its message.
    eta:
      etaMs === null
        ? null
        : new Date(canStart && message.place === 'parked' ? Math.min(etaMs, message.dueAt * 1000) : etaMs),
    sentAt: sentMs === null ? null : new Date(sentMs),
    retries: Number.isSafeInteger(headers['retries']) ? Number(headers['retries']) : 0,
    ahead: message.place === 'queued' && states.queued === 'queued' ? message.ahead : null,
    isInWorker: message.place === 'held',
    worker: null,
    isWorkerLost: false,
    isRevoked: headers['expires'] === LONG_EXPIRED,
    isExpired: false,
    ...(waits !== null && state === 'scheduled' && { waitingSteps: isDue ? [] : waits.steps }),
    canStart,
  };
}

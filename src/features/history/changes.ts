/**
 * Converts task events to the state changes that the history stores. Events can come from any sender, so every field is
 * validated.
 */
import { SUSPENDED_EVENT, WOKEN_EVENT } from '../../events/event.ts';
import type { ReceivedEvent } from '../../events/receiver.ts';
import { idString } from '../../protocol/typed-ids.ts';
import { cutText } from '../../util/values/cut-text.ts';
import { originOf } from './error-origin.ts';
import { maskedText } from '../../util/values/masked-text.ts';
import type { Change, HistoryState, TaskFacts } from './record.ts';
import type { SecretNames } from '../../util/values/secret-names.ts';

const STATES: ReadonlyMap<string, HistoryState> = new Map([
  ['task-sent', 'PENDING'],
  ['task-received', 'RECEIVED'],
  ['task-started', 'STARTED'],
  [SUSPENDED_EVENT, 'STARTED'],
  [WOKEN_EVENT, 'STARTED'],
  ['task-retried', 'RETRY'],
  ['task-succeeded', 'SUCCESS'],
  ['task-failed', 'FAILURE'],
  ['task-revoked', 'REVOKED'],
  ['task-rejected', 'REJECTED'],
  ['task-cancelled', 'REJECTED'],
]);

export const MAX_NAME_LENGTH = 255;
/** Maximum length of stored arguments, results and exceptions. Matches Celery's limit for the `repr` of arguments. */
export const MAX_TEXT_LENGTH = 1024;
const MAX_TRACEBACK_LENGTH = 4096;
/** How much of the end of a long traceback is searched for secrets that reach into the part that is kept. */
const MAX_MASKED_LENGTH = 16 * MAX_TRACEBACK_LENGTH;
/**
 * Maximum time that an event's timestamp may be in the future. Without this cap, a sender with a fast clock would keep
 * its tasks at the top of every list.
 */
const MAX_SKEW_SECONDS = 60;

const NAMES = {
  name: 'name',
  celeriac_name: 'name',
  queue: 'queue',
  eta: 'eta',
  root_id: 'rootId',
  parent_id: 'parentId',
  celeriac_group: 'groupId',
  celeriac_chord_body: 'bodyId',
  celeriac_periodic_task: 'periodicTask',
} as const;

const REVOKE_FLAGS = [
  ['expired', 'expired'],
  ['terminated', 'terminated'],
  ['celeriac_duplicate', 'duplicate'],
] as const;

/** The event of an unregistered task has its name only in the error. */
export const NOT_REGISTERED = /^NotRegistered\((?:['"]([\w.:/-]{1,200})['"])?/u;

/** Returns the time of an event as the history stores it, in Unix milliseconds. */
export function eventTimeMs({ timestamp, local_received: received }: ReceivedEvent): number {
  return Math.round(Math.max(0, Math.min(timestamp, received + MAX_SKEW_SECONDS)) * 1000);
}

/** Converts an event to a state change. Returns null if the event does not change a task's state. */
export function changeOf(event: ReceivedEvent, hidesArguments: boolean, secretNames: SecretNames): Change | null {
  const state = STATES.get(event.type);
  const id = idString(event['uuid']);
  if (state === undefined || typeof id !== 'string' || id === '' || id.length > MAX_NAME_LENGTH) return null;
  const change = [id, state, eventTimeMs(event), cutText(event.hostname, MAX_NAME_LENGTH)] as const;
  if (event.type === WOKEN_EVENT) return [...change, {}, 'woken'];
  if (event.type === SUSPENDED_EVENT) {
    const { field } = event;
    const isField = typeof field === 'string' && field.length <= MAX_NAME_LENGTH;
    return [...change, { isSuspended: true, ...(isField && { field }) }];
  }
  if (state === 'STARTED') {
    const eta = event['celeriac_eta'];
    return typeof eta === 'string' ? [...change, { eta: cutText(eta, MAX_NAME_LENGTH) }] : change;
  }

  const facts: TaskFacts = {};
  for (const [field, fact] of Object.entries(NAMES)) {
    const value = idString(event[field]);
    if (typeof value === 'string' && value !== '') facts[fact] = cutText(value, MAX_NAME_LENGTH);
  }
  if (facts.rootId === id) delete facts.rootId;
  for (const field of hidesArguments
    ? (['exception'] as const)
    : (['args', 'kwargs', 'result', 'exception'] as const)) {
    const value = event[field];
    if (typeof value === 'string') facts[field] = maskedText(value, MAX_TEXT_LENGTH, secretNames);
  }
  const { traceback, runtime, retries, celeriac_sent_at: sentAt } = event;
  if (typeof traceback === 'string' && traceback !== '') facts.traceback = maskedTraceback(traceback, secretNames);
  // If there is a traceback, this task has run, and the error is about another task that it has called.
  const unregistered = state === 'FAILURE' && !traceback ? NOT_REGISTERED.exec(facts.exception ?? '')?.[1] : undefined;
  if (unregistered !== undefined) facts.name ??= unregistered;
  // Use the whole traceback, because the part that is kept may have only the frames of libraries.
  const origin = state === 'FAILURE' && typeof traceback === 'string' ? originOf(traceback) : undefined;
  if (origin !== undefined) facts.origin = origin;
  if (typeof sentAt === 'number' && sentAt > 0 && sentAt < 1e11) facts.sentAtMs = Math.round(sentAt * 1000);
  if (typeof runtime === 'number' && runtime >= 0 && runtime < 1e9) facts.runtime = Math.round(runtime * 1e4) / 1e4;
  if (typeof retries === 'number' && Number.isSafeInteger(retries) && retries > 0) facts.retries = retries;
  const revokeReason = state === 'REVOKED' ? REVOKE_FLAGS.find(([flag]) => event[flag] === true)?.[1] : undefined;
  if (revokeReason !== undefined) facts.revokeReason = revokeReason;
  return [...change, facts];
}

/**
 * Masks secrets in a traceback and shortens it. Both ends are kept, because Python prints the error message last and
 * JavaScript prints it first.
 */
export function maskedTraceback(text: string, secretNames: SecretNames): string {
  const half = MAX_TRACEBACK_LENGTH / 2;
  if (text.length <= MAX_TRACEBACK_LENGTH) return maskedText(text, MAX_TRACEBACK_LENGTH, secretNames);
  // Secrets are recognized by their name, as in `token='abc'`. So mask before cutting, or the cut could drop a name and
  // leave its value.
  const end = maskedText(text.slice(-MAX_MASKED_LENGTH), MAX_MASKED_LENGTH, secretNames).slice(-half).toWellFormed();
  const firstLineBreak = Math.max(0, end.trimEnd().indexOf('\n'));
  return `${maskedText(text, half, secretNames)}\n...${end.slice(firstLineBreak)}`;
}

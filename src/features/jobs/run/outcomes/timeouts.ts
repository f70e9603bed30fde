/**
 * Decides which timeouts of `waitFor` are waited for again. Other failures are repeated by a retry, but a timeout is a fact on
 * which the handler may have acted: an order that has expired must not take a late payment. So it *reopens* only if
 * - the run, or the step around the wait, ends with its error;
 * - no step or list has started after it; or
 * - the handler answers it with a bare retry or snooze, as a loop of reminders does.
 */
import { TimeoutError } from '../../../../errors.ts';
import { readSafely } from '../../../../tasks/outcome/failure.ts';
import { isReject, isRetry } from '../../../../tasks/outcome/predicates.ts';
import { startOf, type StepFailure, type StepRecord } from '../../store/format/journal-fields.ts';
import type { Journal } from '../journal/journal.ts';

const TIMED_OUT = '" has timed out while it waited for a value';
const MAX_CAUSES = 1000;

export function valueTimeout(name: string): TimeoutError {
  return new TimeoutError(`step "${name}${TIMED_OUT}`);
}

/** Recognizes the error of a `waitFor`, also in its stored form. */
export function isValueTimeout(error: unknown): boolean {
  const message = readSafely(error, 'message');
  return typeof message === 'string' && message.startsWith('step "') && message.endsWith(TIMED_OUT);
}

/** Returns null for another failure. Format 7 has only the message. */
export function timeoutOf({ timeout, error }: StepFailure): 'last' | 'passed' | null {
  if (timeout !== undefined) return timeout;
  return isValueTimeout(error) ? 'passed' : null;
}

/** Returns an error, and those that it wraps as its `cause` or in an AggregateError. A retry has its `exc` as the cause. */
export function causesOf(thrown: unknown): Set<unknown> {
  const causes = new Set([thrown]);
  for (const each of causes) {
    if (causes.size > MAX_CAUSES) break;
    for (const cause of [readSafely(each, 'cause'), readSafely(each, 'errors')].flat()) causes.add(cause);
  }
  return causes;
}

/** Returns true for a retry, snooze or requeue that names no reason, such as an error or a limit. */
export function isBareRetry(thrown: unknown): boolean {
  if (!isRetry(thrown)) return isReject(thrown) && thrown.requeue;
  return thrown.exc == null && thrown.plan.snooze?.postponeLimit !== true;
}

/**
 * Returns the last order before the latest step that has failed, slept, waited for a value or not finished, in any run. A bare
 * retry answers no timeout up to this order, because the handler has moved on from it.
 */
export function lastMoveOf(journal: Journal): number {
  const isMove = ({ state, kind, order }: StepRecord): boolean => {
    if (kind === 'sleep' || kind === 'value') return true;
    // The failures of this attempt have notes. An earlier one counts only until another step has ended.
    return state === 'failed' && kind === undefined ? (order ?? Infinity) >= journal.lastOrder : state !== 'completed';
  };
  const moves = [...journal.steps.filter(isMove), ...[...journal.notes('failures').values()].flat()];
  return moves.reduce((last, rank) => Math.max(last, startOf(rank)), 0);
}

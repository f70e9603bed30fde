/**
 * Collects the results of a chord header that contains nested groups, keeping the nesting. All tasks have finished, but
 * a result may arrive slightly late, because a worker counts a header task and stores its result in separate writes.
 * Counterpart: GroupResult.join_native of celery/result.py, as on_chord_part_return calls it, 5.6.3.
 */
import { DecodeError, TimeoutError } from '../../errors.ts';
import { exceptionRepr, TaskError, toWireException } from '../../protocol/exceptions.ts';
import { resultFromTuple } from '../../results/read-tuple.ts';
import { ResultSet } from '../../results/result-set.ts';
import type { ResultBase } from '../../results/result-base.ts';
import { ChordError } from './chord-error.ts';
import type { FollowUpPorts } from './ports.ts';

/** Restores the result set of a chord header from its saved form. @throws ChordError */
export function readHeader(saved: unknown, { app }: FollowUpPorts): ResultSet {
  try {
    const header: ResultBase = resultFromTuple(saved, app.canvas.results);
    if (header instanceof ResultSet) return header;
    throw new DecodeError('the saved header of a chord is not a group');
  } catch (error) {
    throw joinError(error);
  }
}

/** Waits for all header results. @throws ChordError with the first failure in header order. */
export async function joinHeader(header: ResultSet, { app }: FollowUpPorts): Promise<unknown> {
  try {
    return await header.get({ timeout: app.config.resultChordJoinTimeout });
  } catch (error) {
    throw joinError(error);
  }
}

function joinError(error: unknown): ChordError {
  if (error instanceof TimeoutError) return new ChordError("Join error: TimeoutError('The operation timed out.')");
  const cause = toWireException(error);
  return new ChordError(`Join error: ${exceptionRepr(cause)}`, error instanceof TaskError ? cause : null);
}

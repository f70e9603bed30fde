/**
 * Lets the follow-up of a task that was acknowledged early delete that task's run record (../leases/run-records.ts) in the
 * call that queues it. A separate deletion would cost each link of a chain a round trip. It could not go out beside the
 * message either, because that must stay unsent if another worker has failed the task.
 */
import type { RunRecord } from '../base/holder.ts';

/**
 * Deletes the record, once. Resolves to false if another process has taken it, so that nothing may be sent or stored.
 * @param queue - used by the first call only. If it resolves to false, the record is deleted by a call of its own.
 */
export type EndRecord = (queue?: (record: RunRecord) => Promise<boolean>) => Promise<boolean>;

/** A property of the context in which follow-ups are sent, so that the app's copy of the package sees it. */
export const END_RECORD = Symbol.for('celeriac.endRecord');

export interface EndingRecord {
  [END_RECORD]?: EndRecord | undefined;
}

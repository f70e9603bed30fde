/** Applies the rule of ../store/lifecycle/expiry.ts to a worker's requests. */
import { LONG_EXPIRED } from '../../../broker/places/reschedule.ts';
import type { Request } from '../../../worker/request/request.ts';
import type { MessageRecord } from '../store/format/record.ts';
import { nowIso, type JobStore, type StoredJob } from '../store/access/store.ts';
import { canExpire, endExpired, EXPIRED, hasStartedOrPaused } from '../store/lifecycle/expiry.ts';
import { isLaterAttempt } from '../../../protocol/origin.ts';
import type { WorkerFinishPorts } from './finish-stored.ts';
import { untilWritten } from './until-written.ts';

/** Ends the job of an expired message. Returns false if the job belongs to another call, whose state must stay. */
export async function expireJob(id: string, message: MessageRecord, ports: WorkerFinishPorts): Promise<boolean> {
  const { store, backend, signal } = ports;
  await store.storeMessage(id, message);
  await backend.store({ ...EXPIRED, taskId: id }, { onlyIfWaiting: true });
  await untilWritten(() => endExpired(ports, id, nowIso()), signal);
  return !hasStartedOrPaused((await store.readOne(id)).record);
}

/** Removes the expiry that the gates, the wait lists and a retry read, unless it stands for a revoke. */
export function liftExpiry(request: Request): void {
  if (request.headers.expires !== LONG_EXPIRED) request.expiresAtMs = null;
}

/** @param continues - the ids of the jobs that this one resumes */
export async function liftExpiryIfStarted(
  store: JobStore,
  request: Request,
  stored: StoredJob,
  continues: readonly string[],
): Promise<void> {
  if (request.expiresAtMs === null) return;
  if (!(await canExpire(store, stored, isLaterAttempt(request.headers, request.headers.custom), continues)))
    liftExpiry(request);
}

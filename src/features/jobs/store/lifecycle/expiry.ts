/**
 * Limits `expires` to the first start of a job, so that an interruption does not cancel half-finished work.
 * Differs from Celery, which checks the expiry at each delivery. Tasks that are not jobs keep that rule.
 *
 * Several calls may share an id, such as the ticks of a beat entry. So an expired message ends only a job that has never
 * started, and leaves its id free. The state that it stores says nothing about the job of another call.
 */
import { TaskRevokedError } from '../../../../errors.ts';
import { storedException } from '../../../../protocol/exceptions.ts';
import type { TaskMeta } from '../../../../protocol/result-meta.ts';
import { REVOKED } from '../../../../protocol/states.ts';
import type { JobRecord } from '../format/record.ts';
import type { JobStore, StoredJob } from '../access/store.ts';
import { failure, finish, type FinishPorts } from './finish.ts';

export const EXPIRED = failure(new TaskRevokedError('expired'));

/** Ends a job whose message has expired, unless another message has started or paused it. */
export async function endExpired(ports: FinishPorts, id: string, completedAt: string): Promise<void> {
  await finish(ports, id, EXPIRED, { isStored: true, formerIds: [], completedAt, isExpired: true, ifCarrier: '' });
}

/** Returns true for the state that a worker of either language stores for an expired message. */
export function isExpiry({ status, result }: TaskMeta): boolean {
  return status === REVOKED && storedException(result)?.exc_message[0] === 'expired';
}

/** Returns true if a call has started or paused. The record then shows how the job stands, whatever has expired. */
export function hasStartedOrPaused(record: JobRecord | null): boolean {
  return (record?.startedAt ?? record?.shelvedAt) != null;
}

/** @param continues - the ids of the jobs that this one resumes */
export async function canExpire(
  store: JobStore,
  stored: StoredJob,
  isLaterAttempt: boolean,
  continues: readonly string[],
): Promise<boolean> {
  if (isLaterAttempt) return false;
  const jobs = [stored, ...(await store.read(continues))];
  // A record that has ended belongs to an earlier call with the same id.
  return !jobs.some(({ record }) => record?.startedAt != null && !record.hasEnded);
}

/**
 * Decides what happens to a job that is revoked or expires before it starts, or is revoked in a run that ends with a wait.
 *
 * Older Python job managers pause a job by revoking it and setting `paused` in its metadata, in either order, and
 * resume it later. The job's message is therefore kept, and its chain or chord is failed only after a grace period.
 */
import { LONG_EXPIRED } from '../../../broker/places/reschedule.ts';
import { predecessors } from '../../continuation/worker/continuation.ts';
import { writeCheckpoint } from '../store/format/checkpoint-format.ts';
import { checkpointFromKwargs } from '../../../protocol/job-message.ts';
import { isCancelled } from '../store/format/meta.ts';
import type { MessageRecord } from '../store/format/record.ts';
import { PAUSE_GRACE_MS } from '../store/format/status.ts';
import type { JobStore } from '../store/access/store.ts';
import type { DiscardReason } from '../../../worker/request/end.ts';
import type { Request } from '../../../worker/request/request.ts';

export type RevokeDecision =
  /**
   * `resumed`: the job was resumed under another ID. `cancelled`: it can never be resumed. `paused`: the revoke was part
   * of a pause. `revoked`: it is revoked for now, but a later `paused` flag can still turn it into a paused job.
   * `expired`: only this message is discarded, and later calls may use its id.
   */
  | { readonly kind: 'resumed' | 'cancelled' | 'paused' | 'revoked' | 'expired' }
  | { readonly kind: 'undecided'; readonly untilMs: number };

export async function decideRevoked(
  store: JobStore,
  request: Request,
  message: MessageRecord,
  reason: DiscardReason,
): Promise<RevokeDecision> {
  const { id } = request;
  const { meta, record } = await store.readOne(id);
  if (record?.resumedAs != null) return { kind: 'resumed' };
  const hasPredecessors = (predecessors.get(request)?.length ?? 0) > 0;
  if (reason === 'expired' && request.headers.expires !== LONG_EXPIRED && !hasPredecessors) return { kind: 'expired' };
  if (reason !== 'revoked' || isCancelled(meta)) return { kind: 'cancelled' };
  if (meta?.paused === true) return { kind: 'paused' };
  // This revoke may be the first half of a pause: older Python job managers pause a job by revoking it and then setting
  // `paused`. They resume only a job that has a checkpoint (its saved progress), so write one if there is none.
  const checkpoint = writeCheckpoint(message.task, checkpointFromKwargs(message.kwargs) ?? null);
  const { checkpointSeconds } = store.keys.settings;
  await store.redis.command('SET', store.keys.checkpoint(id), checkpoint, 'EX', checkpointSeconds, 'NX');
  // Ending the job as revoked also fails its chain or chord, and the earlier jobs that it resumes. That could not be
  // undone if the revoke turned out to be part of a pause, so such a job first waits PAUSE_GRACE_MS for the `paused` flag. A
  // job with none of these needs no wait.
  if (!hasPredecessors && message.chord === null && (message.chain?.length ?? 0) === 0) return { kind: 'revoked' };
  const revokedAtMs = record?.revokedAtMs ?? Date.now();
  if (record?.revokedAtMs == null) await store.setRecord(id, { revokedAtMs });
  if (Date.now() < revokedAtMs + PAUSE_GRACE_MS) return { kind: 'undecided', untilMs: revokedAtMs + PAUSE_GRACE_MS };
  return { kind: hasPredecessors ? 'cancelled' : 'revoked' };
}

/**
 * Returns true if the revoke of a running job is part of a pause. It also does so if the job cannot be read, because a
 * cancel cannot be undone, and `decideRevoked` sees the suspended message again.
 */
export function isPauseByRevoke(store: JobStore, id: string): Promise<boolean> {
  return store.readOne(id).then(
    ({ meta }) => meta?.paused === true && !isCancelled(meta),
    () => true,
  );
}

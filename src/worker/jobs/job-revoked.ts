/**
 * Decides what happens to a job that is revoked or expires before it starts.
 *
 * Older Python job managers pause a job by revoking it and setting `paused` in its metadata, in either order, and
 * resume it later. The job's message is therefore kept, and its chain or chord is failed only after a grace period.
 */
import { writeCheckpoint } from '../../jobs/checkpoint.ts';
import { checkpointFromKwargs } from '../../jobs/message.ts';
import type { MessageRecord } from '../../jobs/record.ts';
import { readStatus } from '../../jobs/status.ts';
import type { JobStore } from '../../jobs/store.ts';
import type { DiscardReason } from '../request/end.ts';
import type { Request } from '../request/request.ts';

/**
 * Older Python job managers pause a job by revoking it and setting `paused` in its metadata. This is how long to wait
 * after a revoke for that flag.
 */
const GRACE_MS = 2000;

export type RevokeDecision =
  /**
   * `copy`: the job was resumed under another ID. `cancelled`: it can never be resumed. `paused`: the revoke was part
   * of a pause. `revoked`: it is revoked for now, but a later `paused` flag can still turn it into a paused job.
   */
  | { readonly kind: 'copy' | 'cancelled' | 'paused' | 'revoked' }
  | { readonly kind: 'undecided'; readonly untilMs: number };

export async function decideRevoked(
  store: JobStore,
  { id, continues }: Request,
  message: MessageRecord,
  reason: DiscardReason,
): Promise<RevokeDecision> {
  const { meta, record } = await store.readOne(id);
  if (record?.resumedAs != null) return { kind: 'copy' };
  if (reason !== 'revoked' || readStatus(meta?.status) === 'cancelled') return { kind: 'cancelled' };
  if (meta?.paused === true) return { kind: 'paused' };
  // Write a checkpoint, because Python job managers do not resume a job that has none.
  const checkpoint = writeCheckpoint(message.task, checkpointFromKwargs(message.kwargs) ?? null);
  const { checkpointSeconds } = store.keys.settings;
  await store.redis.command('SET', store.keys.checkpoint(id), checkpoint, 'EX', checkpointSeconds, 'NX');
  const hasPredecessors = (continues?.length ?? 0) > 0;
  // A cancel fails the job's chain or chord and the earlier jobs that it resumes, which cannot be undone. If it has
  // none of these, there is no need to wait and see whether the revoke is part of a pause.
  if (!hasPredecessors && message.chord === null && (message.chain?.length ?? 0) === 0) return { kind: 'revoked' };
  const revokedAtMs = record?.revokedAtMs ?? Date.now();
  if (record?.revokedAtMs == null) await store.setRecord(id, { revokedAt: String(revokedAtMs) });
  if (Date.now() < revokedAtMs + GRACE_MS) return { kind: 'undecided', untilMs: revokedAtMs + GRACE_MS };
  return { kind: hasPredecessors ? 'cancelled' : 'revoked' };
}

/**
 * Defines what a successor inherits from the job that it continues. A manager needs that before it sends the successor's
 * message, and a worker when it receives a successor that a Python manager has sent.
 */
import { readCheckpoint } from '../format/checkpoint-format.ts';
import { continuedJobs, ownerOf, withoutContinuation } from './resume-links.ts';
import type { MessageRecord } from '../format/record.ts';
import type { JobStore, StoredJob } from '../access/store.ts';
import type { Origin } from '../access/transitions.ts';

/** The old job that is being resumed. */
export interface Predecessor {
  readonly stored: StoredJob;
  /** The old job's message, or null if no worker or manager has stored it. */
  readonly message: MessageRecord | null;
  /**
   * True if the old job's outcome is stored and its chord and chain were notified. False if its worker died before
   * that, even though the job then shows as failed.
   */
  readonly hasEnded: boolean;
}

/**
 * Returns the ids of the earlier jobs that a successor continues, newest first. Its outcome is also stored under these ids. A
 * finished job is not included, because it keeps its own outcome.
 */
export async function formerIds(store: JobStore, { stored, message, hasEnded }: Predecessor): Promise<string[]> {
  if (hasEnded) return [];
  return [stored.id, ...(await continuedJobs(store, stored.id, message?.headers ?? {}, ownerOf(stored)))];
}

/** Returns the `origin` for `JobActions.resume`. */
export function originOf({ message, hasEnded }: Omit<Predecessor, 'stored'>, task: string): Origin | null {
  return hasEnded ? null : (message ?? { task, headers: {}, kwargs: {} });
}

/**
 * Returns the parts of an old job's message that the job resuming it inherits: the task call, its callbacks and its chain.
 * It inherits the group and chord unless they have counted the old job's failure for good.
 */
export function inheritedMessage(message: MessageRecord, isCounted: boolean): MessageRecord {
  const call = withoutContinuation(message);
  return isCounted ? { ...call, chord: null, groupId: null, groupIndex: null } : call;
}

/** Returns the call alone, for the restart of a finished job. Restarts can be repeated, but a chain continues only once. */
export function detachedMessage(message: MessageRecord): MessageRecord {
  const followers = { callbacks: null, errbacks: null, chain: null };
  return { ...inheritedMessage(message, true), ...followers, rootId: null, parentId: null };
}

/** Returns a warning for each part of an old job's canvas that does not go on after the job that resumes or restarts it. */
export async function canvasWarnings(store: JobStore, oldId: string, newId: string): Promise<string[]> {
  const [old, next] = await Promise.all([store.messageIfValid(oldId), store.messageIfValid(newId)]);
  if (old === null || next === null) return [];
  const isFollowed = ({ callbacks, chain }: MessageRecord): boolean =>
    (callbacks?.length ?? 0) + (chain?.length ?? 0) > 0;
  const isPart = ({ chord }: MessageRecord): boolean => chord != null;
  const warnings: string[] = [];
  if (isFollowed(old) && !isFollowed(next))
    warnings.push(
      `The chain and callbacks of job ${oldId} will not go on after ${newId}. Only resuming a failed job continues them.`,
    );
  if (isPart(old) && !isPart(next))
    warnings.push(
      `The chord of job ${oldId} does not get the result of ${newId}. If the chord has failed, its body will not run.`,
    );
  return warnings;
}

/**
 * Returns the data of a job's stored checkpoint, or undefined if there is none.
 * @throws DecodeError if it is corrupt
 */
export async function savedCheckpoint(store: JobStore, id: string): Promise<unknown> {
  const key = store.keys.checkpoint(id);
  const text = (await store.redis.command('GET', key)) as string | null;
  return text === null ? undefined : (readCheckpoint(key, text) ?? undefined);
}

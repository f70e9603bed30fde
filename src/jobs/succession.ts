/**
 * Resuming: a new job, the successor, continues the work of an old one. The manager calls this before it sends the
 * successor's message. A worker calls it when it receives a successor that a Python manager sent. Every step may be repeated.
 */
import { readCheckpoint } from './checkpoint.ts';
import { continuedJobs, ownerOf, withoutContinuation } from './continuation.ts';
import { CHECKPOINT_KEYWORDS } from './message.ts';
import { noteJob } from './status-writer.ts';
import type { MessageRecord } from './record.ts';
import type { Candidate } from './scripts.ts';
import type { JobStore, StoredJob } from './store.ts';

type Kwargs = MessageRecord['kwargs'];

/** The old job, as the caller read it. */
export interface Predecessor {
  readonly stored: StoredJob;
  /** Null if no worker or manager has kept it. */
  readonly message: MessageRecord | null;
  /** Its outcome is stored, and its chord and chain have been told. False for a job that died with its worker. */
  readonly hasEnded: boolean;
}

export interface Successor {
  /** The candidate's id, or that of a candidate who came first. */
  readonly id: string;
  readonly isSent: boolean;
  /** The jobs that get the successor's outcome, the latest first. A job that has ended keeps its own outcome. */
  readonly continues: readonly string[];
}

/** Gives a job its only successor, with a copy of its progress. Null: the job was started or cancelled since it was read. */
export async function nameSuccessor(
  store: JobStore,
  { stored, message, hasEnded }: Predecessor,
  candidate: Omit<Candidate, 'seenInstance'>,
): Promise<Successor | null> {
  const named = await store.nameSuccessor(stored.id, { ...candidate, seenInstance: stored.record?.instance ?? null });
  if (named === null) return null;
  if (hasEnded) return { ...named, continues: [] };
  const earlier = await continuedJobs(store, stored.id, message?.headers ?? {}, ownerOf(stored));
  return { ...named, continues: [stored.id, ...earlier] };
}

/** What a successor takes from the old message: the call, and the callbacks, chain and chord that still wait for it. */
export function inheritedMessage(message: MessageRecord, hasEnded: boolean): MessageRecord {
  const call = withoutContinuation(message);
  if (!hasEnded) return call;
  const followers = { callbacks: null, errbacks: null, chain: null, chord: null };
  return { ...call, ...followers, rootId: null, parentId: null, groupId: null, groupIndex: null };
}

/** Gives the old job the status `resumed`, once the successor's message exists. */
export async function noteResumed(store: JobStore, old: Predecessor, task: string, successorId: string): Promise<void> {
  if (old.hasEnded) return;
  await noteJob(store, old.stored.id, old.message ?? { task, headers: {}, kwargs: {} }, {
    status: 'resumed',
    // A quick successor may have ended already, and the old job with it.
    change: (meta) => (meta.completed_at == null ? { resumed_as: successorId, paused: false } : undefined),
  });
}

/** The data of a job's stored checkpoint; undefined for none. @throws DecodeError if it is damaged */
export async function savedCheckpoint(store: JobStore, id: string): Promise<unknown> {
  const key = store.keys.checkpoint(id);
  const text = (await store.redis.command('GET', key)) as string | null;
  return text === null ? undefined : (readCheckpoint(key, text) ?? undefined);
}

/**
 * Adds a checkpoint to keyword arguments, under the keyword that the call used before or that the handler declares.
 * Without a checkpoint the call keeps the one that it had.
 */
export function withCheckpoint(
  kwargs: Kwargs,
  checkpoint: unknown,
  parameters: readonly { readonly name: string }[],
): Kwargs {
  if (checkpoint === undefined) return kwargs;
  const keyword =
    CHECKPOINT_KEYWORDS.find((name) => Object.hasOwn(kwargs, name)) ??
    CHECKPOINT_KEYWORDS.find((name) => parameters.some((parameter) => parameter.name === name)) ??
    CHECKPOINT_KEYWORDS[0];
  return { ...kwargs, [keyword]: checkpoint };
}

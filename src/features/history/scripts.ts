/** Typed wrappers for the history's Lua scripts. */
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import { HOUR_MS, type HistoryKeys } from './keys.ts';

export interface Bounds {
  readonly seconds: number;
  readonly tasks: number;
  readonly bytes: number;
}

export interface Increment {
  readonly atMs: number;
  readonly field: string;
  readonly by: number;
}

/** A string key to overwrite. */
export interface Replacement {
  readonly key: string;
  readonly value: Buffer;
  readonly ttlMs: number;
}

/** A chunk to append to a stream, and the limits to which the stream is then trimmed. */
export interface Appending {
  readonly chunk: Buffer | null;
  /** How much the chunk counts toward `bounds.tasks`. */
  readonly tasks: number;
  readonly bounds: Bounds;
}

export interface Recording {
  readonly token: string;
  /** Sequence number of the chunk, which lets Redis ignore a chunk that is sent twice. Starts at 1 for each token. */
  readonly number: number;
  /** How long this process keeps the lock that makes it the only event recorder. 0 releases the lock. */
  readonly leaseMs: number;
  readonly untilMs: number;
  readonly events: Appending;
  readonly failures: Appending;
  readonly increments: readonly Increment[];
  readonly replacements: readonly Replacement[];
}

/** TTL of the counters. Charts show the last 24 hours. */
const COUNTERS_MS = 25 * HOUR_MS;

const boundsOf = ({ seconds, tasks, bytes }: Bounds): number[] => [Math.ceil(seconds * 1000), tasks, bytes];

export const KEEP_FAILURE = defineScript({
  file: 'features/history/lua/keep-failure.lua',
  call: (keys: HistoryKeys, id: string, facts: string, message: string | null, bounds: Bounds) => ({
    keys: [keys.failed, keys.failedIndex],
    args: [id, facts, message ?? '', ...boundsOf(bounds)],
  }),
  reply: reply.ignored,
});

export const FORGET_FAILURE = defineScript({
  file: 'features/history/lua/forget-failure.lua',
  call: (keys: HistoryKeys, id: string) => ({ keys: [keys.failed, keys.failedIndex, keys.rerunLock(id)], args: [id] }),
  reply: reply.flag,
});

/** The source of a rerun's message. The kept failure of `failedAtMs` is deleted along with any source. */
export type RerunSource =
  | { readonly kind: 'failure'; readonly failedAtMs: number }
  | { readonly kind: 'dead-letter'; readonly letterId: string; readonly failedAtMs: number | undefined }
  | { readonly kind: 'result'; readonly failedAtMs: number | undefined };

export interface RerunMessage {
  readonly source: RerunSource;
  readonly text: string | Buffer;
  readonly lists: readonly string[];
}

export type RerunReply = 'sent' | 'dropped' | 'overtaken';

/** How long Redis remembers that a rerun was sent, for a client whose reply was lost and for those that wait for it. */
const RECEIPT_SECONDS = 60;

export const BEGIN_RERUN = defineScript({
  file: 'features/history/lua/begin-rerun.lua',
  call: (keys: HistoryKeys, id: string, token: string, lockSeconds: number, unsentSeconds: number) => ({
    keys: [keys.rerunLock(id), keys.unsentRerun(id)],
    args: [token, lockSeconds, unsentSeconds],
  }),
  reply: reply.flag,
});

export const SEND_RERUN = defineScript({
  file: 'features/history/lua/send-rerun.lua',
  call: (keys: HistoryKeys, id: string, token: string, { source, text, lists }: RerunMessage) => ({
    keys: [
      keys.rerunLock(id),
      keys.rerunReceipt(token),
      keys.unsentRerun(id),
      keys.failed,
      keys.failedIndex,
      keys.deadLetters,
      ...lists,
    ],
    args: [
      id,
      token,
      RECEIPT_SECONDS,
      text,
      source.kind,
      source.failedAtMs ?? '',
      source.kind === 'dead-letter' ? source.letterId : '',
    ],
  }),
  reply: (found) => reply.text(found) as RerunReply,
});

export const RECORD_PURGE = defineScript({
  file: 'features/history/lua/record-purge.lua',
  call: (keys: HistoryKeys, ids: readonly string[], maxIds: number, seconds: number) => ({
    keys: [keys.purged],
    args: [maxIds, seconds, ...ids],
  }),
  reply: reply.ignored,
});

export const BEGIN_RECORDING = defineScript({
  file: 'features/history/lua/begin-recording.lua',
  call: (keys: HistoryKeys, token: string, leaseMs: number) => ({ keys: [keys.recorder], args: [token, leaseMs] }),
  reply: reply.optional(reply.integer),
});

export const RECORD = defineScript({
  file: 'features/history/lua/record.lua',
  call: (
    keys: HistoryKeys,
    { token, number, leaseMs, untilMs, events, failures, increments, replacements }: Recording,
  ) => ({
    keys: [
      ...[keys.recorder, keys.events, keys.recordedFailures],
      ...increments.map(({ atMs }) => keys.counters(atMs)),
      ...replacements.map(({ key }) => key),
    ],
    args: [
      ...[token, number, leaseMs, untilMs, COUNTERS_MS, increments.length],
      ...[events, failures].flatMap(({ chunk, tasks, bounds }) => [chunk ?? '', tasks, ...boundsOf(bounds)]),
      ...increments.flatMap(({ field, by }) => [field, by]),
      ...replacements.flatMap(({ value, ttlMs }) => [value, ttlMs]),
    ],
  }),
  reply: reply.flag,
});

/** Limits for the search of a marker in one list, which keep the script within a few milliseconds. */
const MAX_COMPARED = { messages: 20_000, bytes: 16_777_216, markerBytes: 262_144 };

export const COUNT_ARRIVALS = defineScript({
  file: 'features/history/lua/count-arrivals.lua',
  call: (limited: string, lists: readonly { key: string; marker: Buffer | undefined }[]) => ({
    keys: [limited, ...lists.map(({ key }) => key)],
    args: [
      MAX_COMPARED.messages,
      MAX_COMPARED.bytes,
      MAX_COMPARED.markerBytes,
      ...lists.map(({ marker }) => marker ?? ''),
    ],
  }),
  reply: reply.record({
    limited: reply.integer,
    lists: reply.list(reply.record({ length: reply.integer, arrived: reply.integer, marker: reply.bytes })),
  }),
  binary: true,
});

/** Typed wrappers for the history's Lua scripts. */
import * as reply from '../redis/scripting/reply.ts';
import { defineScript } from '../redis/scripting/script.ts';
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

export interface Recording {
  readonly token: string;
  /** Sequence number of the batch, which lets Redis ignore a batch that is sent twice. Starts at 1 for each token. */
  readonly number: number;
  /** How long this process keeps the lock that makes it the only event recorder. 0 releases the lock. */
  readonly leaseMs: number;
  readonly untilMs: number;
  readonly batch: Buffer | null;
  readonly finishedTasks: number;
  readonly increments: readonly Increment[];
}

/** TTL of the counters. Charts show the last 24 hours. */
const COUNTERS_MS = 25 * HOUR_MS;

const boundsOf = ({ seconds, tasks, bytes }: Bounds): number[] => [Math.ceil(seconds * 1000), tasks, bytes];

export const KEEP_FAILURE = defineScript({
  file: 'history/lua/keep-failure.lua',
  call: (keys: HistoryKeys, id: string, facts: string, message: string | null, bounds: Bounds) => ({
    keys: [keys.failed, keys.failedIndex],
    args: [id, facts, message ?? '', ...boundsOf(bounds)],
  }),
  reply: reply.ignored,
});

export const RESEND_FAILURE = defineScript({
  file: 'history/lua/resend-failure.lua',
  call: (
    keys: HistoryKeys,
    failure: { id: string; failedAtMs: number },
    message: Buffer,
    lists: readonly string[],
  ) => ({
    keys: [keys.failed, keys.failedIndex, ...lists],
    args: [failure.id, failure.failedAtMs, message],
  }),
  reply: reply.flag,
});

export const BEGIN_RECORDING = defineScript({
  file: 'history/lua/begin-recording.lua',
  call: (keys: HistoryKeys, token: string, leaseMs: number) => ({ keys: [keys.recorder], args: [token, leaseMs] }),
  reply: reply.optional(reply.integer),
});

export const RECORD = defineScript({
  file: 'history/lua/record.lua',
  call: (
    keys: HistoryKeys,
    { token, number, leaseMs, untilMs, batch, finishedTasks, increments }: Recording,
    bounds: Bounds,
  ) => ({
    keys: [keys.recorder, keys.events, ...increments.map(({ atMs }) => keys.counters(atMs))],
    args: [
      ...[token, number, leaseMs, untilMs, batch ?? '', finishedTasks, ...boundsOf(bounds), COUNTERS_MS],
      ...increments.flatMap(({ field, by }) => [field, by]),
    ],
  }),
  reply: reply.flag,
});

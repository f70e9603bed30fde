/** Lua script definitions of the Redis backend. Each `.lua` file documents its keys, arguments and reply. */
import type { RedisArgument } from '../../redis/base/port.ts';
import { defineChunkedScript } from '../../redis/scripting/chunked-script.ts';
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import type { ChordEnd, PartPlace } from '../chords.ts';
import type { EncodedPart } from '../meta-codec.ts';
import type { ProgressAction, ProgressAddress, StoredProgress } from '../progress.ts';

export interface MetaToStore {
  readonly key: string;
  /** The encoded meta, as a Buffer or an ASCII string. */
  readonly value: string | Buffer;
  /** TTL in seconds. 0 means no expiry. */
  readonly expiresSeconds: number;
  /**
   * If true, the write is skipped if the stored state shows that the task is running or has finished. Only PENDING,
   * RECEIVED, RETRY and REJECTED are overwritten.
   */
  readonly onlyIfWaiting: boolean;
  /**
   * Usually ''. If the script could not parse the stored value, it returns it for the caller to decode. If it is safe
   * to overwrite, the caller retries with the value's SHA1 here.
   */
  readonly seenSha1: string;
}

/**
 * The store script's reply for one record. `settled` means that it was stored, or skipped in favor of the existing
 * state. `unreceived` means that it was stored and reached no subscriber. See store-results.lua for the other verdicts.
 */
export type StoreReply = 'settled' | 'unreceived' | { readonly verdict: string; readonly detail: Buffer };

const verdict = reply.record({ verdict: reply.text, detail: reply.bytes });

export const STORE = defineScript({
  file: 'backend/redis/lua/store-results.lua',
  binary: true,
  call: (metas: readonly MetaToStore[]) => {
    const args: RedisArgument[] = [];
    for (const { expiresSeconds, value } of metas) args.push(expiresSeconds, value);
    const isGuarded = metas.some(({ onlyIfWaiting }) => onlyIfWaiting);
    if (isGuarded || metas.some(({ seenSha1 }) => seenSha1 !== ''))
      for (const { seenSha1 } of metas) args.push(seenSha1);
    if (isGuarded) for (const { onlyIfWaiting } of metas) args.push(onlyIfWaiting ? '1' : '');
    return { keys: metas.map(({ key }) => key), args };
  },
  reply: reply.list((value): StoreReply => {
    if (value === 2) return 'unreceived';
    return value === 0 || value === 1 ? 'settled' : verdict(value);
  }),
});

export const REPUBLISH = defineScript({
  file: 'backend/redis/lua/republish-results.lua',
  call: (keys: readonly string[]) => ({ keys }),
  reply: reply.ignored,
});

export const RESERVE_RATE = defineScript({
  file: 'backend/redis/lua/reserve-rate.lua',
  call: (key: string, limit: number, perSeconds: number) => ({ keys: [key], args: [limit, perSeconds] }),
  reply: reply.integer,
});

export const APPEND_ONCE = defineScript({
  file: 'backend/redis/lua/append-once.lua',
  call: (key: string, marker: string, texts: readonly string[], keep: number, expiresSeconds: number) => ({
    keys: [key, marker],
    args: [-keep, expiresSeconds, ...texts],
  }),
  reply: reply.ignored,
});

const readProgress = reply.record({
  isFlagged: reply.flag,
  appliedAt: reply.integer,
  checkpoint: reply.optional(reply.text),
  flat: reply.optional(reply.list(reply.text)),
});

export const PROGRESS = defineChunkedScript({
  file: 'backend/redis/lua/progress.lua',
  // After a longer outage, another worker may have taken over the task, and saved newer progress.
  maxDelayMs: 3000,
  call: (keys: readonly string[], address: ProgressAddress, action: ProgressAction) => ({
    subject: address.hash,
    keys,
    args: progressArguments(address, action),
  }),
  reply: (given): StoredProgress => {
    const { isFlagged, appliedAt, checkpoint, flat } = readProgress(given);
    const pairs = flat?.flatMap((name, i) => (i % 2 === 0 ? [[name, flat[i + 1] as string] as const] : []));
    return { isFlagged, appliedAt, checkpoint, fields: pairs === undefined ? {} : Object.fromEntries(pairs) };
  },
});

function progressArguments(address: ProgressAddress, action: ProgressAction): RedisArgument[] {
  const { call, takesFront, unlessSet = [], version } = address;
  const write = action.kind === 'write' ? action : undefined;
  const names = action.kind === 'pick' ? action.names : unlessSet;
  const { checkpoint = '', drop = [], fields = [] } = write ?? {};
  const switches =
    (takesFront === true ? 'f' : '') +
    (action.kind === 'read' && action.withFields ? 'a' : '') +
    (write?.keepsCheckpoint === true ? 'k' : '') +
    (write?.unlessFlagged === true ? 'u' : '') +
    (version === undefined ? '' : 'v');
  const head = `${switches} ${names.length} ${drop.length} ${'seconds' in action ? action.seconds : 0} ${call}`;
  const args: RedisArgument[] = [action.kind, head, checkpoint, ...names, ...drop, ...(version ?? [])];
  for (const field of fields) args.push(field[0], field[1]);
  return args;
}

export const BEGIN_CHORD = defineScript({
  file: 'backend/redis/lua/begin-chord.lua',
  call: (keys: readonly string[], size: number, expiresSeconds: number) => ({ keys, args: [size, expiresSeconds] }),
  reply: reply.ignored,
});

export const ADD_TO_CHORD_SIZE = defineScript({
  file: 'backend/redis/lua/add-to-chord-size.lua',
  call: (keys: readonly string[], token: string, expiresSeconds: number) => ({ keys, args: [token, expiresSeconds] }),
  reply: reply.ignored,
});

export interface PartToAdd extends EncodedPart {
  /** The chord's Redis keys, from `ResultKeys.chord`. */
  readonly keys: readonly string[];
  readonly groupIndex: number | null;
  readonly taskId: string;
  readonly token: string;
  readonly isSuccess: boolean;
}

export interface AddPartsOptions {
  readonly isOrdered: boolean;
  readonly expiresSeconds: number;
  readonly headerExpiresSeconds: number;
  readonly lockMs: number;
  /**
   * Number of leading bytes (msgpack's array length) to skip when the script compares encoded header results to find
   * duplicates.
   */
  readonly headBytes: number;
}

const refusal = reply.record({ verdict: reply.text, reason: reply.text });

export const ADD_PARTS = defineScript({
  file: 'backend/redis/lua/add-chord-parts.lua',
  call: (parts: readonly PartToAdd[], options: AddPartsOptions) => {
    const { isOrdered, expiresSeconds, headerExpiresSeconds, lockMs, headBytes } = options;
    const args: RedisArgument[] = [isOrdered ? 1 : 0, expiresSeconds, headerExpiresSeconds, lockMs, headBytes];
    for (const { groupIndex, taskId, token, member, isSuccess, prefix, successPrefix } of parts) {
      args.push(groupIndex ?? '+inf', taskId, token, member, isSuccess ? 1 : 0, prefix, successPrefix);
    }
    return { keys: parts.flatMap(({ keys }) => keys), args };
  },
  reply: reply.list((value) => (typeof value === 'string' ? value : refusal(value))),
});

export const UNCOUNT_PART = defineScript({
  file: 'backend/redis/lua/uncount-chord-part.lua',
  call: (
    keys: readonly string[],
    action: 'prepare' | 'commit',
    isOrdered: boolean,
    part: PartPlace,
    member: Buffer,
  ) => ({
    keys,
    args: [action, isOrdered ? 1 : 0, part.taskId, part.groupIndex ?? '+inf', member],
  }),
  reply: reply.flag,
});

export const RENEW_CHORD_LOCK = defineScript({
  file: 'backend/redis/lua/renew-chord-lock.lua',
  call: (keys: readonly string[], token: string, lockMs: number) => ({ keys, args: [token, lockMs] }),
  reply: reply.flag,
});

export const END_CHORD = defineScript({
  file: 'backend/redis/lua/end-chord.lua',
  call: (keys: readonly string[], token: string, outcome: ChordEnd, keptSeconds: number) => ({
    keys,
    args: [token, outcome, keptSeconds],
  }),
  reply: reply.ignored,
});

/** Typed wrappers for redbeat's Lua scripts. Each script is documented in its `.lua` file. */
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript, type ScriptCall } from '../../redis/scripting/script.ts';
import { DEFINITION_FIELDS, type EntryKind, type RedBeatKeys } from './keys.ts';

export interface Lock {
  readonly key: string;
  readonly token: string;
  readonly milliseconds: number;
}

function withLock({ keys, args = [] }: ScriptCall, lock: Lock | null): ScriptCall {
  return lock === null ? { keys, args } : { keys: [...keys, lock.key], args: [...args, lock.token, lock.milliseconds] };
}

export const READ_DUE = defineScript({
  file: 'beat/redbeat/lua/redbeat-read-due.lua',
  call: (keys: RedBeatKeys, kind: EntryKind, lock: Lock | null, nowSeconds: number, aheadSeconds: number) =>
    withLock(
      {
        keys: [keys.schedule(kind), keys.statics(kind), keys.schedule('extended'), keys.pending(kind)],
        args: [DEFINITION_FIELDS[kind], nowSeconds, nowSeconds + aheadSeconds],
      },
      lock,
    ),
  binary: true,
  reply: reply.record({
    entries: reply.list(
      reply.record({
        key: reply.text,
        score: reply.decimal,
        isHash: reply.flag,
        definition: reply.optional(reply.bytes),
        meta: reply.optional(reply.bytes),
        change: reply.optional(reply.bytes),
      }),
    ),
    /**
     * True if Redis appears to have lost its data: no beat owned the leader lock, and no `beat_schedule` entries are
     * stored. With locking disabled, true if there are no entries at all.
     */
    isScheduleLost: reply.flag,
    hasExtended: reply.flag,
    /** Task ids and their pending runs, alternating. */
    pending: reply.list(reply.text),
    /** Remaining time of the lock, set only if another beat owns it. Negative if that lock never expires. */
    otherLockMs: reply.optional(reply.integer),
    otherToken: reply.optional(reply.text),
  }),
});

interface FieldChange {
  readonly key: string;
  readonly kind: EntryKind;
  /** SHA-1 of the entry's definition and meta as they were read. */
  readonly digest: string;
  readonly field: 'definition' | 'meta';
  readonly text: string | Buffer;
  readonly score?: number | undefined;
  readonly pending?: readonly [taskId: string, run: string];
}

export const CHANGE = defineScript({
  file: 'beat/redbeat/lua/redbeat-change.lua',
  call: (keys: RedBeatKeys, lock: Lock | null, { key, kind, digest, field, text, score, pending }: FieldChange) =>
    withLock(
      {
        keys: [key, keys.schedule(kind), keys.pending(kind)],
        args: [DEFINITION_FIELDS[kind], digest, field, text, score ?? '', ...(pending ?? ['', ''])],
      },
      lock,
    ),
  reply: (response) => {
    const code = reply.integer(response);
    return code === 1 ? 'changed' : code === 0 ? 'outdated' : 'lock-lost';
  },
});

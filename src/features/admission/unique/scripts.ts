/**
 * Typed wrappers for the Lua scripts of the task option `unique`. Each script is safe to repeat after a lost reply. The
 * stored data is described in README.md.
 */
import type { BrokerKeys } from '../../../broker/base/keys.ts';
import type { Origin } from '../../../protocol/origin.ts';
import { replyError } from '../../../redis/base/errors.ts';
import type { RedisArgument } from '../../../redis/base/port.ts';
import * as reply from '../../../redis/scripting/reply.ts';
import { defineScript, type ScriptCall, type TypedScript } from '../../../redis/scripting/script.ts';
import type { OnDuplicate } from '../../../tasks/options/feature-types.ts';

/** Identifies a message of a unique task. */
export interface UniqueMessage {
  /** The unique key: the task name, a colon and the value of `by`. */
  readonly key: string;
  readonly id: string;
  /** The message's field in `unacked`, which is normally its delivery tag. */
  readonly tag: string;
}

/** A message of a unique task that a worker has received. */
export interface UniqueCall extends UniqueMessage {
  /** The id of this worker process, or '' if it did not acquire the unique key itself. */
  readonly instance: string;
  readonly onDuplicate: OnDuplicate;
  readonly isUntilStarted: boolean;
}

export interface EnteringCall extends UniqueCall {
  readonly queue: string;
  /** Send time in Unix seconds by Redis' clock, if the sender recorded it. */
  readonly sentAt?: string | undefined;
  readonly etaMs?: number | null;
  readonly expiresAtMs?: number | null;
  readonly isRedelivered?: boolean;
  /** Redis' time in microseconds at which the message first left its list, if known. */
  readonly position?: number | null;
  /** When a debounced call has overwritten this message, in Unix seconds. That is its age, whatever its position. */
  readonly turnAt?: number | null;
  readonly priority?: number | null;
  /** @defaultValue 'call' */
  readonly origin?: Origin;
  /** True if the message says that it belongs to the replacement of a task with the same key. */
  readonly isMarkedPart?: boolean;
  /** True for such a part if its outcome is not that of the whole replacement. No call joins it. */
  readonly isIntermediate?: boolean;
  /** Id of the task that sent the message. */
  readonly parentId?: string | null;
  /** Id of the paused job that this call resumes or restarts. */
  readonly predecessor?: string | undefined;
  /** True shortly after a Redis outage, when live workers may look dead because they could not renew their leases. */
  readonly isUnsure?: boolean;
  /**
   * Set if the script's previous reply asked for a search: whether the message of the call that holds the key was
   * found.
   */
  readonly searched?: { readonly token: string; readonly isFound: boolean };
  /**
   * True if the script's previous reply said to share another task's outcome ('join' mode), but that task never stored
   * one.
   */
  readonly hasNoOutcome?: boolean;
}

export interface BeginningCall extends UniqueCall {
  /** True if the message is about to be acknowledged, before the task runs. */
  readonly isAcknowledged: boolean;
  /** True if the expiry in the message has ceased to apply. */
  readonly isExpiryLifted?: boolean;
  readonly storesOutcome: boolean;
}

export interface ReleasingCall extends UniqueCall {
  /** How the task's run finished. Null if the task did not do its work, in which case a duplicate may run instead. */
  readonly run: 'ended' | 'terminated' | 'replaced' | null;
  readonly storesOutcome: boolean;
  /** The links that the run has dropped, such as `chain`, separated by spaces. Joined calls drop them too. */
  readonly dropped?: string;
}

export interface OutgoingMessage extends UniqueMessage {
  readonly queue: string;
  readonly list: string;
  /** As in `EnteringCall`. */
  readonly isIntermediate?: boolean;
  readonly expiresAtMs: number | null;
  /**
   * The serialized message. For a new call, it is split at the position where the script inserts the send time.
   * For a message that inherits the key, `head` is the whole message.
   */
  readonly text: readonly [head: string, tail?: string];
}

/**
 * A call that holds a unique key, but whose message is not in `unacked`. Only a search of the queues can show whether
 * the message still exists.
 */
export interface UnseenHolder {
  readonly id: string;
  readonly queue: string;
  /** Identifies the holder when the search result is passed back to the script. */
  readonly token: string;
}

/**
 * How long a message waits in Redis before it is checked again: the delay in seconds, and the wake-up time by Redis'
 * clock.
 */
export interface ParkDelay {
  readonly seconds: number;
  readonly dueAt: number;
}

export type EnterResult =
  /** The call holds the key or does not need it. It runs now (`run`) or at its ETA (`later`). */
  | { readonly kind: 'run' | 'later' }
  /** The call is a duplicate with the same task id as the call that runs instead, so it must not store a result. */
  | { readonly kind: 'copy' }
  | { readonly kind: 'duplicate'; readonly of: string }
  | ({ readonly kind: 'wait'; readonly hasWoken: boolean } & ParkDelay)
  /**
   * The call shares the outcome of task `of` ('join' mode), which has finished. If that outcome is not stored yet,
   * check again after `seconds`. If `seconds` is 0, it will never be stored.
   */
  | ({
      readonly kind: 'ended';
      readonly of: string;
      readonly isStored: boolean;
      readonly isReplaced?: true;
      readonly dropped?: string;
    } & ParkDelay);

export interface Released {
  /** True if other calls wait for the key, and should be checked again now. */
  readonly isAwaited: boolean;
}

type Search = { readonly kind: 'search' } & UnseenHolder;

/** A script that processes a chunk of calls, and returns a value or an error for each call. */
export type ChunkScript<Call, Result> = TypedScript<[BrokerKeys, readonly Call[]], (Result | Error)[]>;

function withRecords(keys: BrokerKeys, ...args: RedisArgument[]): ScriptCall {
  return { keys: [keys.unacked, keys.unackedIndex, keys.members], args: [keys.own, ...args] };
}

/** The fields of a call, by their names in Lua. False, null and undefined become nil. */
type LuaFields = Readonly<Record<string, string | number | boolean | null | undefined>>;

/**
 * Defines a script that uses lua/chunk.lua.
 *
 * @param fieldsOf - must return the same names in the same order for every call.
 */
function defineChunk<Call, Result>(file: string, fieldsOf: (call: Call) => LuaFields): ChunkScript<Call, Result> {
  return defineScript({
    file,
    call: (keys: BrokerKeys, calls: readonly Call[]) => {
      const fields = calls.map(fieldsOf);
      const values = fields
        .flatMap((each) => Object.values(each))
        .map((value) => (value === true ? '1' : String(value || '')));
      return withRecords(keys, Object.keys(fields[0] ?? {}).join(' '), ...values);
    },
    reply: reply.list((found) => {
      const result = JSON.parse(reply.text(found)) as Result & { readonly error?: string };
      return result.error === undefined ? result : replyError(new Error(result.error));
    }),
  });
}

function callFields({ key, id, tag, instance, onDuplicate, isUntilStarted }: UniqueCall): LuaFields {
  return { key, id, tag, instance, mode: onDuplicate, until_started: isUntilStarted };
}

const inSeconds = (ms: number | null | undefined): number | null => (ms == null ? null : ms / 1000);

export const ENTER_UNIQUE = defineChunk<EnteringCall, EnterResult | Search>(
  'features/admission/unique/lua/unique-enter.lua',
  (call) => ({
    ...callFields(call),
    queue: call.queue,
    origin: call.origin,
    is_marked_part: call.isMarkedPart,
    is_intermediate: call.isIntermediate,
    predecessor: call.predecessor,
    parent: call.parentId,
    is_redelivered: call.isRedelivered,
    sent_at: call.sentAt,
    position: call.position,
    turn_at: call.turnAt,
    source: `${call.queue} ${call.priority ?? 0}`,
    eta: inSeconds(call.etaMs),
    expires: inSeconds(call.expiresAtMs),
    is_unsure: call.isUnsure,
    found: call.searched?.isFound === true && call.searched.token,
    missing: call.searched?.isFound === false && call.searched.token,
    has_no_outcome: call.hasNoOutcome,
  }),
);

/**
 * Runs after messages were stored in Redis to wait for a unique key. `isWoken` is true for a message that is already due
 * to be checked again, for example because the key was released while it was being stored.
 */
export const PARKED_UNIQUE = defineChunk<UniqueMessage, { readonly isWoken: boolean }>(
  'features/admission/unique/lua/unique-parked.lua',
  ({ key, id, tag }) => ({ key, id, tag }),
);

export const BEGIN_UNIQUE = defineChunk<BeginningCall, Released & { readonly mayStart: boolean }>(
  'features/admission/unique/lua/unique-begin.lua',
  (call) => ({
    ...callFields(call),
    is_acknowledged: call.isAcknowledged,
    is_expiry_lifted: call.isExpiryLifted,
    stored: call.storesOutcome,
  }),
);

export const RELEASE_UNIQUE = defineChunk<ReleasingCall, Released>(
  'features/admission/unique/lua/unique-release.lua',
  (call) => ({
    ...callFields(call),
    run: call.run,
    dropped: call.dropped,
    stored: call.storesOutcome,
  }),
);

export const SEND_UNIQUE = defineChunk<OutgoingMessage, unknown>(
  'features/admission/unique/lua/unique-send.lua',
  ({ key, id, tag, queue, list, isIntermediate, expiresAtMs, text: [head, tail] }) => ({
    key,
    id,
    tag,
    queue,
    list,
    is_intermediate: isIntermediate,
    expires: inSeconds(expiresAtMs),
    head,
    tail,
  }),
);

/** Makes one page of the messages that wait for a unique key due immediately. Returns the next cursor. */
export const WAKE_UNIQUE = defineScript({
  file: 'features/admission/unique/lua/unique-wake.lua',
  call: (keys: BrokerKeys, key: string, cursor: string, joined: string) => withRecords(keys, key, cursor, joined),
  reply: reply.text,
});

export const SWEEP_UNIQUE = defineScript({
  file: 'features/admission/unique/lua/unique-sweep.lua',
  call: (keys: BrokerKeys, cursor: string, isUnsure: boolean, missing: readonly UnseenHolder[]) =>
    withRecords(keys, cursor, isUnsure ? '1' : '', ...missing.map(({ token }) => token)),
  reply: reply.record({
    cursor: reply.text,
    deleted: reply.integer,
    unseen: reply.rows({ id: reply.text, queue: reply.text, token: reply.text, isOld: reply.flag }),
  }),
});

export const RECORDED_UNIQUE = defineScript({
  file: 'features/admission/unique/lua/unique-recorded.lua',
  call: (keys: BrokerKeys, instance: string, cursor: string | null, names: readonly string[]) =>
    withRecords(keys, instance, cursor ?? '', ...names),
  reply: reply.record({ cursor: reply.text, records: reply.rows({ name: reply.text, tag: reply.text }) }),
});

/** A holder record that differs from what its worker does. */
export interface Correction extends Pick<UniqueCall, 'tag' | 'instance'> {
  /** A unique key, or the name of a run. */
  readonly name: string;
  /** Set if the call runs and its record is missing. Otherwise the call has left the worker. */
  readonly running?: Pick<EnteringCall, 'id' | 'queue' | 'isIntermediate'> & { readonly sentAt: string | null };
}

export const CORRECT_UNIQUE = defineChunk<Correction, { readonly isRestored?: true }>(
  'features/admission/unique/lua/unique-correct.lua',
  ({ name, tag, instance, running }) => ({
    name,
    tag,
    instance,
    id: running?.id,
    queue: running?.queue,
    since: running?.sentAt,
    is_intermediate: running?.isIntermediate,
  }),
);

export const UNIQUE_HOLDERS = defineScript({
  file: 'features/admission/unique/lua/unique-holders.lua',
  call: (keys: BrokerKeys, maxCount: number) => withRecords(keys, maxCount),
  reply: reply.rows({ key: reply.text, id: reply.text }),
});

export const UNIQUE_BLOCKER = defineScript({
  file: 'features/admission/unique/lua/unique-blocker.lua',
  call: (keys: BrokerKeys, id: string, field: string) => withRecords(keys, id, field),
  reply: reply.optional(reply.record({ key: reply.text, isJoined: reply.flag, holder: reply.optional(reply.text) })),
});

/**
 * Typed wrappers for the Lua scripts of the task option `unique`. Each script is safe to repeat after a lost reply. The
 * stored data is described in lua/records.lua.
 */
import type { BrokerKeys } from '../../broker/base/keys.ts';
import { replyError } from '../../redis/base/errors.ts';
import type { RedisArgument } from '../../redis/base/port.ts';
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript, type ScriptCall, type TypedScript } from '../../redis/scripting/script.ts';

/** Determines how a call is handled if another call already holds its unique key. */
export type OnDuplicate = 'skip' | 'join' | 'after';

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
  /** True if the message replaces a task that called `replace`, and therefore has that task's id. */
  readonly isReplacement?: boolean;
  /** True for a retry or a resumed job. Such a call is never a duplicate, and waits if another call holds the key. */
  readonly continues?: boolean;
  /** Id of the job that this call resumes. */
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
  readonly storesOutcome: boolean;
}

export interface ReleasingCall extends UniqueCall {
  /** How the task's run finished. Null if the task did not do its work, in which case a duplicate may run instead. */
  readonly run: 'ended' | 'terminated' | null;
  readonly storesOutcome: boolean;
}

export interface OutgoingMessage extends UniqueMessage {
  readonly queue: string;
  readonly list: string;
  readonly expiresAtMs: number | null;
  /**
   * The serialized message. For a first attempt, it is split at the position where the script inserts the send time.
   * For a retry, `head` is the whole message.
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
  readonly until: number;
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
  | ({ readonly kind: 'ended'; readonly of: string; readonly isStored: boolean } & ParkDelay);

type Search = { readonly kind: 'search' } & UnseenHolder;

/** A script that processes a batch of calls, and returns a value or an error for each call. */
export type BatchScript<Call, Result> = TypedScript<[BrokerKeys, readonly Call[]], (Result | Error)[]>;

function withRecords(keys: BrokerKeys, ...args: RedisArgument[]): ScriptCall {
  return { keys: [keys.unacked, keys.unackedIndex, keys.members], args: [keys.own, ...args] };
}

function defineBatch<Call, Result>(definition: {
  readonly file: string;
  /** Returns a call's arguments in the order of the script's FIELDS. False, null and undefined become nil in Lua. */
  readonly values: (call: Call) => readonly (string | number | boolean | null | undefined)[];
  readonly parseReply: (words: readonly string[]) => Result;
}): BatchScript<Call, Result> {
  const { file, values, parseReply } = definition;
  return defineScript({
    file,
    call: (keys: BrokerKeys, calls: readonly Call[]) =>
      withRecords(keys, ...calls.flatMap(values).map((value) => (value === true ? '1' : String(value || '')))),
    reply: reply.list((found) => {
      const words = reply.list(reply.text)(found);
      return words[0] === 'error' ? replyError(new Error(words[1])) : parseReply(words);
    }),
  });
}

function callValues({ key, id, tag, instance, onDuplicate, isUntilStarted }: UniqueCall): (string | boolean)[] {
  return [key, id, tag, instance, onDuplicate, isUntilStarted];
}

const inSeconds = (ms: number | null | undefined): number | null => (ms == null ? null : ms / 1000);

export const ENTER_UNIQUE = defineBatch({
  file: 'limits/unique/lua/unique-enter.lua',
  values: ({ searched, ...call }: EnteringCall) => [
    ...callValues(call),
    ...[call.queue, call.sentAt, inSeconds(call.etaMs), inSeconds(call.expiresAtMs)],
    ...[call.isRedelivered, call.isReplacement, call.continues, call.predecessor, call.isUnsure],
    ...[searched?.isFound === true && searched.token, searched?.isFound === false && searched.token, call.hasNoOutcome],
  ],
  parseReply: ([kind, first = '', second = '', third = '', fourth]): EnterResult | Search => {
    const pause = { seconds: Number(first), until: Number(second) };
    if (kind === 'run' || kind === 'later' || kind === 'copy') return { kind };
    if (kind === 'duplicate') return { kind, of: first };
    if (kind === 'search') return { kind, id: first, queue: second, token: third };
    if (kind === 'wait') return { kind, ...pause, hasWoken: third === '1' };
    if (kind === 'ended') return { kind, ...pause, of: third, isStored: fourth === '1' };
    throw new TypeError(`unknown reply ${String(kind)}`);
  },
});

/**
 * Runs after messages were stored in Redis to wait for a unique key. Returns true for a message that is already due to
 * be checked again, for example because the key was released while it was being stored.
 */
export const PARKED_UNIQUE = defineBatch({
  file: 'limits/unique/lua/unique-parked.lua',
  values: ({ key, id, tag }: UniqueMessage) => [key, id, tag],
  parseReply: ([word]) => word === 'woken',
});

export const BEGIN_UNIQUE = defineBatch({
  file: 'limits/unique/lua/unique-begin.lua',
  values: (call: BeginningCall) => [...callValues(call), call.isAcknowledged, call.storesOutcome],
  parseReply: ([word]) => ({ mayStart: word !== 'lost', isAwaited: word === 'awaited' }),
});

/**
 * Releases unique keys. Returns, for each call, whether other calls wait for its key and should be checked again now.
 */
export const RELEASE_UNIQUE = defineBatch({
  file: 'limits/unique/lua/unique-release.lua',
  values: (call: ReleasingCall) => [...callValues(call), call.run, call.storesOutcome],
  parseReply: ([word]) => word === 'awaited',
});

export const SEND_UNIQUE = defineBatch({
  file: 'limits/unique/lua/unique-send.lua',
  values: ({ key, id, tag, queue, list, expiresAtMs, text: [head, tail] }: OutgoingMessage) => [
    ...[key, id, tag, queue, list],
    ...[inSeconds(expiresAtMs), head, tail],
  ],
  parseReply: () => undefined,
});

/** Makes one page of the messages that wait for a unique key due immediately. Returns the next cursor. */
export const WAKE_UNIQUE = defineScript({
  file: 'limits/unique/lua/unique-wake.lua',
  call: (keys: BrokerKeys, key: string, cursor: string, joined: string) => withRecords(keys, key, cursor, joined),
  reply: reply.text,
});

export const SWEEP_UNIQUE = defineScript({
  file: 'limits/unique/lua/unique-sweep.lua',
  call: (keys: BrokerKeys, cursor: string, isUnsure: boolean, missing: readonly UnseenHolder[]) =>
    withRecords(keys, cursor, isUnsure ? '1' : '', ...missing.map(({ token }) => token)),
  reply: reply.record({
    cursor: reply.text,
    deleted: reply.integer,
    unseen: reply.rows({ id: reply.text, queue: reply.text, token: reply.text, isOld: reply.flag }),
  }),
});

export const UNIQUE_HOLDERS = defineScript({
  file: 'limits/unique/lua/unique-holders.lua',
  call: (keys: BrokerKeys, maxCount: number) => withRecords(keys, maxCount),
  reply: reply.rows({ key: reply.text, id: reply.text }),
});

export const UNIQUE_BLOCKER = defineScript({
  file: 'limits/unique/lua/unique-blocker.lua',
  call: (keys: BrokerKeys, id: string, field: string) => withRecords(keys, id, field),
  reply: reply.optional(reply.record({ key: reply.text, holder: reply.optional(reply.text) })),
});

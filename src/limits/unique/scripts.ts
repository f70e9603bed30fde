/** The scripts of the option `unique`. lua/records.lua describes what they store. Each may be repeated after a lost reply. */
import type { BrokerKeys } from '../../broker/base/keys.ts';
import { replyError } from '../../redis/base/errors.ts';
import type { RedisArgument } from '../../redis/base/port.ts';
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript, type ScriptCall, type TypedScript } from '../../redis/scripting/script.ts';

/** What becomes of a call whose key another call has. */
export type OnDuplicate = 'skip' | 'join' | 'after';

/** A message of a unique task. */
export interface UniqueMessage {
  /** The task's name, a colon and the value of `by`. */
  readonly key: string;
  readonly id: string;
  /** Its field in `unacked`, which normally is the delivery tag. */
  readonly tag: string;
}

/** A message that a worker has received. */
export interface UniqueCall extends UniqueMessage {
  /** The worker's instance; '' if this worker did not take the key itself. */
  readonly instance: string;
  readonly onDuplicate: OnDuplicate;
  readonly isUntilStarted: boolean;
}

export interface EnteringCall extends UniqueCall {
  readonly queue: string;
  /** Unix seconds by Redis' clock, if the sender wrote them. */
  readonly sentAt?: string | undefined;
  readonly etaMs?: number | null;
  readonly expiresAtMs?: number | null;
  readonly isRedelivered?: boolean;
  /** It has the id of a task that called `replace`. */
  readonly isReplacement?: boolean;
  /** A retry or a resumed job. It is never a duplicate, and waits if another call has the key. */
  readonly continues?: boolean;
  /** The job that this one has resumed. */
  readonly predecessor?: string | undefined;
  /** Redis was away, so an expired lease does not prove that a worker is dead. */
  readonly isUnsure?: boolean;
  /** The verdict on the holder that the last answer asked to search for. */
  readonly searched?: { readonly token: string; readonly isFound: boolean };
  /** The outcome that the last answer named was never stored. */
  readonly hasNoOutcome?: boolean;
}

export interface BeginningCall extends UniqueCall {
  /** Its message is about to be acknowledged. */
  readonly isAcknowledged: boolean;
  readonly storesOutcome: boolean;
}

export interface ReleasingCall extends UniqueCall {
  /** Null: it has not done its work, so its duplicates may run instead. */
  readonly run: 'ended' | 'terminated' | null;
  readonly storesOutcome: boolean;
}

export interface OutgoingMessage extends UniqueMessage {
  readonly queue: string;
  readonly list: string;
  readonly expiresAtMs: number | null;
  /** Of a first attempt, the parts before and after the time of sending. Of a retry, the whole message. */
  readonly text: readonly [head: string, tail?: string];
}

/** A holder whose message is not in `unacked`. */
export interface UnseenHolder {
  readonly id: string;
  readonly queue: string;
  /** Names the holder in the verdict of a search. */
  readonly token: string;
}

/** How long to park a message, and until when by Redis' clock. */
export interface Pause {
  readonly seconds: number;
  readonly until: number;
}

export type Entrance =
  /** It has the key, or needs none. It runs now, or at its ETA. */
  | { readonly kind: 'run' | 'later' }
  /** A duplicate with the same id as the call that replaces it. */
  | { readonly kind: 'copy' }
  | { readonly kind: 'duplicate'; readonly of: string }
  | ({ readonly kind: 'wait'; readonly hasWoken: boolean } & Pause)
  /** The call that it joined has ended. If the outcome is not stored yet, it may be after the pause; never if that is 0. */
  | ({ readonly kind: 'ended'; readonly of: string; readonly isStored: boolean } & Pause);

type Search = { readonly kind: 'search' } & UnseenHolder;

/** A script that handles many calls, and answers each one with a value or an error. */
export type BatchScript<Call, Answer> = TypedScript<[BrokerKeys, readonly Call[]], (Answer | Error)[]>;

function withRecords(keys: BrokerKeys, ...args: RedisArgument[]): ScriptCall {
  return { keys: [keys.unacked, keys.unackedIndex, keys.members], args: [keys.own, ...args] };
}

function defineBatch<Call, Answer>(definition: {
  readonly file: string;
  /** In the order of the script's FIELDS. False, null and undefined arrive as nil. */
  readonly values: (call: Call) => readonly (string | number | boolean | null | undefined)[];
  readonly answer: (words: readonly string[]) => Answer;
}): BatchScript<Call, Answer> {
  const { file, values, answer } = definition;
  return defineScript({
    file,
    call: (keys: BrokerKeys, calls: readonly Call[]) =>
      withRecords(keys, ...calls.flatMap(values).map((value) => (value === true ? '1' : String(value || '')))),
    reply: reply.list((found) => {
      const words = reply.list(reply.text)(found);
      return words[0] === 'error' ? replyError(new Error(words[1])) : answer(words);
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
  answer: ([kind, first = '', second = '', third = '', fourth]): Entrance | Search => {
    const pause = { seconds: Number(first), until: Number(second) };
    if (kind === 'run' || kind === 'later' || kind === 'copy') return { kind };
    if (kind === 'duplicate') return { kind, of: first };
    if (kind === 'search') return { kind, id: first, queue: second, token: third };
    if (kind === 'wait') return { kind, ...pause, hasWoken: third === '1' };
    if (kind === 'ended') return { kind, ...pause, of: third, isStored: fourth === '1' };
    throw new TypeError(`unknown answer ${String(kind)}`);
  },
});

/** @returns for each message, whether it is due now */
export const PARKED_UNIQUE = defineBatch({
  file: 'limits/unique/lua/unique-parked.lua',
  values: ({ key, id, tag }: UniqueMessage) => [key, id, tag],
  answer: ([word]) => word === 'woken',
});

export const BEGIN_UNIQUE = defineBatch({
  file: 'limits/unique/lua/unique-begin.lua',
  values: (call: BeginningCall) => [...callValues(call), call.isAcknowledged, call.storesOutcome],
  answer: ([word]) => ({ mayStart: word !== 'lost', isAwaited: word === 'awaited' }),
});

/** @returns for each call, whether waiters should be woken */
export const RELEASE_UNIQUE = defineBatch({
  file: 'limits/unique/lua/unique-release.lua',
  values: (call: ReleasingCall) => [...callValues(call), call.run, call.storesOutcome],
  answer: ([word]) => word === 'awaited',
});

export const SEND_UNIQUE = defineBatch({
  file: 'limits/unique/lua/unique-send.lua',
  values: ({ key, id, tag, queue, list, expiresAtMs, text: [head, tail] }: OutgoingMessage) => [
    ...[key, id, tag, queue, list],
    ...[inSeconds(expiresAtMs), head, tail],
  ],
  answer: () => undefined,
});

/** @returns the next cursor */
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
  call: (keys: BrokerKeys, most: number) => withRecords(keys, most),
  reply: reply.rows({ key: reply.text, id: reply.text }),
});

export const UNIQUE_BLOCKER = defineScript({
  file: 'limits/unique/lua/unique-blocker.lua',
  call: (keys: BrokerKeys, id: string, field: string) => withRecords(keys, id, field),
  reply: reply.optional(reply.record({ key: reply.text, holder: reply.optional(reply.text) })),
});

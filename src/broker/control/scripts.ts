/**
 * Typed wrappers for the Lua scripts behind remote control, revokes and task discovery. Each `.lua` file documents its
 * script.
 */
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { bindingMember } from '../routing/bindings.ts';

/** The reply address of a client that waits for remote-control replies. */
export interface Requester {
  readonly exchange: string;
  readonly routingKey: string;
}

/** Returns the name of a reply queue, which kombu builds from the routing key and the exchange. */
function replyQueueOf({ exchange, routingKey }: Requester): string {
  return `${routingKey}.${exchange}`;
}

export function replyListOf(keys: BrokerKeys, requester: Requester): string {
  return keys.list(replyQueueOf(requester), 0);
}

export function replyBindingOf(keys: BrokerKeys, requester: Requester): string {
  return bindingMember(keys, { routingKey: requester.routingKey, pattern: '', queue: replyQueueOf(requester) });
}

/**
 * Sends a remote-control reply.
 * @returns false if the client that sent the request no longer waits for replies
 */
export const REPLY = defineScript({
  file: 'broker/control/lua/reply.lua',
  call: (keys: BrokerKeys, requester: Requester, envelope: string, ttlSeconds: number) => ({
    keys: [keys.binding(requester.exchange), replyListOf(keys, requester)],
    args: [replyBindingOf(keys, requester), envelope, Math.ceil(ttlSeconds)],
  }),
  reply: reply.flag,
});

export const OPEN_REPLY_QUEUE = defineScript({
  file: 'broker/control/lua/open-reply-queue.lua',
  call: (keys: BrokerKeys, requester: Requester, ttlSeconds: number) => ({
    keys: [keys.binding(requester.exchange), keys.requester(requester.routingKey)],
    args: [replyBindingOf(keys, requester), requester.exchange, keys.bindingDeadlines, ttlSeconds],
  }),
  reply: reply.ignored,
});

export const CLOSE_REPLY_QUEUE = defineScript({
  file: 'broker/control/lua/close-reply-queue.lua',
  call: (keys: BrokerKeys, requester: Requester) => ({
    keys: [keys.binding(requester.exchange), keys.requester(requester.routingKey), replyListOf(keys, requester)],
    args: [replyBindingOf(keys, requester)],
  }),
  reply: reply.ignored,
});

/**
 * Removes the reply queues of clients that died while waiting for remote-control replies.
 * @returns the number of bindings removed
 */
export const SWEEP_REPLY_QUEUES = defineScript({
  file: 'broker/control/lua/sweep-reply-queues.lua',
  call: (keys: BrokerKeys, exchange: string, bound: readonly { routingKey: string; member: string }[]) => ({
    keys: [
      keys.binding(exchange),
      ...bound.flatMap(({ routingKey }) => [keys.requester(routingKey), replyListOf(keys, { exchange, routingKey })]),
    ],
    args: bound.map(({ member }) => member),
  }),
  reply: reply.integer,
});

export const REMEMBER = defineScript({
  file: 'broker/control/lua/remember.lua',
  call: (keys: BrokerKeys, set: string, seconds: number, names: readonly string[]) => ({
    keys: [set, keys.expiry],
    args: [seconds, ...names],
  }),
  reply: reply.ignored,
});

export const LIST_REMEMBERED = defineScript({
  file: 'broker/control/lua/list-remembered.lua',
  call: (sets: readonly string[]) => ({ keys: sets }),
  reply: reply.list(reply.text),
});

/** Returns the subset of `names` that are in the set and have not expired. */
export const FILTER_REMEMBERED = defineScript({
  file: 'broker/control/lua/filter-remembered.lua',
  call: (set: string, names: readonly string[]) => ({ keys: [set], args: names }),
  reply: reply.list(reply.text),
});

export const STORE_REVOKED = defineScript({
  file: 'broker/control/lua/store-revoked.lua',
  call: (
    keys: BrokerKeys,
    set: string,
    { expiresSeconds, maxSize }: { readonly expiresSeconds: number; readonly maxSize: number },
    ages: readonly (readonly [member: string, ageSeconds: number])[],
  ) => ({
    keys: [set, keys.expiry, keys.revokeLog],
    args: [
      Math.ceil(expiresSeconds),
      maxSize,
      ...ages.flatMap(([member, age]) => [member, Math.max(0, Math.floor(age))]),
    ],
  }),
  reply: reply.integer,
});

export const STORE_TERMINATES = defineScript({
  file: 'broker/control/lua/store-terminates.lua',
  call: (keys: BrokerKeys, expiresSeconds: number, maxSize: number, members: readonly string[]) => ({
    keys: [keys.terminates, keys.expiry],
    args: [Math.ceil(expiresSeconds), maxSize, ...members],
  }),
  reply: reply.ignored,
});

export const LOAD_TERMINATES = defineScript({
  file: 'broker/control/lua/load-terminates.lua',
  call: (keys: BrokerKeys, seconds: number) => ({ keys: [keys.terminates], args: [Math.ceil(seconds)] }),
  reply: reply.rows({ member: reply.text, ageSeconds: reply.decimal }),
});

const revokes = reply.rows({ member: reply.text, secondsLeft: reply.decimal });

export const LOAD_REVOKED = defineScript({
  file: 'broker/control/lua/load-revoked.lua',
  call: (set: string) => ({ keys: [set] }),
  reply: revokes,
});

export const READ_NEW_REVOKES = defineScript({
  file: 'broker/control/lua/read-new-revokes.lua',
  call: (keys: BrokerKeys, after: number) => ({
    keys: [keys.revokeLog, keys.revoked, keys.revokedStamps],
    args: [after],
  }),
  reply: reply.optional(reply.record({ position: reply.decimal, last: reply.decimal, ids: revokes, stamps: revokes })),
});

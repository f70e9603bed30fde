/**
 * Typed wrappers for the Lua scripts that register workers, renew their leases and recover from crashes. Each `.lua`
 * file documents its script.
 */
import type { RedisArgument, RedisPort } from '../../redis/base/port.ts';
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import type { RunRecord } from '../base/holder.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { recordKeys } from '../holding/scripts.ts';

/**
 * A binding that exists only as long as its process: the full key of the exchange's binding set, and the member of that
 * set.
 */
export type MemberBinding = readonly [key: string, member: string];

export interface Member {
  readonly instance: string;
  readonly queues: readonly string[];
}

export const JOIN = defineScript({
  file: 'broker/leases/lua/join.lua',
  call: (
    keys: BrokerKeys,
    { instance, queues }: Member,
    leaseSeconds: number,
    record: Readonly<Record<string, RedisArgument>>,
  ) => ({
    keys: [
      keys.members,
      keys.member(instance),
      keys.answers(instance),
      keys.expiry,
      ...queues.map((queue) => keys.consumers(queue)),
    ],
    args: [instance, Math.ceil(leaseSeconds), ...Object.entries(record).flat()],
  }),
  reply: reply.flag,
});

/**
 * The id and the Redis keys needed to renew one worker process's lease. Plain data, since they are sent to the lease
 * thread.
 */
export interface LeaseKeys {
  readonly instance: string;
  readonly held: string;
  readonly member: string;
  readonly answers: string;
  readonly consumers: readonly string[];
}

/**
 * Extends the time until which a worker counts as alive.
 * @returns the `unacked` fields that the worker no longer owns, or null if it is no longer registered
 */
export const RENEW = defineScript({
  file: 'broker/leases/lua/renew.lua',
  call: (
    keys: Pick<BrokerKeys, 'members' | 'expiry' | 'unackedIndex' | 'runners'>,
    lease: LeaseKeys,
    leaseSeconds: number,
  ) => ({
    keys: [
      keys.members,
      lease.member,
      lease.answers,
      keys.expiry,
      keys.unackedIndex,
      lease.held,
      keys.runners,
      ...lease.consumers,
    ],
    args: [lease.instance, Math.ceil(leaseSeconds)],
  }),
  reply: reply.optional(reply.list(reply.text)),
});

/** Sets a field in an existing hash. `hash` is the key `member:<instance>` or `answers:<instance>`. */
export const SET_MEMBER_FIELD = defineScript({
  file: 'broker/leases/lua/set-member-field.lua',
  call: (keys: BrokerKeys, hash: string, field: string, value: RedisArgument) => ({
    keys: [hash, keys.members],
    args: [field, value],
  }),
  reply: reply.ignored,
});

export interface LeaveRequest extends Member {
  /** Full keys of the queue lists from which the worker may have popped messages into its private lists. */
  readonly lists: readonly string[];
  /** Set when deregistering another worker. The script then verifies that it is dead, and removes these bindings. */
  readonly dead?: { readonly bindings: readonly MemberBinding[] };
  /** The other instances, whose records the script reads to find one that shares the bindings. */
  readonly peers?: readonly string[];
}

/**
 * Deregisters a worker process.
 * @returns false if it still has messages, or if `dead` is set but the worker is alive
 */
export const LEAVE = defineScript({
  file: 'broker/leases/lua/leave.lua',
  call: (keys: BrokerKeys, { instance, queues, lists, dead, peers = [] }: LeaveRequest) => {
    const bindings = dead?.bindings ?? [];
    return {
      keys: [
        keys.members,
        keys.member(instance),
        keys.answers(instance),
        keys.expiry,
        keys.held(instance),
        keys.aside(instance),
        ...lists.map((list) => keys.inbox(instance, list)),
        ...queues.map((queue) => keys.consumers(queue)),
        ...bindings.map(([key]) => key),
        ...peers.map((peer) => keys.member(peer)),
      ],
      args: [
        instance,
        dead === undefined ? '' : '1',
        queues.length,
        keys.own,
        peers.length,
        ...bindings.map(([, member]) => member),
      ],
    };
  },
  reply: reply.flag,
});

export const CHECK_MAINTENANCE = defineScript({
  file: 'broker/leases/lua/check-maintenance.lua',
  call: (keys: BrokerKeys, queues: readonly string[]) => ({
    keys: [
      keys.members,
      keys.paused,
      keys.quarantineTrimmed,
      keys.pythonQueues,
      keys.runners,
      ...queues.flatMap((queue) => [keys.waiting(queue), keys.backlog(queue)]),
    ],
  }),
  reply: reply.record({
    hasExpired: reply.flag,
    hasPaused: reply.flag,
    hasWaiting: reply.flag,
    trimmed: reply.integer,
    totalTrimmed: reply.integer,
    hasSeenPython: reply.flag,
    hasRunRecords: reply.flag,
  }),
});

export const BIND_MEMBER = defineScript({
  file: 'broker/leases/lua/bind-member.lua',
  call: (keys: BrokerKeys, bindings: readonly MemberBinding[]) => ({
    keys: bindings.map(([key]) => key),
    args: [keys.bindingDeadlines, ...bindings.flatMap(([key, member]) => [member, key.slice(keys.binding('').length)])],
  }),
  reply: reply.ignored,
});

/**
 * Verifies the Redis user's permissions. Call it before registering `instance`, because the script overwrites and
 * deletes the key `member:<instance>`.
 */
export const CHECK_PERMISSIONS = defineScript({
  file: 'broker/leases/lua/check-permissions.lua',
  call: (keys: BrokerKeys, instance: string) => ({ keys: [keys.member(instance)] }),
  reply: reply.ignored,
});

/** A field of `unacked`, with the score that the visibility timeout sweep read for it. */
interface Listed {
  readonly field: string;
  readonly score: string;
}

/**
 * Requeues timed-out entries. An entry with no lists is only deleted. @returns the number of entries removed from
 * `unacked`
 */
export const RESTORE_LISTED = defineScript({
  file: 'broker/leases/lua/restore-listed.lua',
  call: (keys: BrokerKeys, entries: readonly (Listed & { message: Buffer | ''; lists: readonly string[] })[]) => ({
    keys: [keys.unacked, keys.unackedIndex, ...new Set(entries.flatMap(({ lists }) => lists))],
    args: entries.flatMap(({ field, score, message, lists }) => [field, score, message, lists.length, ...lists]),
  }),
  reply: reply.integer,
});

export const DEAD_LETTER_LISTED = defineScript({
  file: 'broker/leases/lua/dead-letter-listed.lua',
  call: (
    keys: BrokerKeys,
    maxLength: number,
    { field, score, reason, entry }: Listed & { reason: string; entry: Buffer },
  ) => ({
    keys: [keys.unacked, keys.unackedIndex, keys.quarantine],
    args: [maxLength, field, score, reason, entry],
  }),
  reply: reply.flag,
});

/** @returns true if another process has taken the record */
export const REWRITE_RUN = defineScript({
  file: 'broker/leases/lua/rewrite-run.lua',
  call: (keys: BrokerKeys, { instance, name }: RunRecord, nextInstance: string, entry: string) => ({
    keys: [...recordKeys(keys, instance), keys.answers(instance), keys.runRecords(nextInstance)],
    args: [instance, nextInstance, name, entry],
  }),
  reply: reply.flag,
});

/** @returns the names of the records that it has left, because another process has taken them */
export const END_RUNS = defineScript({
  file: 'broker/leases/lua/end-runs.lua',
  call: (keys: BrokerKeys, instance: string, names: readonly string[], leavesTaken: boolean) => ({
    keys: [...recordKeys(keys, instance), ...(leavesTaken ? [keys.answers(instance)] : [])],
    args: [instance, ...names],
  }),
  reply: reply.list(reply.text),
});

export const FIND_DEAD_RUNNERS = defineScript({
  file: 'broker/leases/lua/find-dead-runners.lua',
  call: (keys: BrokerKeys, seconds: number) => ({ keys: [keys.runners, keys.members], args: [seconds] }),
  reply: reply.list(reply.text),
});

export const TAKE_RUN = defineScript({
  file: 'broker/leases/lua/take-run.lua',
  call: (keys: BrokerKeys, { instance, name }: RunRecord, taker: string) => ({
    keys: [keys.runRecords(instance), keys.answers(instance), keys.members, keys.expiry],
    args: [name, taker],
  }),
  reply: reply.flag,
});

const EXPIRE = defineScript({
  file: 'broker/leases/lua/expire.lua',
  call: (keys: BrokerKeys, due: readonly string[]) => ({ keys: [keys.expiry, ...due] }),
  reply: reply.list(reply.text),
});

/** Deletes the keys whose time in the `expiry` set has passed. */
export async function deleteExpired(redis: RedisPort, keys: BrokerKeys): Promise<void> {
  let due: readonly string[] = [];
  do due = await EXPIRE.run(redis, keys, due);
  while (due.length > 0);
}

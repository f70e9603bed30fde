/**
 * Typed wrappers for the Lua scripts of limits. Each script does a bounded amount of work. The stored data is described
 * in lua/counts.lua and lua/wait-lists.lua.
 */
import type { BrokerKeys } from '../broker/base/keys.ts';
import * as reply from '../redis/scripting/reply.ts';
import { defineScript } from '../redis/scripting/script.ts';

/** A message that needs permission from its limits to start. */
export interface AdmissionRequest {
  readonly task: string;
  readonly id: string;
  /**
   * The counters (`<limit name>[:<value of by>]`) that the message counts against, in this order: `fairBy` key, queue
   * limit, task limit.
   */
  readonly limitKeys: readonly string[];
  /** The element of `limitKeys` whose limit has `keepOrder` set, or null if there is none. */
  readonly ordered: string | null;
  readonly expiresAtMs: number | null;
  /** True if the message was delivered before. If it has to wait, it joins the front of the wait list. */
  readonly isFirst: boolean;
}

export interface PermitRelease {
  readonly name: string;
  /** True if the task ran. If false, its start is also refunded to the rate limit. */
  readonly hasRun: boolean;
  /**
   * True if the task will be delivered again. With `keepOrder`, it then keeps its share of the limit, so that no later
   * task overtakes it.
   */
  readonly comesAgain: boolean;
  /** The queue in which the task will be delivered again. @defaultValue the same queue */
  readonly queue?: string | undefined;
}

const bit = (value: boolean): string => (value ? '1' : '');
const setOf = (names: readonly string[]): string =>
  JSON.stringify(Object.fromEntries(names.map((name) => [name, true])));
const backlogsOf = (keys: BrokerKeys, queues: readonly string[]): string =>
  JSON.stringify(Object.fromEntries(queues.map((queue) => [keys.escapeQueue(queue), keys.backlog(queue)])));

/**
 * The result of the limit check for one message. `permit`: it may start, and this names its share of the limits.
 * `open`: its limits allow a start, but it waits in Redis because the worker has no free slot. Null: it waits for a
 * limit, or this worker no longer owns it.
 */
export type AdmissionResult = { readonly permit: string } | 'open' | null;

export const ADMIT = defineScript({
  file: 'limits/lua/admit.lua',
  call: (
    keys: BrokerKeys,
    worker: { instance: string; free: number; ahead: number; shownQueues: readonly string[] },
    messages: readonly (AdmissionRequest & { field: string; queue: string; permit: string })[],
  ) => ({
    keys: [keys.unackedIndex, keys.held(worker.instance), keys.permits(worker.instance), keys.permitOwners],
    args: [
      ...[keys.own, worker.instance, worker.free, worker.ahead, backlogsOf(keys, worker.shownQueues)],
      ...messages.flatMap(({ field, permit, queue, isFirst, task, expiresAtMs, id, ordered, limitKeys }) => [
        ...[field, permit, keys.escapeQueue(queue), bit(isFirst), task, expiresAtMs === null ? '' : expiresAtMs / 1000],
        ...[ordered === null ? '' : id, ordered ?? '', limitKeys.length, ...limitKeys],
      ]),
    ],
  }),
  reply: reply.list<AdmissionResult>((each) =>
    each === null ? null : each === 0 ? 'open' : { permit: reply.text(each) },
  ),
});

export const START_WAITING = defineScript({
  file: 'limits/lua/start-waiting.lua',
  call: (
    keys: BrokerKeys,
    call: {
      instance: string;
      queues: readonly string[];
      maxCount: number;
      maxBytes: number;
      /**
       * Maximum number of messages to take per task name, or false for a task that the worker will reject. Tasks that
       * are not listed stay in their wait lists.
       */
      wanted: Readonly<Record<string, number | false>>;
      ended: readonly string[];
      shownQueues: readonly string[];
    },
  ) => ({
    keys: [
      ...[keys.unacked, keys.unackedIndex, keys.held(call.instance), keys.member(call.instance)],
      ...[keys.permits(call.instance), keys.permitOwners],
    ],
    args: [
      ...[keys.own, call.instance, call.maxCount, call.maxBytes, JSON.stringify(call.wanted), setOf(call.ended)],
      ...[backlogsOf(keys, call.shownQueues), ...call.queues.map((queue) => keys.escapeQueue(queue))],
    ],
  }),
  reply: reply.record({
    secondsToNext: reply.optional(reply.decimal),
    taken: reply.rows({
      number: reply.integer,
      field: reply.text,
      permit: reply.optional(reply.text),
      entry: reply.text,
    }),
    unknown: reply.rows({ number: reply.integer, task: reply.text }),
    hasLeftSome: reply.flag,
  }),
});

export const RELEASE_PERMITS = defineScript({
  file: 'limits/lua/release-permits.lua',
  call: (keys: BrokerKeys, instance: string, permits: readonly PermitRelease[], mustBeDead: boolean) => ({
    keys: [keys.permits(instance), keys.members, keys.permitOwners],
    args: [
      ...[keys.own, mustBeDead ? instance : ''],
      ...permits.flatMap(({ name, hasRun, comesAgain, queue = '' }) => [
        name,
        bit(hasRun),
        bit(comesAgain),
        keys.escapeQueue(queue),
      ]),
    ],
  }),
  reply: reply.record({ left: reply.integer, opened: reply.list(reply.text) }),
});

export const RELEASE_RETAINED = defineScript({
  file: 'limits/lua/release-retained.lua',
  call: (keys: BrokerKeys, id: string, since: string | null) => ({
    keys: [keys.retained],
    args: [keys.own, id, since ?? ''],
  }),
  reply: reply.list(reply.text),
});

export const CHECK_RETAINED = defineScript({
  file: 'limits/lua/check-retained.lua',
  call: (keys: BrokerKeys, found: readonly { id: string; since: string; field: string }[]) => ({
    keys: [keys.retained, keys.retainedChecks, keys.unacked],
    args: [keys.own, ...found.flatMap(({ id, since, field }) => [id, since, field])],
  }),
  reply: reply.rows({ id: reply.text, since: reply.text, lineName: reply.text }),
});

export const REOPEN_WAIT_LISTS = defineScript({
  file: 'limits/lua/reopen-wait-lists.lua',
  call: (keys: BrokerKeys, queue: string, ended: readonly string[], limitKeys: readonly string[]) => ({
    keys: [keys.waitLists(queue)],
    args: [keys.own, keys.escapeQueue(queue), setOf(ended), ...limitKeys],
  }),
  reply: reply.ignored,
});

export const MAINTAIN_WAIT_LISTS = defineScript({
  file: 'limits/lua/maintain-wait-lists.lua',
  call: (keys: BrokerKeys, queue: string, ended: readonly string[], isShown: boolean) => ({
    keys: [keys.unackedIndex, keys.waiting(queue), keys.waitLists(queue), keys.backlog(queue)],
    args: [keys.own, keys.escapeQueue(queue), setOf(ended), bit(isShown)],
  }),
  reply: reply.record({ hasMore: reply.flag, hasOpened: reply.flag }),
});

export const INSPECT_LIMITS = defineScript({
  file: 'limits/lua/inspect-limits.lua',
  call: (keys: BrokerKeys, instance: string, queues: readonly string[], maxCount: number) => ({
    keys: [keys.permits(instance)],
    args: [keys.own, maxCount, ...queues.map((queue) => keys.escapeQueue(queue))],
  }),
  reply: reply.rows({ k: reply.text, running: reply.integer, waiting: reply.integer }),
});

export const DECLARE_LIMITS = defineScript({
  file: 'limits/lua/declare-limits.lua',
  call: (keys: BrokerKeys, limits: readonly { name: string; given: string; stored: string }[]) => ({
    keys: [keys.limits],
    args: limits.flatMap(({ name, given, stored }) => [name, given, stored]),
  }),
  reply: reply.list(reply.text),
});

/**
 * Typed wrappers for the Lua scripts of limits. Each script does a bounded amount of work. The stored data is described
 * in lua/ledger.lua, lua/records.lua and lua/wait-lists.lua.
 */
import type { BrokerKeys } from '../../../broker/base/keys.ts';
import { holdKeys } from '../../../broker/holding/scripts.ts';
import * as reply from '../../../redis/scripting/reply.ts';
import { defineScript } from '../../../redis/scripting/script.ts';
import { admissionKeys } from '../keys.ts';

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
  /** With `keepOrder`, the ids of the earlier attempts or tasks whose position the message inherits. */
  readonly continuedIds: readonly string[];
  readonly expiresAtMs: number | null;
  /** True if the message was delivered before. Unless it has a position, it joins the front of a wait list. */
  readonly isFirst: boolean;
}

export interface PermitRelease {
  readonly name: string;
  /** True if the task ran. If false, its start is also refunded to the rate limit. */
  readonly hasRun: boolean;
  /**
   * True if the task will be delivered again, or continues. With `keepOrder`, it then keeps its share of the limit, so that no later
   * task overtakes it.
   */
  readonly comesAgain: boolean;
  /** The queue in which the task will be delivered again. @defaultValue the same queue */
  readonly queue?: string | undefined;
}

const bit = (value: boolean): string => (value ? '1' : '');
const setOf = (names: readonly string[]): string =>
  JSON.stringify(Object.fromEntries(names.map((name) => [name, true])));

/** What both scripts that start tasks need to know about the calling worker. */
interface CallingWorker {
  readonly instance: string;
  /** The queues that have a backlog list. */
  readonly shownQueues: readonly string[];
  /** For each task with a `rateLimit`, how many of its messages may start. */
  readonly tokens: ReadonlyMap<string, number>;
}

export interface AdmittingWorker extends CallingWorker {
  /** The number of free slots. */
  readonly free: number;
  /** How many more messages the worker may prefetch if their limits have headroom. */
  readonly ahead: number;
  /** For each message that exchanges its permit, by its field in `unacked`: the name of the former permit, or ''. */
  readonly exchanges?: Readonly<Record<string, string>>;
}

export interface StartingWorker extends CallingWorker {
  readonly maxCount: number;
  /** The script takes no more messages once it has this many bytes. */
  readonly maxBytes: number;
  /** The worker's handling of each task, by name. Tasks that are not listed stay in their wait lists. */
  readonly tasks: Readonly<Record<string, 'runs' | 'rejects'>>;
  /** The names of permits to release first. Their tasks have run, and will not be delivered again. */
  readonly finished?: readonly string[] | undefined;
}

function workerJson(keys: BrokerKeys, { shownQueues, tokens, ...rest }: AdmittingWorker | StartingWorker): string {
  const backlogs = Object.fromEntries(shownQueues.map((queue) => [keys.escapeQueue(queue), keys.backlog(queue)]));
  return JSON.stringify({ ...rest, backlogs, tokens: Object.fromEntries(tokens) });
}

/**
 * The result of the limit check for one message.
 *
 * - `permit`: it may start, and this names its share of the limits.
 * - `open`: its limits allow a start, but it waits in Redis for a free slot or its turn.
 * - `delayed`: it waits in Redis for a token or for an unsorted message. Another worker may be able to start it first.
 * - `closed`: it waits for a limit, or this worker no longer owns it.
 */
export type AdmissionResult = { readonly permit: string } | 'open' | 'delayed' | 'closed';

export const ADMIT = defineScript({
  file: 'features/admission/limits/lua/admit.lua',
  call: (
    keys: BrokerKeys,
    worker: AdmittingWorker,
    messages: readonly (AdmissionRequest & {
      field: string;
      queue: string;
      permit: string;
      position: number | null;
      step?: number | undefined;
    })[],
  ) => ({
    keys: [
      ...holdKeys(keys, worker.instance),
      admissionKeys.permits(keys, worker.instance),
      admissionKeys.permitOwners(keys),
    ],
    args: [
      keys.own,
      workerJson(keys, worker),
      ...messages.flatMap(({ limitKeys, continuedIds, expiresAtMs, ...message }) => [
        message.field,
        message.permit,
        keys.escapeQueue(message.queue),
        bit(message.isFirst),
        message.task,
        message.id,
        message.position ?? '',
        message.step ?? '',
        expiresAtMs === null ? '' : expiresAtMs / 1000,
        message.ordered ?? '',
        limitKeys.length,
        continuedIds.length,
        ...limitKeys,
        ...continuedIds,
      ]),
    ],
  }),
  reply: reply.list<AdmissionResult>((each) => {
    if (typeof each === 'number') return each === 0 ? 'open' : 'delayed';
    return each === null ? 'closed' : { permit: reply.text(each) };
  }),
});

export const PERMIT_COVERS = defineScript({
  file: 'features/admission/limits/lua/permit-covers.lua',
  call: (keys: BrokerKeys, instance: string, name: string, limitKeys: readonly string[]) => ({
    keys: [admissionKeys.permits(keys, instance)],
    args: [keys.own, name, ...limitKeys],
  }),
  reply: reply.flag,
});

export interface LostPermit extends Pick<AdmissionRequest, 'id' | 'limitKeys' | 'ordered'> {
  readonly queue: string;
  readonly position: number | null;
  /** If true, the permit is not restored above a limit. */
  readonly mustYield: boolean;
}

export type Restoration = 'restored' | 'exceeds' | 'taken' | 'no-lease';

export const RESTORE_PERMIT = defineScript({
  file: 'features/admission/limits/lua/restore-permit.lua',
  call: (keys: BrokerKeys, instance: string, lost: LostPermit & { readonly owner: string; readonly name: string }) => ({
    keys: [
      admissionKeys.permits(keys, instance),
      keys.members,
      admissionKeys.permitOwners(keys),
      admissionKeys.permits(keys, lost.owner),
    ],
    args: [
      keys.own,
      instance,
      lost.name,
      lost.id,
      bit(lost.mustYield),
      keys.escapeQueue(lost.queue),
      lost.ordered ?? '',
      lost.position ?? '',
      ...lost.limitKeys,
    ],
  }),
  reply: (restoration) => reply.text(restoration) as Restoration,
});

export const POSTPONE_RATE = defineScript({
  file: 'features/admission/limits/lua/postpone-rate.lua',
  call: (keys: BrokerKeys, limitKeys: readonly string[], seconds: number) => ({
    keys: [admissionKeys.limits(keys)],
    args: [keys.own, seconds, ...limitKeys],
  }),
  reply: reply.flag,
});

export const START_WAITING = defineScript({
  file: 'features/admission/limits/lua/start-waiting.lua',
  call: (keys: BrokerKeys, worker: StartingWorker, queues: readonly string[], ended: readonly string[]) => ({
    keys: [
      ...holdKeys(keys, worker.instance),
      keys.member(worker.instance),
      admissionKeys.permits(keys, worker.instance),
      admissionKeys.permitOwners(keys),
    ],
    args: [keys.own, setOf(ended), workerJson(keys, worker), ...queues.map((queue) => keys.escapeQueue(queue))],
  }),
  reply: reply.record({
    secondsToNext: reply.optional(reply.decimal),
    taken: reply.rows({
      number: reply.integer,
      field: reply.text,
      task: reply.text,
      permit: reply.optional(reply.text),
      entry: reply.text,
    }),
    unknown: reply.rows({ number: reply.integer, task: reply.text }),
    waitingForToken: reply.list(reply.text),
    hasLeftSome: reply.flag,
    stalled: reply.list(reply.integer),
    unserved: reply.list(reply.text),
    hasWaiters: reply.flag,
  }),
});

export const RELEASE_PERMITS = defineScript({
  file: 'features/admission/limits/lua/release-permits.lua',
  call: (keys: BrokerKeys, instance: string, permits: readonly PermitRelease[], mustBeDead: boolean) => ({
    keys: [admissionKeys.permits(keys, instance), keys.members, admissionKeys.permitOwners(keys)],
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
  file: 'features/admission/limits/lua/release-retained.lua',
  call: (keys: BrokerKeys, id: string, since: string | null) => ({
    keys: [admissionKeys.retained(keys)],
    args: [keys.own, id, since ?? ''],
  }),
  reply: reply.list(reply.text),
});

export const CHECK_RETAINED = defineScript({
  file: 'features/admission/limits/lua/check-retained.lua',
  call: (keys: BrokerKeys, found: readonly { id: string; since: string; field: string }[]) => ({
    keys: [admissionKeys.retained(keys), admissionKeys.retainedChecks(keys), keys.unacked],
    args: [keys.own, ...found.flatMap(({ id, since, field }) => [id, since, field])],
  }),
  reply: reply.rows({ id: reply.text, since: reply.text, escapedQueue: reply.text }),
});

export const REOPEN_WAIT_LISTS = defineScript({
  file: 'features/admission/limits/lua/reopen-wait-lists.lua',
  call: (keys: BrokerKeys, queue: string, ended: readonly string[], limitKeys: readonly string[]) => ({
    keys: [keys.waitLists(queue)],
    args: [keys.own, keys.escapeQueue(queue), setOf(ended), ...limitKeys],
  }),
  reply: reply.ignored,
});

export const MAINTAIN_WAIT_LISTS = defineScript({
  file: 'features/admission/limits/lua/maintain-wait-lists.lua',
  call: (keys: BrokerKeys, queue: string, ended: readonly string[], isShown: boolean) => ({
    keys: [keys.unackedIndex, keys.waiting(queue), keys.waitLists(queue), keys.backlog(queue)],
    args: [keys.own, keys.escapeQueue(queue), setOf(ended), bit(isShown)],
  }),
  reply: reply.record({ hasMore: reply.flag, hasOpened: reply.flag }),
});

export const INSPECT_LIMITS = defineScript({
  file: 'features/admission/limits/lua/inspect-limits.lua',
  call: (keys: BrokerKeys, queues: readonly string[], maxCount: number) => ({
    // The script needs no key, but Redis Cluster needs one to find the app's hash slot.
    keys: [admissionKeys.limits(keys)],
    args: [keys.own, maxCount, ...queues.map((queue) => keys.escapeQueue(queue))],
  }),
  reply: reply.rows({ limitKey: reply.text, length: reply.integer }),
});

export const COUNT_WAITING = defineScript({
  file: 'features/admission/limits/lua/count-waiting.lua',
  call: (keys: BrokerKeys, queue: string, limitKey: string) => ({
    keys: [keys.waitList(queue, limitKey), keys.waiting(queue)],
  }),
  reply: reply.integer,
});

export const READ_PERMITS = defineScript({
  file: 'features/admission/limits/lua/read-permits.lua',
  call: (keys: BrokerKeys, instance: string) => ({ keys: [admissionKeys.permits(keys, instance)] }),
  reply: reply.rows({ limitKey: reply.text, taskId: reply.optional(reply.text) }),
});

export const READ_RETAINED = defineScript({
  file: 'features/admission/limits/lua/read-retained.lua',
  call: (keys: BrokerKeys, cursor: string) => ({ keys: [admissionKeys.retained(keys)], args: [cursor] }),
  reply: reply.record({ cursor: reply.text, permits: reply.rows({ limitKey: reply.text, taskId: reply.text }) }),
});

export const READ_AWAITED = defineScript({
  file: 'features/admission/limits/lua/read-awaited.lua',
  call: (keys: BrokerKeys, cursor: string) => ({ keys: [admissionKeys.retained(keys), keys.unacked], args: [cursor] }),
  reply: reply.record({ cursor: reply.text, ids: reply.list(reply.text) }),
});

export const DECLARE_LIMITS = defineScript({
  file: 'features/admission/limits/lua/declare-limits.lua',
  call: (keys: BrokerKeys, limits: readonly { name: string; given: string; stored: string }[]) => ({
    keys: [admissionKeys.limits(keys)],
    args: limits.flatMap(({ name, given, stored }) => [name, given, stored]),
  }),
  reply: reply.list(reply.text),
});

/** Typed wrappers for the Lua scripts that fetch messages. Each `.lua` file documents its script. */
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import type { BrokerKeys } from '../base/keys.ts';
import type { SourceLists } from '../base/sources.ts';
import { holdKeys } from '../holding/scripts.ts';
import type { Shape } from './shape.ts';

/** The error code that scripts return if the calling instance is no longer a member (lua/membership.lua). */
export const NO_MEMBER = 'NOMEMBER';

export interface TakeRequest {
  /** Number of free slots, that is, tasks that could start immediately. */
  readonly free: number;
  /** How many more messages may be prefetched. */
  readonly room: number;
  /** Number of messages that are currently prefetched. */
  readonly ahead: number;
  /** The script stops popping once it has reached this many bytes. */
  readonly maxBytes: number;
  /** Maximum size of one message. A larger message becomes a dead letter. */
  readonly maxMessageBytes: number;
  /** Round-robin position: the 1-based column in the grid of lists that the previous call served last. */
  readonly served: number;
  readonly shape: Shape | undefined;
}

/** Task filters and scan positions for the TAKE script. Each value is JSON, or '' if unused. */
export interface TakeFilters {
  readonly skipped: string;
  readonly marks: string;
  readonly limited: string;
}

const index: reply.Reader<number> = (position) => reply.integer(position) - 1;

/** In the reply, `list` and `wrongType` are indexes into `lists.keys`. */
export const TAKE = defineScript({
  file: 'broker/fetching/lua/take.lua',
  call: (keys: BrokerKeys, instance: string, lists: SourceLists, request: TakeRequest, filters: TakeFilters) => ({
    keys: [...holdKeys(keys, instance), keys.aside(instance), keys.member(instance), ...lists.keys],
    args: [
      JSON.stringify({
        ...request,
        // JSON cannot represent Infinity.
        maxMessageBytes: Math.min(request.maxMessageBytes, Number.MAX_SAFE_INTEGER),
        width: lists.width,
        inboxPrefix: keys.inbox(instance, ''),
      }),
      filters.skipped,
      filters.marks,
      filters.limited,
      ...lists.queuesJson,
    ],
  }),
  reply: reply.record({
    setAside: reply.integer,
    served: reply.integer,
    wrongType: reply.list(index),
    taken: reply.rows({ list: index, field: reply.text, raw: reply.text }),
    crowded: reply.rows({ list: index, mark: reply.text }),
    isCutShort: reply.flag,
    matched: reply.integer,
  }),
});

/** In the reply, `queue` is an index into `queues`. */
export const TAKE_DUE = defineScript({
  file: 'broker/fetching/lua/take-due.lua',
  call: (keys: BrokerKeys, instance: string, queues: readonly string[], maxCount: number, maxBytes: number) => ({
    keys: [...holdKeys(keys, instance), keys.member(instance), ...queues.map((queue) => keys.parked(queue))],
    args: [maxCount, maxBytes],
  }),
  reply: reply.record({
    taken: reply.rows({ queue: index, field: reply.text, entry: reply.text }),
    secondsToNext: reply.optional(reply.decimal),
  }),
});

/** A doubtful message, with its entry in the aside list. */
interface Doubtful {
  readonly entry: Buffer;
  readonly queue: string;
  readonly message: Buffer;
}

/** @returns the field of each message; null if another member has recovered it */
export const ADMIT = defineScript({
  file: 'broker/fetching/lua/admit.lua',
  call: (keys: BrokerKeys, instance: string, messages: readonly (Doubtful & { readonly tag: string })[]) => ({
    keys: [...holdKeys(keys, instance), keys.aside(instance)],
    args: messages.flatMap(({ entry, message, tag, queue }) => [entry, message, tag, JSON.stringify(queue)]),
  }),
  reply: reply.list(reply.optional(reply.text)),
});

export const CONDEMN = defineScript({
  file: 'broker/fetching/lua/condemn.lua',
  call: (
    keys: BrokerKeys,
    instance: string,
    maxLength: number,
    { entry, queue, message }: Doubtful,
    reason: string,
  ) => ({
    keys: [keys.aside(instance), keys.quarantine],
    args: [maxLength, instance, entry, queue, reason, message],
  }),
  reply: reply.ignored,
});

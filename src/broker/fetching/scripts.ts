/** Typed wrappers for the Lua scripts that fetch messages. Each `.lua` file documents its script. */
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { once, type CallId } from '../base/once.ts';
import type { SourceLists } from '../base/sources.ts';
import type { Anchor } from '../holding/delivery.ts';
import { DUE_TOLERANCE_MICROS } from '../holding/position.ts';
import { holdKeys } from '../holding/scripts.ts';
import type { ScanReport } from './anchors.ts';
import type { ChunkRequest } from './chunk-plan.ts';

/** The error code that scripts return if the calling worker is no longer registered in Redis (lua/membership.lua). */
export const NO_MEMBER = 'NOMEMBER';

export interface TakeRequest extends ChunkRequest {
  /** Maximum size of one message. For a larger message, the reply contains only its size. */
  readonly maxMessageBytes: number;
  /**
   * Where the round-robin over the queues continues: the 1-based position of the queue that the previous call popped
   * from last.
   */
  readonly served: number;
  /** A `QueueRoom`, by queue name as JSON. */
  readonly queueRoom?: Readonly<Record<string, number>> | undefined;
}

/** Task filters and scan positions for the TAKE script. Each value is JSON, or '' if unused. */
export interface TakeFilters {
  readonly skipped: string;
  readonly anchors: string;
  readonly limited: string;
  /** A `NumberingRequest`. */
  readonly numbering: string;
}

/** `numbered`: the message gets a position. `ordered`: it is also recorded as unsorted. */
export type Treatment = 'numbered' | 'ordered';

/** Tells the scripts that take messages which of them need a position (lua/numbering.lua). */
export interface NumberingRequest {
  readonly instance: string;
  /** The prefix of celeriac's keys. */
  readonly prefix: string;
  readonly counterKey: string;
  /** By task name, in each of its JSON spellings. */
  readonly tasks: Readonly<Record<string, Treatment>>;
  /** For a message without a task header. */
  readonly unnamed: Treatment;
  /** The priority step of each priority from 0 to 9. */
  readonly steps: readonly number[];
  /** By queue name as JSON. With `isOrdered`, all messages of the queue are ordered. */
  readonly queues: Readonly<
    Record<string, { readonly unsortedKey: string; readonly stepsKey: string; readonly isOrdered: boolean }>
  >;
}

const index: reply.Reader<number> = (position) => reply.integer(position) - 1;
const scanReport: reply.Reader<ScanReport> = (json) => JSON.parse(reply.text(json)) as ScanReport;
const bytesOrSize: reply.Reader<Buffer | number> = (item) => (typeof item === 'number' ? item : reply.bytes(item));

/** In the reply, `list` and `wrongType` are indexes into `lists.keys`. */
export const TAKE = defineScript({
  file: 'broker/fetching/lua/take.lua',
  call: (keys: BrokerKeys, instance: string, lists: SourceLists, request: TakeRequest, filters: TakeFilters) => ({
    keys: [...holdKeys(keys, instance), keys.member(instance), ...lists.keys],
    args: [
      JSON.stringify({
        width: lists.width,
        ...request,
        // The limit may be Infinity, which JSON.stringify would turn into null, so cap it at a finite number.
        maxMessageBytes: Math.min(request.maxMessageBytes, Number.MAX_SAFE_INTEGER),
      }),
      filters.skipped,
      filters.anchors,
      filters.limited,
      filters.numbering,
      ...lists.queuesJson,
    ],
  }),
  binary: true,
  reply: reply.record({
    served: reply.integer,
    wrongType: reply.list(index),
    taken: reply.rows({ list: index, field: reply.text, message: bytesOrSize }),
    scans: reply.rows({ list: index, report: scanReport }),
    removalDepth: reply.integer,
    leftAt: reply.rows({ field: reply.text, micros: reply.decimal }),
  }),
});

/** Has room for a chain of thousands of tasks. A multiple of 4, so that the end of a base64 body can be decoded. */
const MAX_TAIL_BYTES = 4_194_304;

export const READ_TAIL = defineScript({
  file: 'broker/fetching/lua/read-tail.lua',
  call: (keys: BrokerKeys, field: string, queue: string) => ({
    keys: [keys.unacked],
    args: [field, Buffer.byteLength(`, "", ${JSON.stringify(queue)}]`), MAX_TAIL_BYTES],
  }),
  binary: true,
  reply: reply.optional(reply.record({ bodyEnd: reply.bytes, rest: reply.bytes })),
});

/** @returns the message that is now in the inbox, or whether the list has one that only TAKE may remove */
export const MOVE_PLAIN = defineScript({
  file: 'broker/fetching/lua/move-plain.lua',
  call: (keys: BrokerKeys, instance: string, list: string, queue: string, numbering: string) => ({
    keys: [list, keys.inbox(instance, list), keys.member(instance)],
    args: [numbering, JSON.stringify(queue)],
  }),
  binary: true,
  reply: (item): Buffer | boolean => (typeof item === 'number' ? reply.flag(item) : reply.bytes(item)),
});

/** In the reply, `queue` is an index into `queues`. */
export const TAKE_DUE = defineScript({
  file: 'broker/fetching/lua/take-due.lua',
  call: (
    keys: BrokerKeys,
    instance: string,
    queues: readonly string[],
    maxCount: number,
    maxBytes: number,
    numbering: string,
    keptBodies: string,
  ) => ({
    keys: [...holdKeys(keys, instance), keys.member(instance), ...queues.map((queue) => keys.parked(queue))],
    args: [maxCount, maxBytes, numbering, keptBodies, ...queues.map((queue) => JSON.stringify(queue))],
  }),
  reply: reply.record({
    taken: reply.rows({ queue: index, field: reply.text, entry: reply.text }),
    secondsToNext: reply.optional(reply.decimal),
  }),
});

/** @returns the number of records deleted */
export const PRUNE_UNSORTED = defineScript({
  file: 'broker/fetching/lua/prune-unsorted.lua',
  call: (keys: BrokerKeys, queue: string, lists: readonly string[]) => ({
    keys: [keys.unsorted(queue), keys.parked(queue), keys.unsortedSteps(queue), ...lists],
    args: [keys.own, DUE_TOLERANCE_MICROS],
  }),
  reply: reply.integer,
});

export const DEAD_LETTER_BROADCAST = defineScript({
  file: 'broker/fetching/lua/dead-letter-broadcast.lua',
  call: (keys: BrokerKeys, maxLength: number, fields: readonly (string | Buffer)[]) => ({
    keys: [keys.quarantine],
    args: [maxLength, ...fields],
  }),
  reply: reply.ignored,
});

export const PEEK_FRONT = defineScript({
  file: 'broker/fetching/lua/peek-front.lua',
  call: (lists: readonly string[], maxCount: number, maxBytes: number) => ({ keys: lists, args: [maxCount, maxBytes] }),
  reply: reply.rows({ task: reply.text, hasFutureEta: reply.flag, hasPosition: reply.flag }),
});

export const MOVE_TO_FRONT = defineScript({
  file: 'broker/fetching/lua/move-to-front.lua',
  call: (list: string, firstList: string, message: string) => ({ keys: [list, firstList], args: [message] }),
  reply: reply.flag,
});

/** The queued messages behind which a message belongs (put-back.ts). */
interface Neighbors {
  readonly skipped: Anchor | undefined;
  readonly returned: Anchor | undefined;
}

export const PUT_BACK = defineScript({
  file: 'broker/fetching/lua/put-back.lua',
  call: (
    id: CallId,
    keys: BrokerKeys,
    instance: string,
    list: string,
    skipped: string,
    messages: readonly { readonly field: string; readonly message: Buffer; readonly neighbors: Neighbors }[],
  ) =>
    once(id, {
      keys: [...holdKeys(keys, instance), list, keys.inbox(instance, list)],
      args: [
        skipped,
        ...messages.flatMap(({ field, message, neighbors }) => [field, message, JSON.stringify(neighbors)]),
      ],
    }),
  reply: (response) => {
    const [passed = 0, ...depths] = reply.list(reply.integer)(response);
    return { passed, depths };
  },
});

/** Typed wrappers for the Lua scripts that count, search and remove messages. Each `.lua` file documents its script. */
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript, type ScriptCall, type TypedScript } from '../../redis/scripting/script.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { once, type CallId } from '../base/once.ts';
import { indexes } from '../holding/scripts.ts';
import { deferredKey, type DeferredPlace } from './place.ts';

/** A key, with the Redis command that returns its size. */
export type Size = readonly [command: 'LLEN' | 'ZCARD' | 'HLEN' | 'XLEN' | 'EXISTS', key: string];

export const SIZES = defineScript({
  file: 'broker/places/lua/sizes.lua',
  call: (sizes: readonly Size[]) => ({ keys: sizes.map(([, key]) => key), args: sizes.map(([command]) => command) }),
  reply: reply.list(reply.integer),
});

export const CHECK_UNATTENDED = defineScript({
  file: 'broker/places/lua/check-unattended.lua',
  call: (keys: BrokerKeys, queue: string, layout: string) => ({
    keys: [keys.consumers(queue), keys.parked(queue), keys.layouts, keys.unattended, keys.unackedIndex],
    args: [queue, layout],
  }),
  reply: reply.flag,
});

interface PageRequest {
  readonly keys: readonly string[];
  /** The cursor returned with the previous page, or '' for the first page. */
  readonly cursor: string;
  readonly maxCount: number;
  readonly texts: readonly string[];
}

interface Page<Hit> {
  /** The cursor of the next page, or '' after the last page. */
  readonly cursor: string;
  readonly looked: number;
  readonly hits: readonly Hit[];
}

export type SearchScript<Hit> = TypedScript<[PageRequest], Page<Hit>>;

function searchCall({ keys, cursor, maxCount, texts }: PageRequest): ScriptCall {
  return { keys, args: [cursor, maxCount, ...texts] };
}

function pageOf<Hit>(hit: reply.Reader<Hit>): reply.Reader<Page<Hit>> {
  return reply.record({ cursor: reply.text, looked: reply.integer, hits: reply.list(hit) });
}

export const SEARCH_LIST = defineScript({
  file: 'broker/places/lua/search-list.lua',
  call: searchCall,
  reply: pageOf(reply.record({ ahead: reply.integer, raw: reply.text })),
});

export const SEARCH_UNACKED = defineScript({
  file: 'broker/places/lua/search-unacked.lua',
  call: searchCall,
  reply: pageOf(reply.record({ field: reply.text, text: reply.text })),
});

export const SEARCH_TAKEN = defineScript({
  file: 'broker/places/lua/search-taken.lua',
  call: searchCall,
  reply: pageOf(reply.record({ field: reply.text, text: reply.text })),
});

export const SEARCH_DEAD_LETTERS = defineScript({
  file: 'broker/places/lua/search-dead-letters.lua',
  call: searchCall,
  reply: pageOf(reply.record({ id: reply.text, fields: reply.list(reply.bytes) })),
  binary: true,
});

export const QUEUES_OF_DEAD_LETTERS = defineScript({
  file: 'broker/places/lua/queues-of-dead-letters.lua',
  call: (keys: BrokerKeys, cursor: string) => ({ keys: [keys.quarantine], args: [cursor] }),
  reply: reply.record({ cursor: reply.text, queues: reply.list(reply.text) }),
});

/** A list of messages that a purge has yet to read and delete (detached-lists.ts). */
export interface DetachedList {
  readonly id: string;
  readonly queue: string;
  /** The name of the app that purges. */
  readonly app: string;
  /** When the purge began, in Unix milliseconds. */
  readonly sinceMs: number;
  /** The other fields as JSON, as the sorted set `purges` has them. */
  readonly member: string;
}

/** Renames a list so that it can be purged. @returns the length of the list */
export const DETACH_LIST = defineScript({
  file: 'broker/places/lua/detach-list.lua',
  call: (keys: BrokerKeys, list: string, { id, member }: DetachedList) => ({
    keys: [list, keys.purging(id), keys.purges],
    args: [member],
  }),
  reply: reply.integer,
});

export const DETACH_DUE = defineScript({
  file: 'broker/places/lua/detach-due.lua',
  call: (keys: BrokerKeys, list: string, { id, member }: DetachedList, maxCount: number) => ({
    keys: [list, keys.purging(id), keys.purges],
    args: [member, maxCount],
  }),
  reply: reply.record({ read: reply.integer, detached: reply.integer }),
});

/** @returns the length of the detached list */
export const DETACH_LIMITED = defineScript({
  file: 'broker/places/lua/detach-limited.lua',
  call: (keys: BrokerKeys, { id, queue, member }: DetachedList, fields: readonly string[]) => ({
    keys: [...originKeys(keys, { place: 'limited', queue }), keys.unacked, keys.purging(id), keys.purges],
    args: [member, ...fields],
  }),
  reply: reply.integer,
});

export const IDLE_PURGES = defineScript({
  file: 'broker/places/lua/idle-purges.lua',
  call: (keys: BrokerKeys, seconds: number) => ({ keys: [keys.purges], args: [seconds] }),
  reply: reply.list(reply.text),
});

export const CLAIM_PURGE = defineScript({
  file: 'broker/places/lua/claim-purge.lua',
  call: (keys: BrokerKeys, { member }: DetachedList, idleSeconds: number) => ({
    keys: [keys.purges],
    args: [member, idleSeconds],
  }),
  reply: reply.flag,
});

export const DELETE_DETACHED = defineScript({
  file: 'broker/places/lua/delete-detached.lua',
  call: (keys: BrokerKeys, { id, member }: DetachedList, length: number) => ({
    keys: [keys.purging(id), keys.purges],
    args: [member, length],
  }),
  reply: reply.ignored,
});

export const COUNT_EARLY = defineScript({
  file: 'broker/places/lua/count-early.lua',
  call: (list: string, from: number, maxCount: number, until: 'end' | 'due') => ({
    keys: [list],
    args: [from, maxCount, until],
  }),
  reply: reply.record({ read: reply.integer, early: reply.integer, firstDue: reply.optional(reply.text) }),
});

export const LOCATE = defineScript({
  file: 'broker/places/lua/locate.lua',
  call: (keys: BrokerKeys, entries: readonly { readonly field: string; readonly queue: string }[]) => ({
    keys: [
      keys.unackedIndex,
      keys.members,
      ...entries.flatMap(({ queue }) => [keys.parked(queue), keys.waiting(queue)]),
    ],
    args: [keys.held(''), ...entries.map(({ field }) => field)],
  }),
  reply: reply.list(
    reply.optional(reply.record({ place: reply.text, score: reply.decimal, instance: reply.optional(reply.text) })),
  ),
});

/** Selects the messages of one queue that wait for an ETA (`parked`), or those that wait for a limit (`limited`). */
export interface Origin {
  readonly place: DeferredPlace;
  readonly queue: string;
}

function originKeys(keys: BrokerKeys, { place, queue }: Origin): string[] {
  return [keys.unackedIndex, deferredKey(keys, place, queue), keys.waiting(queue), keys.backlog(queue)];
}

export const HOLD_DEFERRED = defineScript({
  file: 'broker/places/lua/hold-deferred.lua',
  call: (id: CallId, keys: BrokerKeys, origin: Origin, instance: string, fields: readonly string[]) =>
    once(id, { keys: [...originKeys(keys, origin), keys.held(instance), keys.member(instance)], args: fields }),
  reply: indexes,
});

/** A position in a list or sorted set that survives changes by other processes. See lua/browse-page.lua. */
export interface Position {
  readonly offset: number;
  readonly anchor: string;
}

export interface BrowseRequest {
  readonly from: Position;
  readonly maxCount: number;
  /** Lowercase strings that a message must all contain outside its body. */
  readonly containing: readonly string[];
}

function browseArguments({ from, maxCount, containing }: BrowseRequest): (string | number)[] {
  return [from.offset, from.anchor, maxCount, ...containing];
}

const position = { offset: reply.integer, anchor: reply.text };
const browsedPage = reply.record({
  ...position,
  isAtEnd: reply.flag,
  scanned: reply.integer,
  hits: reply.list(reply.record({ ...position, text: reply.text })),
});

export const BROWSE_LIST = defineScript({
  file: 'broker/places/lua/browse-list.lua',
  call: (list: string, request: BrowseRequest) => ({ keys: [list], args: browseArguments(request) }),
  reply: browsedPage,
});

export const BROWSE_WAIT_LIST = defineScript({
  file: 'broker/places/lua/browse-wait-list.lua',
  call: (keys: BrokerKeys, list: string, request: BrowseRequest) => ({
    keys: [list, keys.unacked],
    args: browseArguments(request),
  }),
  reply: browsedPage,
});

export const BROWSE_SET = defineScript({
  file: 'broker/places/lua/browse-set.lua',
  call: (keys: BrokerKeys, set: string, request: BrowseRequest) => ({
    keys: [set, keys.unackedIndex, keys.unacked],
    args: browseArguments(request),
  }),
  reply: browsedPage,
});

/** @returns 0 when done, otherwise the offset with which to call again */
export const EDIT_QUEUED = defineScript({
  file: 'broker/places/lua/edit-queued.lua',
  call: (list: string, { offset, anchor }: Position, read: string, edited: string) => ({
    keys: [list],
    args: [offset, anchor, read, edited],
  }),
  reply: reply.integer,
});

export const EDIT_UNACKED = defineScript({
  file: 'broker/places/lua/edit-unacked.lua',
  call: (keys: BrokerKeys, field: string, before: string, edited: string) => ({
    keys: [keys.unacked],
    args: [field, before, edited],
  }),
  reply: reply.ignored,
});

export const MOVE_PARKED = defineScript({
  file: 'broker/places/lua/move-parked.lua',
  call: (
    keys: BrokerKeys,
    { queue, field }: { queue: string; field: string },
    before: string,
    edited: string,
    eta: Date,
  ) => ({
    keys: [keys.unacked, keys.unackedIndex, keys.parked(queue), keys.unsorted(queue), keys.unsortedSteps(queue)],
    args: [keys.own, field, before, edited, eta.getTime()],
  }),
  reply: reply.flag,
});

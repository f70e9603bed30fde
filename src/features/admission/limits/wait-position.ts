/** Finds the limit that a message is waiting for, and its position in the wait list. Read-only. */
import type { BrokerKeys } from '../../../broker/base/keys.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import * as reply from '../../../redis/scripting/reply.ts';
import { defineScript } from '../../../redis/scripting/script.ts';
import { permitHolders, summarize, type PermitUse } from './holders.ts';
import { isPartOf, splitLimitKey, readLimitConfig, type LimitChoice } from './limit-config.ts';
import { postponementsOf } from './postponements.ts';

export interface WaitPosition extends PermitUse {
  /**
   * The reason why the message waits.
   *
   * - `permit`: a permit of the limit `name`
   * - `turn`: the turn of its `fairBy` key
   * - `token`: a token of the task's `rateLimit`, on any worker
   * - `unsorted`: the limit has a free permit, but a worker has taken an older message and not read its key yet
   * - `slot`: the limit allows a start, and no worker has asked for the message yet
   */
  readonly reason: 'permit' | 'turn' | 'token' | 'unsorted' | 'slot';
  readonly name: string;
  readonly key: string | null;
  readonly concurrency: number | null;
  readonly rate: string | null;
  /** Set while a snooze postpones the limit. */
  readonly postponedUntil?: Date;
  /** Number of messages ahead of it in its wait list. Beyond the first 1,000 items, removed messages count too. */
  readonly ahead: number;
}

/** Maximum number of positions per wait list, and of wait lists, that one script call reads. */
const MAX_POSITIONS = 200;
const MAX_WAIT_LISTS = 100;

const FIND_IN_WAIT_LISTS = defineScript({
  file: 'features/admission/limits/lua/find-in-wait-lists.lua',
  call: (keys: BrokerKeys, queue: string, waitLists: readonly string[], field: string, first: number) => ({
    keys: [keys.unsorted(queue), keys.waiting(queue), ...waitLists],
    args: [field, first, MAX_POSITIONS, keys.own, keys.escapeQueue(queue)],
  }),
  reply: reply.record({
    number: reply.integer,
    ahead: reply.integer,
    hasMore: reply.flag,
    isBehindUnsorted: reply.flag,
    ordered: reply.text,
    closed: reply.list(reply.text),
  }),
});

/** Returns the limit and position of a waiting message, or null if the message is no longer in a wait list. */
export async function waitPositionOf(
  redis: RedisPort,
  keys: BrokerKeys,
  queue: string,
  field: string,
): Promise<WaitPosition | null> {
  const names = (await redis.command('ZRANGE', keys.waitLists(queue), 0, -1)) as string[];
  for (let at = 0; at < names.length; at += MAX_WAIT_LISTS) {
    const waitLists = names.slice(at, at + MAX_WAIT_LISTS).map((name) => keys.waitList(queue, name));
    for (let first = 0; ; first += MAX_POSITIONS) {
      const found = await FIND_IN_WAIT_LISTS.run(redis, keys, queue, waitLists, field, first);
      const { number, ahead, hasMore, ...item } = found;
      if (number > 0) return { ...(await limitOf(redis, keys, names[at + number - 1] as string, item)), ahead };
      if (!hasMore) break;
    }
  }
  return null;
}

/** Returns the wait lists of a limit in these queues, or only those of one of its keys. */
export async function waitListsOf(
  redis: RedisPort,
  keys: BrokerKeys,
  queues: readonly string[],
  limit: LimitChoice,
): Promise<{ queue: string; name: string }[]> {
  const lists = queues.map(async (queue) =>
    ((await redis.command('ZRANGE', keys.waitLists(queue), 0, -1)) as string[])
      .filter((name) => isPartOf(limitKeyOf(name.replace(/^next\//u, '')), limit))
      .map((name) => ({ queue, name })),
  );
  return (await Promise.all(lists)).flat();
}

async function limitOf(
  redis: RedisPort,
  keys: BrokerKeys,
  waitList: string,
  { isBehindUnsorted, ordered, closed }: { isBehindUnsorted: boolean; ordered: string; closed: readonly string[] },
): Promise<Omit<WaitPosition, 'ahead'>> {
  const listed = limitKeyOf(waitList);
  // A message stays in its list until a worker asks for it, so another of its limits may be the closed one by now. In
  // any list but that of its `keepOrder` limit, the permit of that limit is already reserved for it.
  const blocking = closed.includes(listed) ? listed : (closed.find((each) => each !== ordered) ?? listed);
  // A postponed limit comes first, because raising another would not start the task.
  const [[limitKey, postponedUntil] = [blocking]] = await postponementsOf(redis, keys, closed);
  const { name, key } = splitLimitKey(limitKey);
  const { concurrency = null, rate = null } = (await readLimitConfig(redis, keys, name)) ?? {};
  const use = summarize(concurrency === null ? [] : (await permitHolders(redis, keys)).get(limitKey));
  const limit = { name: decodeURIComponent(name), key, concurrency, rate, ...use };
  if (closed.includes(limitKey)) return { ...limit, reason: 'permit', ...(postponedUntil && { postponedUntil }) };
  if (isBehindUnsorted) return { ...limit, reason: 'unsorted' };
  if (concurrency === null && name.startsWith('turns/')) return { ...limit, reason: 'turn' };
  return { ...limit, reason: concurrency === null && name.startsWith('rateLimit/') ? 'token' : 'slot' };
}

/**
 * Returns the limit key of a wait list. Under a limit, each `fairBy` key has its own overflow list, named `behind/<byte
 * length of the limit key>:<limit key><fairBy key>`.
 */
function limitKeyOf(waitList: string): string {
  const [, bytes, rest] = /^behind\/(\d+):(.*)$/su.exec(waitList) ?? [];
  return rest === undefined ? waitList : Buffer.from(rest).subarray(0, Number(bytes)).toString();
}

/** Finds the limit that a message is waiting for, and its position in the wait list. Read-only. */
import type { BrokerKeys } from '../broker/base/keys.ts';
import type { RedisPort } from '../redis/base/port.ts';
import * as reply from '../redis/scripting/reply.ts';
import { defineScript } from '../redis/scripting/script.ts';
import type { LimitConfig } from './limit-config.ts';

export interface WaitPosition {
  readonly name: string;
  readonly key: string | null;
  /** `concurrency` and `rate` are both null if the message waits only for fair scheduling (`fairBy`). */
  readonly concurrency: number | null;
  readonly rate: string | null;
  readonly running: number;
  /**
   * Number of items ahead of the message in its wait list. Items of removed messages are counted until they reach the
   * front.
   */
  readonly ahead: number;
}

/** Maximum number of positions per wait list, and of wait lists, that one script call reads. */
const MAX_POSITIONS = 200;
const MAX_WAIT_LISTS = 100;

const FIND_IN_WAIT_LISTS = defineScript({
  file: 'limits/lua/find-in-wait-lists.lua',
  call: (waitLists: readonly string[], field: string, first: number) => ({
    keys: waitLists,
    args: [field, first, MAX_POSITIONS],
  }),
  reply: reply.record({ number: reply.integer, position: reply.integer, hasMore: reply.flag }),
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
      const { number, position, hasMore } = await FIND_IN_WAIT_LISTS.run(redis, waitLists, field, first);
      if (number > 0) return { ...(await limitOf(redis, keys, names[at + number - 1] as string)), ahead: position };
      if (!hasMore) break;
    }
  }
  return null;
}

async function limitOf(redis: RedisPort, keys: BrokerKeys, waitList: string): Promise<Omit<WaitPosition, 'ahead'>> {
  const limitKey = limitKeyOf(waitList);
  const [name = ''] = limitKey.split(':', 1);
  const [text, running] = await redis.pipeline([
    ['HGET', keys.limits, name],
    ['GET', keys.running(limitKey)],
  ]);
  const { concurrency = null, rate = null } = parseLimitConfig(text);
  const key = limitKey === name ? null : limitKey.slice(name.length + 1);
  return { name: decodeURIComponent(name), key, concurrency, rate, running: Number(running) };
}

/**
 * Returns the limit key of a wait list. Under a limit, each `fairBy` key has its own overflow list, named `behind/<byte
 * length of the limit key>:<limit key><fairBy key>`.
 */
function limitKeyOf(waitList: string): string {
  const [, bytes, rest] = /^behind\/(\d+):(.*)$/su.exec(waitList) ?? [];
  return rest === undefined ? waitList : Buffer.from(rest).subarray(0, Number(bytes)).toString();
}

/** Parses a stored limit config. A corrupt config is treated as unlimited. */
function parseLimitConfig(text: unknown): LimitConfig {
  try {
    return (JSON.parse(String(text)) as LimitConfig | null) ?? {};
  } catch {
    return {};
  }
}

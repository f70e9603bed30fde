/** Counts the messages of a database in one atomic read, so that none is missed while it moves. */
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { QUEUES } from './tasks.ts';

export interface Messages {
  /** Queued, taken or parked. */
  readonly total: number;
  /** Taken by the victim. */
  readonly ofVictim: number;
  /** Taken by the survivor, or in a consumed queue and due within a second. */
  readonly moving: number;
  /** The queues that have messages but are not consumed. */
  readonly filled: readonly string[];
}

const COUNT = `
  local victim, queues, consumed = ARGV[1], cjson.decode(ARGV[2]), cjson.decode(ARGV[3])
  local total, of_victim, moving, filled = redis.call('HLEN', 'unacked'), 0, 0, {}
  local function taken(key, count)
    if key:find(victim, 1, true) then of_victim = of_victim + count else moving = moving + count end
  end
  for _, key in ipairs(redis.call('KEYS', 'celeriac:held:*')) do taken(key, redis.call('ZCARD', key)) end
  for _, key in ipairs(redis.call('KEYS', 'celeriac:inbox:*')) do
    taken(key, redis.call('LLEN', key))
    total = total + redis.call('LLEN', key)
  end
  local now = redis.call('TIME')
  for _, queue in ipairs(queues) do
    local queued = redis.call('LLEN', queue)
    local ready = queued + redis.call('ZCOUNT', 'celeriac:parked:' .. queue, 0, now[1] + now[2] / 1e6 + 1)
    total = total + queued
    if consumed[queue] then moving = moving + ready elseif ready > 0 then table.insert(filled, queue) end
  end
  return { total, of_victim, moving, filled }`;

/** @param victim - the instance id of the worker that dies */
export async function countMessages(redis: RedisPort, victim: string, consumed: readonly string[]): Promise<Messages> {
  const isConsumed = Object.fromEntries(consumed.map((queue) => [queue, true]));
  const reply = await redis.command('EVAL', COUNT, 0, victim, JSON.stringify(QUEUES), JSON.stringify(isConsumed));
  const [total, ofVictim, moving, filled] = reply as [number, number, number, string[]];
  return { total, ofVictim, moving, filled };
}

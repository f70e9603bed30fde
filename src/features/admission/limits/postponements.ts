/** Reads and lifts the postponements of rate limits, which `task.snooze` makes with `postponeLimit`. */
import type { BrokerKeys } from '../../../broker/base/keys.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import * as reply from '../../../redis/scripting/reply.ts';
import { defineScript } from '../../../redis/scripting/script.ts';
import { admissionKeys } from '../keys.ts';

const call = (keys: BrokerKeys, limitKeys: readonly string[]) => ({
  keys: [admissionKeys.postponed(keys)],
  args: [keys.own, ...limitKeys],
});

const READ_POSTPONED = defineScript({
  file: 'features/admission/limits/lua/read-postponed.lua',
  call,
  reply: reply.rows({ limitKey: reply.text, untilMs: reply.integer }),
});

export const LIFT_POSTPONED = defineScript({
  file: 'features/admission/limits/lua/lift-postponed.lua',
  call,
  reply: reply.ignored,
});

/** The latest time that a `Date` can hold. A snooze may be longer. */
const MAX_DATE_MS = 8.64e15;

/** Returns the end of the postponement for each of these limit keys that has one. */
export async function postponementsOf(
  redis: RedisPort,
  keys: BrokerKeys,
  limitKeys: readonly string[],
): Promise<Map<string, Date>> {
  const rows = limitKeys.length === 0 ? [] : await READ_POSTPONED.run(redis, keys, limitKeys);
  return new Map(rows.map(({ limitKey, untilMs }) => [limitKey, new Date(Math.min(untilMs, MAX_DATE_MS))]));
}

/** Returns the limit keys that may be postponed, those with the latest end first. */
export async function listedAsPostponed(redis: RedisPort, keys: BrokerKeys, maxCount: number): Promise<string[]> {
  return (await redis.command('ZRANGE', admissionKeys.postponed(keys), 0, maxCount - 1, 'REV')) as string[];
}

/**
 * Restores the messages of dead Python workers after the visibility timeout. Counterpart: kombu 5.6, transport/redis.py
 * QoS.restore_visible. It uses the same mutex and the same order: the oldest message is consumed first.
 *
 * Differs from kombu: an entry that cannot be restored becomes a dead letter instead of aborting the sweep. With a
 * restore limit, the oldest entries are restored, not the newest.
 */
import { randomUUID } from 'node:crypto';
import type { Logger } from '../../log.ts';
import { HOLD_LOCK, RELEASE_LOCK } from '../../redis/scripting/lock.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { EntryReader, EntryReport } from '../holding/entries.ts';
import { leaseClock } from './lease-clock.ts';
import { Leases } from './leases.ts';
import { DEAD_LETTER_LISTED, RESTORE_LISTED } from './scripts.ts';
import * as reply from '../../redis/scripting/reply.ts';
import type { BrokerSettings } from '../base/settings.ts';

export interface VisibilitySweepOptions extends BrokerSettings {
  readonly redis: RedisPort;
  readonly entries: EntryReader;
  readonly logger: Logger;
  readonly quarantineMaxLength: number;
}

const CHUNK = 200;

/** Runs one sweep, unless another worker has the mutex. Returns the number of entries restored. */
export async function sweepTimedOut(options: VisibilitySweepOptions): Promise<number> {
  const { redis, keys, unackedMutexExpireSeconds: seconds } = options;
  const token = randomUUID();
  // Unlike `SET NX`, this also succeeds when it is resent after a lost reply.
  if (!(await HOLD_LOCK.run(redis, keys.unackedMutex, token, Math.round(seconds * 1000)))) return 0;
  try {
    return await sweep(options);
  } finally {
    await RELEASE_LOCK.run(redis, keys.unackedMutex, token);
  }
}

async function sweep(options: VisibilitySweepOptions): Promise<number> {
  const { redis, keys, entries, visibilityTimeoutSeconds, unackedRestoreLimit: limit } = options;
  // Messages taken before `ceiling` have exceeded the visibility timeout. Use this machine's clock rather than
  // Redis's, as kombu does, because Python workers timestamp their messages with their own clocks.
  const ceiling = leaseClock() / 1000 - visibilityTimeoutSeconds;
  const range = limit === null ? [] : ['LIMIT', 0, limit];
  const listed = await redis.command('ZRANGEBYSCORE', keys.unackedIndex, 0, ceiling, 'WITHSCORES', ...range);
  // During a Redis outage, live workers cannot refresh the timestamps of their messages, so shortly after one those
  // look timed out too. Check for that only now, because the call above may itself have waited through an outage.
  if (!Leases.of(redis).areTrusted()) return 0;
  const scores = new Map(reply.pairs(listed));
  const newestFirst = [...scores.keys()].reverse();
  let restored = 0;
  for (let start = 0; start < newestFirst.length; start += CHUNK) {
    for (let remaining: readonly string[] = newestFirst.slice(start, start + CHUNK); remaining.length > 0;) {
      const report = await entries.read(remaining);
      restored += await restore(options, report, scores);
      remaining = report.rest;
    }
  }
  return restored;
}

async function restore(
  { redis, keys, logger, quarantineMaxLength }: VisibilitySweepOptions,
  { restorable, missing, unrestorable }: EntryReport,
  scores: ReadonlyMap<string, string>,
): Promise<number> {
  const scoreOf = (field: string): string => scores.get(field) ?? '';
  for (const { field, entry, reason } of unrestorable) {
    logger.error(`Entry ${field} of unacked cannot be restored and becomes a dead letter: ${reason}`);
    await DEAD_LETTER_LISTED.run(redis, keys, quarantineMaxLength, { field, score: scoreOf(field), reason, entry });
  }
  const listed = [
    ...restorable.map((entry) => ({ ...entry, score: scoreOf(entry.field) })),
    // These fields are in `unacked_index` but have no message in `unacked`. Pass them with no destination lists, so
    // that the script only removes them from the index. It does so only if the score is unchanged, because a worker
    // may have just stored a message under the same field again.
    ...missing.map((field) => ({ field, score: scoreOf(field), message: '' as const, lists: [] })),
  ];
  return listed.length === 0 ? 0 : RESTORE_LISTED.run(redis, keys, listed);
}

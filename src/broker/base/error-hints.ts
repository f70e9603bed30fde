/** Adds advice for the operator to Redis error replies. */
import { RedisReplyError } from '../../errors.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { BackoffPolicy } from '../../util/async/backoff.ts';
import { withCommand } from '../../util/values/command-advice.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import type { BrokerKeys } from './keys.ts';

/**
 * Returns the Redis ACL rule that a celeriac user needs besides access to kombu's own keys. The rule includes
 * `resetchannels` because Redis 6.2 grants a new user all channels.
 */
export function aclRule(keys: BrokerKeys): string {
  const channels = keys.prefix === '' ? '&*' : `resetchannels &${keys.prefix}*`;
  return `~${keys.prefix}* ${channels} +@all -@dangerous +client|id +client|unblock +info`;
}

export function explainError(error: unknown, keys: BrokerKeys): string {
  const message = errorMessage(error);
  switch (error instanceof RedisReplyError ? error.reply : '') {
    case 'NOPERM':
      return withCommand(
        `${message}. The Redis user lacks a permission; celeriac needs the queues' keys, kombu's keys and "${keys.prefix}celeriac:*". Allow them`,
        `ACL SETUSER <name> ${aclRule(keys)}`,
      );
    case 'OOM':
      return `${message}: raise maxmemory, or let consumers empty the queues`;
    case 'WRONGTYPE':
      return `${message}. One of the keys that celeriac and kombu share, or of "${keys.prefix}celeriac:*", is used for something else: rename that key, or choose another database`;
    default:
      return message;
  }
}

/**
 * Returns the error message with advice. For a WRONGTYPE error, which does not name the key, it queries Redis to find
 * the key that has the wrong type.
 */
export async function explainWithKey(error: unknown, keys: BrokerKeys, redis: RedisPort): Promise<string> {
  if (!(error instanceof RedisReplyError) || error.reply !== 'WRONGTYPE') return explainError(error, keys);
  const misused = await wrongTypeKeys(keys, redis).catch(() => []);
  if (misused.length === 0) return explainError(error, keys);
  const names = misused.map((key) => JSON.stringify(key)).join(' and ');
  const isConfigurable = misused.every((key) => key === keys.unacked || key === keys.unackedIndex);
  const advice = isConfigurable
    ? 'choose other keys by broker_transport_options (unacked_key, unacked_index_key)'
    : 'rename or delete what is there';
  return `${error.message}. ${names} ${misused.length === 1 ? 'is' : 'are'} used for something else: ${advice}, or choose another database`;
}

/**
 * Returns the broker's fixed-name keys that have the wrong Redis type. Per-queue keys are checked by the code that
 * reads them.
 */
async function wrongTypeKeys(keys: BrokerKeys, redis: RedisPort): Promise<string[]> {
  const kinds = new Map([
    [keys.unacked, 'hash'],
    [keys.unackedIndex, 'zset'],
    [keys.bindingDeadlines, 'zset'],
    [keys.members, 'zset'],
    [keys.expiry, 'zset'],
    [keys.quarantine, 'stream'],
    [keys.revoked, 'zset'],
    [keys.revokedStamps, 'zset'],
    // A fetch from the wait lists can also fail on admission's keys (features/admission/keys.ts).
    [`${keys.own}limits`, 'hash'],
    [`${keys.own}slot-owners`, 'set'],
    [`${keys.own}uniques`, 'hash'],
  ]);
  const found = (await redis.pipeline([...kinds.keys()].map((key) => ['TYPE', key]))) as string[];
  return [...kinds].filter(([, kind], i) => found[i] !== 'none' && found[i] !== kind).map(([key]) => key);
}

/**
 * Returns a string that is the same for all errors with the same cause, whichever command failed. Used to deduplicate
 * log lines.
 */
export function errorKind(error: unknown): string {
  return error instanceof RedisReplyError ? error.reply : String(error);
}

/** Backoff for retrying a call that Redis rejected. */
export const RETRY_BACKOFF: BackoffPolicy = { startMs: 500, stepMs: 2000, maxMs: 30_000, jitter: 0.25 };

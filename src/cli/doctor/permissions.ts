/**
 * Checks that the Redis user has all ACL permissions that a worker needs. Otherwise commands would be rejected while
 * the worker is processing tasks.
 */
import { randomUUID } from 'node:crypto';
import type { Celeriac } from '../../app/app.ts';
import type { ResultKeys } from '../../backend/redis/keys.ts';
import { hasOwnEntries, namesRedBeat, runsRedBeat } from '../../beat/manage.ts';
import type { RedBeatKeys } from '../../beat/redbeat/keys.ts';
import { readReports } from '../../beat/reports.ts';
import type { BrokerKeys } from '../../broker/base/keys.ts';
import { explainError } from '../../broker/base/error-hints.ts';
import { CHECK_PERMISSIONS } from '../../broker/leases/scripts.ts';
import { RedisReplyError } from '../../errors.ts';
import type { RedisPort, SubscriberPort } from '../../redis/base/port.ts';
import { withCommand } from '../../util/values/command-advice.ts';
import { loses, surprises, type Finding } from './finding.ts';

/**
 * Checks the permissions on the broker's keys.
 *
 * @param lists - the Redis lists of the app's queues, one per queue and priority
 */
export async function permissionFindings(
  redis: RedisPort,
  keys: BrokerKeys,
  lists: readonly string[],
): Promise<Finding[]> {
  const errors: unknown[] = [];
  try {
    await CHECK_PERMISSIONS.run(redis, keys, randomUUID());
  } catch (error) {
    if (!(error instanceof RedisReplyError)) throw error;
    errors.push(error);
  }
  // Test write permission with PERSIST. Redis checks it as a write command, but it only removes a TTL, and these keys
  // never have one, so nothing changes.
  const written = [keys.unacked, keys.unackedIndex, ...lists];
  const replies = await redis.pipeline([
    ['HLEN', keys.unacked],
    ['ZCARD', keys.unackedIndex],
    ...written.map((key) => ['PERSIST', key] as const),
  ]);
  errors.push(...replies.filter((reply) => reply instanceof Error));
  const [first] = errors;
  return first === undefined ? [] : [loses(`${redis.displayUrl}: ${explainError(first, keys)}`)];
}

/**
 * Checks that the Redis user may store and publish results. An ACL rule that covers the broker's keys may not cover
 * result keys.
 */
export async function resultPermissionFindings(redis: RedisPort, keys: ResultKeys): Promise<Finding[]> {
  const key = keys.task(randomUUID());
  // Try the commands on the result key of a random task id, so that they have no effect: the key does not exist, and no
  // client subscribes to its channel. PERSIST stands in for a write.
  const replies = await redis.pipeline([
    ['PERSIST', key],
    ['GET', key],
    ['PUBLISH', key, ''],
  ]);
  const refused = replies.find((reply) => reply instanceof RedisReplyError && reply.reply === 'NOPERM');
  if (refused === undefined) return [];
  const { message } = refused as RedisReplyError;
  const names = `${keys.taskPrefix}*`;
  return [
    loses(
      withCommand(
        `${redis.displayUrl}: results cannot be stored: ${message}. Allow the keys and channels ${names}`,
        `ACL SETUSER <name> ~${names} &${names}`,
      ),
    ),
  ];
}

/**
 * Returns true if a beat of this app may use redbeat. `beat -S` can choose it without a setting, so this is also true for
 * an app with periodic tasks, unless a beat with a schedule file has reported them.
 */
export async function mayUseRedBeat(app: Celeriac): Promise<boolean> {
  if (namesRedBeat(app)) return true;
  if (!hasOwnEntries(app)) return false;
  const reports = await readReports(app).catch(() => []);
  return !reports.some(({ appName, isRunning }) => appName === app.name && isRunning);
}

/** Checks that the Redis user may write redbeat's keys, which do not get the broker's key prefix. */
export async function redbeatPermissionFindings(
  app: Celeriac,
  redis: RedisPort,
  keys: RedBeatKeys,
): Promise<Finding[]> {
  // PERSIST stands in for a write. The schedule has no TTL, and the entry does not exist.
  const written = [keys.schedule('standard'), keys.entry(randomUUID())];
  const replies = await redis.pipeline(written.map((key) => ['PERSIST', key] as const));
  if (!replies.some((reply) => reply instanceof RedisReplyError && reply.reply === 'NOPERM')) return [];
  const problem = `sends nothing, because the Redis user lacks a permission. ${keys.permissionAdvice}`;
  return runsRedBeat(app)
    ? [loses(`${redis.displayUrl}: beat ${problem}`)]
    : [surprises(`${redis.displayUrl}: if a beat uses the redbeat scheduler with this user, it ${problem}`)];
}

/** Checks that the Redis user may subscribe to the channel. A worker cannot start without this permission. */
export async function subscribeFindings(
  subscriber: SubscriberPort,
  channel: string,
  url: string,
  keys: BrokerKeys,
): Promise<Finding[]> {
  try {
    await subscriber.connect();
    await subscriber.subscribe(channel);
    return [];
  } catch (error) {
    if (!(error instanceof RedisReplyError)) throw error;
    return [loses(`${url}: ${explainError(error, keys)}`)];
  } finally {
    subscriber.destroy();
  }
}

/** Whether the Redis user may do what a worker does: one who may not would be refused in the middle of it. */
import { randomUUID } from 'node:crypto';
import type { ResultKeys } from '../../backend/redis/keys.ts';
import type { BrokerKeys } from '../../broker/base/keys.ts';
import { explainRefusal } from '../../broker/base/error-hints.ts';
import { REHEARSE } from '../../broker/leases/scripts.ts';
import { RedisReplyError } from '../../errors.ts';
import type { RedisPort, SubscriberPort } from '../../redis/base/port.ts';
import { loses, type Finding } from './finding.ts';

/** @param lists - of queues, one for each priority */
export async function rightsFindings(redis: RedisPort, keys: BrokerKeys, lists: readonly string[]): Promise<Finding[]> {
  const refusals: unknown[] = [];
  try {
    await REHEARSE.run(redis, keys, randomUUID());
  } catch (error) {
    if (!(error instanceof RedisReplyError)) throw error;
    refusals.push(error);
  }
  // None of them ever has a time to live, so this is a write that changes nothing.
  const written = [keys.unacked, keys.unackedIndex, ...lists];
  const replies = await redis.pipeline([
    ['HLEN', keys.unacked],
    ['ZCARD', keys.unackedIndex],
    ...written.map((key) => ['PERSIST', key] as const),
  ]);
  refusals.push(...replies.filter((reply) => reply instanceof Error));
  const [first] = refusals;
  return first === undefined ? [] : [loses(`${redis.displayUrl}: ${explainRefusal(first, keys)}`)];
}

/** Whether he may keep results, and publish them. The broker's rule need not allow it. */
export async function resultRightsFindings(redis: RedisPort, keys: ResultKeys): Promise<Finding[]> {
  const key = keys.task(randomUUID());
  // Nobody waits for this task.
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
    loses(`${redis.displayUrl}: no result can be kept: ${message}. Allow it: ACL SETUSER <name> ~${names} &${names}`),
  ];
}

/** Whether he may also hear what is published: a worker that may not does not start. */
export async function hearingFindings(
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
    return [loses(`${url}: ${explainRefusal(error, keys)}`)];
  } finally {
    subscriber.destroy();
  }
}

/** Finds the Python workers of a queue, which know neither limits nor turns. */
import type { BrokerKeys } from '../broker/base/keys.ts';
import type { RedisPort } from '../redis/base/port.ts';

/** Node names, as far as the workers know each other. */
export async function foreignConsumers(redis: RedisPort, keys: BrokerKeys, queue: string): Promise<string[]> {
  const [time] = (await redis.command('TIME')) as [string];
  const [workers, instances] = (await redis.pipeline([
    ['ZRANGEBYSCORE', keys.workers(queue), `(${time}`, '+inf'],
    ['ZRANGE', keys.consumers(queue), 0, -1],
  ])) as [string[], string[]];
  const nodes = await redis.pipeline(instances.map((instance) => ['HGET', keys.member(instance), 'node'] as const));
  // A worker that heard the question and did not answer is remembered as "?".
  return workers.filter((name) => name !== '?' && !nodes.includes(name));
}

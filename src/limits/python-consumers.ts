/** Finds the Python workers that consume a queue. They support neither celeriac's limits nor fair scheduling. */
import type { BrokerKeys } from '../broker/base/keys.ts';
import type { RedisPort } from '../redis/base/port.ts';

/** Returns the node names of the known workers that consume the queue and are not celeriac workers. */
export async function pythonConsumers(redis: RedisPort, keys: BrokerKeys, queue: string): Promise<string[]> {
  const [time] = (await redis.command('TIME')) as [string];
  const [workers, instances] = (await redis.pipeline([
    ['ZRANGEBYSCORE', keys.workers(queue), `(${time}`, '+inf'],
    ['ZRANGE', keys.consumers(queue), 0, -1],
  ])) as [string[], string[]];
  const nodes = await redis.pipeline(instances.map((instance) => ['HGET', keys.member(instance), 'node'] as const));
  // Remove the celeriac workers (`nodes`) from the queue's workers. Also remove "?", which is not a node name: it is
  // stored when some worker received the broadcast that asks for its queues and tasks, but did not reply.
  return workers.filter((name) => name !== '?' && !nodes.includes(name));
}

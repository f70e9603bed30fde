/** Finds the Python workers that consume a queue. They support neither celeriac's limits nor fair scheduling. */
import type { BrokerKeys } from '../base/keys.ts';
import type { RedisPort } from '../../redis/base/port.ts';

/**
 * Stands among a queue's workers for those that received a discovery query but did not reply, and so may consume any
 * queue. It is not a valid node name.
 */
export const UNRESPONSIVE = '?';

/**
 * Returns the node names of the known workers that consume the queue and are not celeriac workers.
 *
 * @param memorySeconds - the `celeriac_neighbour_memory` setting
 */
export async function pythonConsumers(
  redis: RedisPort,
  keys: BrokerKeys,
  queue: string,
  memorySeconds: number,
): Promise<string[]> {
  // A celeriac worker that was killed stays among the queue's workers after its record is gone, and then looks like a
  // Python worker. So a Python worker must also have replied recently. That time is rounded down to a second.
  const seenAt = await redis.command('ZSCORE', keys.pythonQueues, queue);
  if (seenAt === null || Number(seenAt) + 1 + memorySeconds < Date.now() / 1000) return [];
  const [time] = (await redis.command('TIME')) as [string];
  const [workers, instances] = (await redis.pipeline([
    ['ZRANGEBYSCORE', keys.workers(queue), `(${time}`, '+inf'],
    ['ZRANGE', keys.consumers(queue), 0, -1],
  ])) as [string[], string[]];
  const celeriacNodes = await redis.pipeline(
    instances.map((instance) => ['HGET', keys.member(instance), 'node'] as const),
  );
  return workers.filter((name) => name !== UNRESPONSIVE && !celeriacNodes.includes(name));
}

/** Doctor checks for apps that run on Redis Cluster. See docs/run/redis.md. */
import { nameOf, hashSlotFor } from '../../redis/dialing/cluster.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { RedisTarget } from '../../redis/address/url.ts';
import { delays, surprises, type Finding } from './finding.ts';

/**
 * Returns warnings that apply only to Redis Cluster, or none if `target` is not a cluster.
 * @param redis - an open connection to `target`
 */
export async function clusterFindings(target: RedisTarget, redis: RedisPort): Promise<Finding[]> {
  const slot = hashSlotFor(target);
  if (slot?.isCluster !== true) return [];
  const owner = slot.owner === null ? '' : `, which ${nameOf(slot.owner)} serves`;
  const [coverage] = await redis.pipeline([['CONFIG', 'GET', 'cluster-require-full-coverage']]);
  return [
    surprises(
      `${target.displayUrl} is a cluster, and the keys of ${slot.prefix} are in hash slot ${slot.number}${owner}. Python workers and clients do not follow the hash slot: give them an address that always points to its primary, and restart them automatically, because they exit on failover`,
    ),
    ...(Array.isArray(coverage) && coverage[1] === 'yes'
      ? [
          delays(
            `${target.displayUrl} stops serving when any other shard is down: set cluster-require-full-coverage to no`,
          ),
        ]
      : []),
  ];
}

/** Checks the INFO fields of a server before a new connection uses it. */

import { BrokerConnectionError, ConfigError } from '../../errors.ts';
import { type RedisServer } from '../address/url.ts';
import { NEEDS_HASH_TAG } from '../base/hash-tag.ts';
import { type HashSlot } from './cluster.ts';

/** Returns the reason why the server must not be used, or null. Also records in `slot` whether it is a cluster. */
export function checkServer(
  info: Readonly<Record<string, string>>,
  server: RedisServer,
  slot: HashSlot | null,
): Error | null {
  const isCluster = info.cluster_enabled === '1';
  if (slot !== null) slot.isCluster ||= isCluster;
  else if (isCluster) return new ConfigError(`the server is a Redis Cluster, and ${NEEDS_HASH_TAG}`);
  if (!server.sentinel || info.role === undefined || info.role === 'master') return null;
  return new BrokerConnectionError(`the server Sentinel named is not the master (its role is ${info.role})`);
}

/**
 * Derives redbeat's Redis connection, keys and lock timeout from the settings. Counterpart: RedBeatConfig of redbeat,
 * 2.4.2.
 */
import { brokerSettings } from '../../broker/base/settings.ts';
import { settingWithOrigin, type Config } from '../../config/config.ts';
import { hashTagOf } from '../../redis/base/hash-tag.ts';
import type { RedisOptions } from '../../redis/base/options.ts';
import { parseRedisTarget, type RedisTarget } from '../../redis/address/url.ts';
import { RedBeatKeys } from './keys.ts';

export interface RedBeatSettings {
  readonly target: RedisTarget;
  readonly connection: RedisOptions;
  readonly keys: RedBeatKeys;
  /** The lock timeout. If null, the scheduler uses five times its maximum sleep between ticks. */
  readonly lockSeconds: number | null;
}

/** @throws ConfigError if the Redis URL is invalid. */
export function redbeatSettings(config: Config): RedBeatSettings {
  const { target, connection } = brokerSettings(config, 'write');
  const { redbeatRedisUrl: url, redbeatKeyPrefix: prefix, redbeatLockKey: lockKey, redbeatLockTimeout } = config;
  const server = url === null ? target : ownTarget(url, config);
  return {
    // On Redis Cluster, a connection's `keyPrefix` determines the hash slot that it works in. If redbeat's own prefix
    // has a hash tag (`{...}`), redbeat's keys are in that tag's slot, so use it instead of the broker's prefix.
    target: hashTagOf(prefix) === null ? server : { ...server, keyPrefix: prefix },
    connection,
    keys: new RedBeatKeys(prefix, lockKey === '' ? null : lockKey),
    lockSeconds: redbeatLockTimeout === 0 ? null : redbeatLockTimeout,
  };
}

function ownTarget(url: string | readonly string[], config: Config): RedisTarget {
  // Redbeat has its own URL here. Fall back to the broker's TLS options (`broker_use_ssl`) only if that URL has a TLS
  // scheme, because the broker may use TLS while redbeat's server does not.
  const isTls = /^(?:rediss|valkeys|redis\+(?:tls|ssl)):/u.test(String(url));
  return parseRedisTarget(url, {
    setting: settingWithOrigin(config, 'redbeat_redis_url'),
    transportOptions: config.brokerTransportOptions,
    useSsl: config.redbeatRedisUseSsl ?? (isTls ? config.brokerUseSsl : null),
  });
}

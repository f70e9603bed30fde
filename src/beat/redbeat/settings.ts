/** What the settings mean for redbeat: where its Redis is, its keys, its lock. Counterpart: RedBeatConfig of redbeat, 2.4.2. */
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
  /** null: as many times the longest sleep as LOCK_SLEEPS says. */
  readonly lockSeconds: number | null;
}

/** @throws ConfigError for a URL that is none. */
export function redbeatSettings(config: Config): RedBeatSettings {
  const { target, connection } = brokerSettings(config, 'write');
  const { redbeatRedisUrl: url, redbeatKeyPrefix: prefix, redbeatLockKey: lockKey, redbeatLockTimeout } = config;
  const server = url === null ? target : ownTarget(url, config);
  return {
    // With a hash tag of its own, redbeat has its own slot in a cluster.
    target: hashTagOf(prefix) === null ? server : { ...server, keyPrefix: prefix },
    connection,
    keys: new RedBeatKeys(prefix, lockKey === '' ? null : lockKey),
    lockSeconds: redbeatLockTimeout === 0 ? null : redbeatLockTimeout,
  };
}

function ownTarget(url: string | readonly string[], config: Config): RedisTarget {
  // The broker may have TLS where this server has none.
  const isTls = /^(?:rediss|valkeys|redis\+(?:tls|ssl)):/u.test(String(url));
  return parseRedisTarget(url, {
    setting: settingWithOrigin(config, 'redbeat_redis_url'),
    transportOptions: config.brokerTransportOptions,
    useSsl: config.redbeatRedisUseSsl ?? (isTls ? config.brokerUseSsl : null),
  });
}

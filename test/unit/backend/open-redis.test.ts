import { expect, test } from '@jest/globals';
import { connectionOptions } from '../../../src/backend/redis/open-redis.ts';
import type { Config } from '../../../src/config/config.ts';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';
import { withDefaults } from '../../../src/redis/base/options.ts';
import { configWith } from './config-with.ts';

test.each<[Partial<Config>, string, number | null, number | null]>([
  [{}, '', 120_000, 25_000],
  [{ redisSocketTimeout: null }, '', 60_000, 25_000],
  [{ redisSocketTimeout: 7, redisBackendHealthCheckInterval: 3 }, '', 7000, 3000],
  [{ redisSocketTimeout: 0, redisBackendHealthCheckInterval: 0 }, '', null, null],
  [{ redisSocketTimeout: 7 }, '?socket_timeout=0&health_check_interval=0', null, null],
])(
  '%j and the query "%s" set the reply timeout to %s and the health check to %s',
  (settings, query, replyTimeoutMs, healthCheckMs) => {
    const options = connectionOptions(configWith(settings), parseRedisTarget(`redis://localhost/0${query}`));
    expect(withDefaults(options)).toMatchObject({ replyTimeoutMs, healthCheckMs });
  },
);

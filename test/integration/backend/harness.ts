/** Creates result backends on a real Redis, each with its own log. The fixture closes their connections. */
import { ResultKeys } from '../../../src/backend/redis/keys.ts';
import { MetaCodec, type MetaCodecOptions } from '../../../src/backend/meta-codec.ts';
import { RedisBackend, type RedisBackendOptions } from '../../../src/backend/redis/redis-backend.ts';
import type { Config } from '../../../src/config/config.ts';
import { openRedis } from '../../../src/redis/connection/connection.ts';
import type { RedisPort, SubscriberPort } from '../../../src/redis/base/port.ts';
import { openSubscriber } from '../../../src/redis/connection/subscriber.ts';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';
import { autoClose } from '../../support/fixture.ts';
import { configWith } from '../../unit/backend/config-with.ts';
import { recordingLogger, type LogLine } from '../../unit/backend/recording-logger.ts';

export interface TestBackend {
  readonly backend: RedisBackend;
  readonly redis: RedisPort;
  readonly log: LogLine[];
}

interface BackendOptions extends Partial<RedisBackendOptions> {
  readonly meta?: MetaCodecOptions;
  readonly settings?: Partial<Config>;
}

/** Opens a separate connection with which the test reads and changes keys. */
export function testConnection(url: string): RedisPort {
  return autoClose(openRedis(parseRedisTarget(url), { backoff: QUICK }));
}

export function testSubscriber(url: string): SubscriberPort {
  return autoClose(openSubscriber(parseRedisTarget(url), { backoff: QUICK }));
}

export function testBackend(url: string, options: BackendOptions = {}): TestBackend {
  const log: LogLine[] = [];
  const redis = openRedis(parseRedisTarget(url), { backoff: QUICK, clientName: 'backend' });
  const backend = new RedisBackend({
    redis,
    openSubscriber: () => openSubscriber(parseRedisTarget(url), { backoff: QUICK, clientName: 'waiter' }),
    codec: new MetaCodec(options.meta),
    keys: new ResultKeys(),
    logger: recordingLogger(log),
    config: configWith(options.settings),
    chordOrdered: true,
    retryForever: true,
    closeTimeoutMs: 500,
    ...options,
  });
  return { backend: autoClose(backend), redis, log };
}

const QUICK = { startMs: 10, stepMs: 10, maxMs: 50, jitter: 0 };

/**
 * Returns a key's TTL rounded up to hundreds of seconds, because some of it has already elapsed. -1 means no expiry.
 */
export async function lifetime(redis: RedisPort, key: string): Promise<number> {
  const left = Number(await redis.command('TTL', key));
  return left < 0 ? left : Math.ceil(left / 100) * 100;
}

/** Polls until `condition` is true. */
export async function until(condition: () => boolean | Promise<boolean>, what: string): Promise<void> {
  const deadline = Date.now() + 60_000;
  while (!(await condition())) {
    if (Date.now() > deadline) throw new Error(`not within 60 s: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}

export function noBroker(): never {
  throw new Error('results in Redis need no broker');
}

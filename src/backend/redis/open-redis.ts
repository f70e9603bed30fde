/** From the settings to a backend in Redis. Counterpart: RedisBackend.__init__ of celery/backends/redis.py, 5.6.3. */
import { ConfigError, EncodeError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import { isCompression } from '../../protocol/compression/compression.ts';
import { resultCompressor, type ResultCompressor } from '../../protocol/compression/result-compression.ts';
import { openRedis } from '../../redis/connection/connection.ts';
import type { RedisOptions } from '../../redis/base/options.ts';
import { clusterPrefixOf, type RedisEvents, type RedisPort } from '../../redis/base/port.ts';
import { waitingForReplicas } from '../../redis/connection/replicas.ts';
import { openSubscriber } from '../../redis/connection/subscriber.ts';
import { parseRedisTarget, type RedisTarget } from '../../redis/address/url.ts';
import type { Backend } from '../backend.ts';
import type { Choice } from '../choice.ts';
import { ResultKeys } from './keys.ts';
import { MetaCodec } from '../meta-codec.ts';
import { RedisBackend } from './redis-backend.ts';
import { retrySettings, type BackendConfig, type Given, type OpenOptions } from '../settings.ts';

/**
 * A client's backend connects with its first use. A worker's connects now, so that what only other settings can mend ends
 * the start with BrokerConnectionError; a Redis that is away, or lets nobody in, does not: the results wait for it. With a
 * hash tag in the prefix the start waits too: the names of the keys of jobs depend on whether the server is a cluster.
 * @throws ConfigError for settings that fit no backend
 */
export async function openRedisBackend(
  choice: Choice,
  config: BackendConfig,
  logger: Logger,
  options: OpenOptions,
): Promise<Backend> {
  const target = redisTargetOf(choice, config);
  const transportOptions = config.resultBackendTransportOptions ?? {};
  for (const warning of target.warnings)
    logger.warn(`${choice.kind === 'redis' ? 'result_backend' : choice.setting}: ${warning}`);
  const { keepForEver = false } = options;
  // A worker waits for whoever mends the server, as it does at its broker; a client is told at once.
  const connection = {
    ...connectionOptions(config, target),
    retryRefusals: keepForEver,
    holdsProcess: keepForEver,
  };
  const codec = codecOf(config, await compressorOf(config.resultCompression, target, logger));
  const redis = openRedis(target, connection);
  const backend = new RedisBackend({
    redis,
    resultWrites: waitingForReplicas(redis, {
      replicas: config.celeriacWaitForReplicas ?? 0,
      timeoutMs: (config.celeriacWaitForReplicasTimeout ?? 5) * 1000,
    }),
    openSubscriber: () => {
      // What is stored is read next: both connect at once. A failure is told to whoever reads.
      redis.connect().catch(() => undefined);
      return openSubscriber(target, connection);
    },
    codec,
    keys: new ResultKeys(textOption(transportOptions, 'global_keyprefix')),
    logger,
    ...(config.resultExpires === undefined ? {} : { expiresSeconds: config.resultExpires }),
    failureExpiresSeconds: config.resultFailureExpires ?? null,
    chordExpiresSeconds: config.resultChordExpires ?? null,
    retry: retrySettings(config),
    ...(config.resultCacheMax === undefined ? {} : { cacheMax: config.resultCacheMax ?? 0 }),
    keepForEver,
    // A worker that dies with a completion lock loses its messages in the same time.
    ...(config.celeriacLeaseSeconds ? { chordLockMs: config.celeriacLeaseSeconds * 1000 } : {}),
    chordOrdered: flagOption(transportOptions, 'result_chord_ordered', true),
  });
  if (keepForEver) {
    try {
      await firstTry(redis, logger);
      await clusterPrefixOf(redis);
    } catch (error) {
      redis.destroy();
      throw error;
    }
  }
  return backend;
}

/** @throws ConfigError for a URL that is none */
export function redisTargetOf({ url, setting }: Choice, config: BackendConfig): RedisTarget {
  const transportOptions = config.resultBackendTransportOptions ?? {};
  const { prefix } = new ResultKeys(textOption(transportOptions, 'global_keyprefix'));
  return parseRedisTarget(url, {
    setting,
    transportOptions: { ...transportOptions, global_keyprefix: prefix },
    useSsl: config.redisBackendUseSsl ?? null,
    credentials: { setting: 'celeriac_backend_credentials', from: config.celeriacBackendCredentials ?? null },
    defaults: {
      username: config.redisUsername ?? null,
      password: config.redisPassword ?? null,
      db: config.redisDb ?? null,
    },
  });
}

/** @throws ConfigError for a compression that nobody knows */
async function compressorOf(
  name: Given<string>,
  target: RedisTarget,
  logger: Logger,
): Promise<ResultCompressor | null> {
  if (!name) return null;
  if (!isCompression(name)) throw new ConfigError(`result_compression: unknown compression "${name}"`);
  if (target.query.readsText) {
    logger.warn('result_compression is ignored: with decode_responses in the URL, Python members read text alone');
    return null;
  }
  try {
    return await resultCompressor(name);
  } catch (error) {
    if (!(error instanceof EncodeError)) throw error;
    // Python members read both, so the setting that is right for them stops nobody here.
    logger.warn(`result_compression: ${error.message}. Results are stored uncompressed`);
    return null;
  }
}

function codecOf(config: BackendConfig, compress: ResultCompressor | null): MetaCodec {
  return new MetaCodec({
    compress,
    ...(config.celeriacMaxMessageBytes ? { maxBytes: config.celeriacMaxMessageBytes } : {}),
    serializer: config.resultSerializer ?? 'json',
    acceptContent: config.resultAcceptContent ?? config.acceptContent ?? null,
    extended: config.resultExtended ?? false,
    ...(config.timezone ? { timeZone: config.timezone } : {}),
  });
}

function connectionOptions(config: BackendConfig, target: RedisTarget): RedisOptions {
  const { query } = target;
  const connectSeconds = query.socketConnectTimeoutSeconds ?? config.redisSocketConnectTimeout;
  const replySeconds = query.socketTimeoutSeconds ?? config.redisSocketTimeout;
  const healthSeconds = query.healthCheckIntervalSeconds ?? config.redisBackendHealthCheckInterval;
  return {
    clientName: query.clientName ?? config.redisClientName ?? null,
    ...(connectSeconds ? { connectTimeoutMs: connectSeconds * 1000 } : {}),
    ...(replySeconds ? { replyTimeoutMs: replySeconds * 1000 } : {}),
    ...(healthSeconds ? { healthCheckMs: healthSeconds * 1000 } : {}),
  };
}

function textOption(options: Readonly<Record<string, unknown>>, name: string): string {
  const value = options[name] ?? '';
  if (typeof value !== 'string') {
    throw new ConfigError(`result_backend_transport_options: ${name} must be a text, not ${JSON.stringify(value)}`);
  }
  return value;
}

function flagOption(options: Readonly<Record<string, unknown>>, name: string, otherwise: boolean): boolean {
  const value = options[name] ?? otherwise;
  if (typeof value === 'boolean') return value;
  throw new ConfigError(
    `result_backend_transport_options: ${name} must be true or false, not ${JSON.stringify(value)}`,
  );
}

/** Settles when the connection is usable or the first try has failed for now; rejects when it was refused for good. */
async function firstTry(redis: RedisPort, logger: Logger): Promise<void> {
  let onRetrying: RedisEvents['retrying'] = () => undefined;
  const away = new Promise<string>((resolve) => {
    onRetrying = (_delayMs, _attempt, error) => resolve(error?.message ?? 'the server closed the connection');
  });
  redis.on('retrying', onRetrying);
  const connected = redis.connect();
  let reason: string | undefined;
  try {
    reason = await Promise.race([connected.then(() => undefined), away]);
  } finally {
    redis.off('retrying', onRetrying);
  }
  if (reason === undefined) return;
  logger.warn(`the result backend ${redis.displayUrl} is not there yet, results wait for it: ${reason}`);
  connected.catch(() => undefined);
  redis.on('gaveUp', (error) => logger.critical(`the result backend is given up: ${error.message}`));
}

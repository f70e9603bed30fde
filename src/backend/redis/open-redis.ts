/**
 * Creates the Redis result backend from the settings. Counterpart: RedisBackend.__init__ of celery/backends/redis.py,
 * 5.6.3.
 */
import type { Config } from '../../config/config.ts';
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
import type { Backend, OpenOptions } from '../backend.ts';
import type { BackendChoice } from '../choice.ts';
import { ResultKeys } from './keys.ts';
import { MetaCodec } from '../meta-codec.ts';
import { RedisBackend } from './redis-backend.ts';
import { withOverdraft } from '../../redis/memory/overdraft.ts';
import { sharedServerCheck } from '../../redis/memory/shared-server.ts';

/**
 * Opens the Redis result backend. A client connects on first use. A worker connects immediately, so that a
 * misconfiguration fails startup with BrokerConnectionError. If Redis is unreachable or rejects the login, the worker
 * still starts and buffers its results. Only if the key prefix has a hash tag (`{...}`) does startup wait for Redis,
 * because some key names then depend on whether the server is a Redis Cluster.
 *
 * @throws ConfigError if the backend settings are invalid
 */
export async function openRedisBackend(
  choice: BackendChoice,
  config: Config,
  logger: Logger,
  options: OpenOptions,
): Promise<Backend> {
  const target = redisTargetOf(choice, config);
  const transportOptions = config.resultBackendTransportOptions;
  for (const warning of target.warnings)
    logger.warn(`${choice.kind === 'redis' ? 'result_backend' : choice.setting}: ${warning}`);
  const { retryForever = false, credit, broker } = options;
  // `retryForever` is true in a worker. If Redis refuses the connection (a wrong password, for example), a worker keeps
  // reconnecting until an operator fixes it, as it does for the broker. A process that only sends tasks fails
  // immediately.
  const connection = {
    ...connectionOptions(config, target),
    retryRefusals: retryForever,
    holdsProcess: retryForever,
  };
  const codec = codecOf(config, await compressorOf(config.resultCompression, target, logger));
  const port = openRedis(target, connection);
  const redis = credit
    ? withOverdraft(port, { credit, kind: 'state', isBroker: sharedServerCheck(port, broker) })
    : port;
  const backend = new RedisBackend({
    redis,
    resultWrites: waitingForReplicas(redis, {
      replicas: config.celeriacWaitForReplicas,
      timeoutMs: config.celeriacWaitForReplicasTimeout * 1000,
    }),
    openSubscriber: () => {
      // A wait for a result sends SUBSCRIBE on the subscriber connection, and then GET on the main one. Start opening
      // the main connection now, so that the GET does not have to wait for it. If that fails, the GET reports the
      // error.
      redis.connect().catch(() => undefined);
      return openSubscriber(target, connection);
    },
    codec,
    keys: new ResultKeys(stringOption(transportOptions, 'global_keyprefix')),
    logger,
    config,
    retryForever,
    chordOrdered: flagOption(transportOptions, 'result_chord_ordered', true),
  });
  if (retryForever) {
    try {
      await awaitFirstAttempt(redis, logger);
      await clusterPrefixOf(redis);
    } catch (error) {
      redis.destroy();
      throw error;
    }
  }
  return backend;
}

/** @throws ConfigError if the URL is invalid */
export function redisTargetOf({ url, setting }: BackendChoice, config: Config): RedisTarget {
  const transportOptions = config.resultBackendTransportOptions;
  const { prefix } = new ResultKeys(stringOption(transportOptions, 'global_keyprefix'));
  return parseRedisTarget(url, {
    setting,
    transportOptions: { ...transportOptions, global_keyprefix: prefix },
    useSsl: config.redisBackendUseSsl,
    credentials: { setting: 'celeriac_backend_credentials', from: config.celeriacBackendCredentials },
    defaults: {
      username: config.redisUsername,
      password: config.redisPassword,
      db: config.redisDb,
    },
  });
}

/** @throws ConfigError if the compression is unknown */
async function compressorOf(
  name: string | null,
  target: RedisTarget,
  logger: Logger,
): Promise<ResultCompressor | null> {
  if (!name) return null;
  if (!isCompression(name)) throw new ConfigError(`result_compression: unknown compression "${name}"`);
  if (target.query.readsText) {
    logger.warn(
      'result_compression is ignored: with decode_responses in the URL, Python can read only uncompressed results',
    );
    return null;
  }
  try {
    return await resultCompressor(name);
  } catch (error) {
    if (!(error instanceof EncodeError)) throw error;
    // The configured compression is not available in this process. Continue without it rather than fail: Python reads
    // uncompressed results too, whatever its `result_compression` is.
    logger.warn(`result_compression: ${error.message}. Results are stored uncompressed`);
    return null;
  }
}

function codecOf(config: Config, compress: ResultCompressor | null): MetaCodec {
  return new MetaCodec({
    compress,
    maxBytes: config.celeriacMaxMessageBytes,
    serializer: config.resultSerializer,
    acceptContent: config.resultAcceptContent ?? config.acceptContent,
    extended: config.resultExtended,
    timeZone: config.timezone,
  });
}

/** Returns the connection's name and timeouts. The URL's query takes precedence over the settings. */
export function connectionOptions(config: Config, { query }: RedisTarget): RedisOptions {
  const connectSeconds = query.socketConnectTimeoutSeconds ?? config.redisSocketConnectTimeout;
  const replySeconds = query.socketTimeoutSeconds ?? config.redisSocketTimeout;
  const healthSeconds = query.healthCheckIntervalSeconds ?? config.redisBackendHealthCheckInterval;
  return {
    clientName: query.clientName ?? config.redisClientName,
    ...(connectSeconds ? { connectTimeoutMs: connectSeconds * 1000 } : {}),
    // As for the broker, 0 disables the reply timeout and the health check.
    ...(replySeconds === null ? {} : { replyTimeoutMs: replySeconds === 0 ? null : replySeconds * 1000 }),
    ...(healthSeconds === null ? {} : { healthCheckMs: healthSeconds === 0 ? null : healthSeconds * 1000 }),
  };
}

function stringOption(options: Readonly<Record<string, unknown>>, name: string): string {
  const value = options[name] ?? '';
  if (typeof value !== 'string') {
    throw new ConfigError(`result_backend_transport_options: ${name} must be a string, not ${JSON.stringify(value)}`);
  }
  return value;
}

function flagOption(options: Readonly<Record<string, unknown>>, name: string, fallback: boolean): boolean {
  const value = options[name] ?? fallback;
  if (typeof value === 'boolean') return value;
  throw new ConfigError(
    `result_backend_transport_options: ${name} must be true or false, not ${JSON.stringify(value)}`,
  );
}

/**
 * Waits for the first connection attempt. Resolves if it succeeds or fails temporarily, and rejects if it fails
 * permanently.
 */
async function awaitFirstAttempt(redis: RedisPort, logger: Logger): Promise<void> {
  let onRetrying: RedisEvents['retrying'] = () => undefined;
  const failed = new Promise<string>((resolve) => {
    onRetrying = (_delayMs, _attempt, error) => resolve(error?.message ?? 'the server closed the connection');
  });
  redis.on('retrying', onRetrying);
  const connected = redis.connect();
  let reason: string | undefined;
  try {
    reason = await Promise.race([connected.then(() => undefined), failed]);
  } finally {
    redis.off('retrying', onRetrying);
  }
  if (reason === undefined) return;
  logger.warn(`the result backend ${redis.displayUrl} is not available yet, results are buffered: ${reason}`);
  connected.catch(() => undefined);
  redis.on('gaveUp', (error) => logger.critical(`gave up connecting to the result backend: ${error.message}`));
}

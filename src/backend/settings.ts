/** The settings that backends read, as celery/app/defaults.py names them, in camelCase. */
import type { CredentialProvider } from '../config/kinds.ts';
import { ConfigError } from '../errors.ts';
import type { RedisPort } from '../redis/base/port.ts';
import type { RetrySettings } from './retry-policy.ts';

export type Given<T> = T | null | undefined;

/** The settings read here; what is not given has Celery's default. */
export interface BackendConfig {
  readonly resultBackend?: Given<string>;
  readonly resultBackendTransportOptions?: Given<Readonly<Record<string, unknown>>>;
  /** Seconds. */
  readonly resultExpires?: Given<number>;
  /** Seconds; not given: as `resultExpires`. */
  readonly resultFailureExpires?: Given<number>;
  /** Seconds; not given: as `resultExpires`. */
  readonly resultChordExpires?: Given<number>;
  readonly resultSerializer?: Given<string>;
  readonly resultAcceptContent?: Given<readonly string[]>;
  readonly acceptContent?: Given<readonly string[]>;
  readonly resultExtended?: Given<boolean>;
  readonly resultCompression?: Given<string>;
  /** Also what a compressed result may grow to. */
  readonly celeriacMaxMessageBytes?: Given<number>;
  readonly resultCacheMax?: Given<number>;
  readonly timezone?: Given<string>;
  readonly resultBackendAlwaysRetry?: Given<boolean>;
  readonly resultBackendMaxRetries?: Given<number>;
  readonly resultBackendBaseSleepBetweenRetriesMs?: Given<number>;
  readonly resultBackendMaxSleepBetweenRetriesMs?: Given<number>;
  readonly redisBackendUseSsl?: Given<boolean | Readonly<Record<string, unknown>>>;
  readonly redisUsername?: Given<string>;
  readonly redisPassword?: Given<string>;
  readonly celeriacBackendCredentials?: Given<CredentialProvider | string>;
  readonly celeriacWaitForReplicas?: Given<number>;
  /** Seconds. */
  readonly celeriacWaitForReplicasTimeout?: Given<number>;
  readonly redisHost?: Given<string>;
  readonly redisPort?: Given<number>;
  readonly redisDb?: Given<number>;
  readonly redisClientName?: Given<string>;
  /** Seconds. */
  readonly redisSocketTimeout?: Given<number>;
  /** Seconds. */
  readonly redisSocketConnectTimeout?: Given<number>;
  /** Seconds. */
  readonly redisBackendHealthCheckInterval?: Given<number>;
  readonly celeriacDjangoDatabaseUrl?: Given<string>;
  readonly celeriacDjangoCacheUrl?: Given<string>;
  readonly databaseUrl?: Given<string>;
  readonly databaseTableNames?: Given<Readonly<Record<string, unknown>>>;
  readonly databaseTableSchemas?: Given<Readonly<Record<string, unknown>>>;
  readonly brokerTransportOptions?: Given<Readonly<Record<string, unknown>>>;
  /** Seconds. */
  readonly celeriacLeaseSeconds?: Given<number>;
}

export interface OpenOptions {
  /** True in a worker: a result is kept until it is written, however long the backend is away. @defaultValue false */
  readonly keepForEver?: boolean;
  /** The app's connection to its broker. Asked for only where results are not in Redis. */
  readonly broker: () => RedisPort;
}

/** @throws ConfigError */
export function retrySettings(config: BackendConfig): RetrySettings {
  const policy = config.resultBackendTransportOptions?.['retry_policy'];
  const maxRetries =
    typeof policy === 'object' && policy !== null ? (policy as Readonly<Record<string, unknown>>)['max_retries'] : null;
  if (maxRetries !== null && maxRetries !== undefined && !(typeof maxRetries === 'number' && maxRetries >= 0)) {
    throw new ConfigError(
      'result_backend_transport_options: retry_policy.max_retries must be a number from 0, or null',
    );
  }
  return {
    alwaysRetry: config.resultBackendAlwaysRetry ?? false,
    maxRetries: config.resultBackendMaxRetries ?? Infinity,
    baseSleepMs: config.resultBackendBaseSleepBetweenRetriesMs ?? 10,
    maxSleepMs: config.resultBackendMaxSleepBetweenRetriesMs ?? 10_000,
    ...(typeof maxRetries === 'number' ? { policyMaxRetries: maxRetries } : {}),
  };
}

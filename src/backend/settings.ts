/** The settings that result backends read. The names are those of celery/app/defaults.py, in camelCase. */
import type { CredentialProvider } from '../config/kinds.ts';
import { ConfigError } from '../errors.ts';
import type { RedisPort } from '../redis/base/port.ts';
import type { RetrySettings } from './retry-policy.ts';

export type Optional<T> = T | null | undefined;

/** Result backend settings. An omitted setting takes Celery's default. */
export interface BackendConfig {
  readonly resultBackend?: Optional<string>;
  readonly resultBackendTransportOptions?: Optional<Readonly<Record<string, unknown>>>;
  /** TTL of results, in seconds. */
  readonly resultExpires?: Optional<number>;
  /** TTL of FAILURE results, in seconds. Defaults to `resultExpires`. */
  readonly resultFailureExpires?: Optional<number>;
  /** TTL of chord counters, in seconds. Defaults to `resultExpires`. */
  readonly resultChordExpires?: Optional<number>;
  readonly resultSerializer?: Optional<string>;
  readonly resultAcceptContent?: Optional<readonly string[]>;
  readonly acceptContent?: Optional<readonly string[]>;
  readonly resultExtended?: Optional<boolean>;
  readonly resultCompression?: Optional<string>;
  /** The backend uses this as the maximum size of a decompressed result. */
  readonly celeriacMaxMessageBytes?: Optional<number>;
  readonly resultCacheMax?: Optional<number>;
  readonly timezone?: Optional<string>;
  readonly resultBackendAlwaysRetry?: Optional<boolean>;
  readonly resultBackendMaxRetries?: Optional<number>;
  readonly resultBackendBaseSleepBetweenRetriesMs?: Optional<number>;
  readonly resultBackendMaxSleepBetweenRetriesMs?: Optional<number>;
  readonly redisBackendUseSsl?: Optional<boolean | Readonly<Record<string, unknown>>>;
  readonly redisUsername?: Optional<string>;
  readonly redisPassword?: Optional<string>;
  readonly celeriacBackendCredentials?: Optional<CredentialProvider | string>;
  readonly celeriacWaitForReplicas?: Optional<number>;
  /** In seconds. */
  readonly celeriacWaitForReplicasTimeout?: Optional<number>;
  readonly redisHost?: Optional<string>;
  readonly redisPort?: Optional<number>;
  readonly redisDb?: Optional<number>;
  readonly redisClientName?: Optional<string>;
  /** In seconds. */
  readonly redisSocketTimeout?: Optional<number>;
  /** In seconds. */
  readonly redisSocketConnectTimeout?: Optional<number>;
  /** In seconds. */
  readonly redisBackendHealthCheckInterval?: Optional<number>;
  readonly celeriacDjangoDatabaseUrl?: Optional<string>;
  readonly celeriacDjangoCacheUrl?: Optional<string>;
  readonly databaseUrl?: Optional<string>;
  readonly databaseTableNames?: Optional<Readonly<Record<string, unknown>>>;
  readonly databaseTableSchemas?: Optional<Readonly<Record<string, unknown>>>;
  readonly brokerTransportOptions?: Optional<Readonly<Record<string, unknown>>>;
  /** The worker's lease time, which is also the TTL of chord completion locks. */
  readonly celeriacLeaseSeconds?: Optional<number>;
}

export interface OpenOptions {
  /** Retries writes forever, however long the backend is unreachable. Workers set this. @defaultValue false */
  readonly retryForever?: boolean;
  /** Returns the app's broker connection. Called only by backends that do not use Celery's Redis result backend. */
  readonly broker: () => RedisPort;
}

/** Extracts the retry settings from the config. @throws ConfigError if `retry_policy.max_retries` is invalid */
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

/** The settings that result backends read. The names are those of celery/app/defaults.py, in camelCase. */
import type { CredentialProvider } from '../config/kinds.ts';
import { ConfigError } from '../errors.ts';
import type { RedisPort } from '../redis/base/port.ts';
import type { RetrySettings } from './retry-policy.ts';

export type Given<T> = T | null | undefined;

/** Result backend settings. An omitted setting takes Celery's default. */
export interface BackendConfig {
  readonly resultBackend?: Given<string>;
  readonly resultBackendTransportOptions?: Given<Readonly<Record<string, unknown>>>;
  /** TTL of results, in seconds. */
  readonly resultExpires?: Given<number>;
  /** TTL of FAILURE results, in seconds. Defaults to `resultExpires`. */
  readonly resultFailureExpires?: Given<number>;
  /** TTL of chord counters, in seconds. Defaults to `resultExpires`. */
  readonly resultChordExpires?: Given<number>;
  readonly resultSerializer?: Given<string>;
  readonly resultAcceptContent?: Given<readonly string[]>;
  readonly acceptContent?: Given<readonly string[]>;
  readonly resultExtended?: Given<boolean>;
  readonly resultCompression?: Given<string>;
  /** The backend uses this as the maximum size of a decompressed result. */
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
  /** In seconds. */
  readonly celeriacWaitForReplicasTimeout?: Given<number>;
  readonly redisHost?: Given<string>;
  readonly redisPort?: Given<number>;
  readonly redisDb?: Given<number>;
  readonly redisClientName?: Given<string>;
  /** In seconds. */
  readonly redisSocketTimeout?: Given<number>;
  /** In seconds. */
  readonly redisSocketConnectTimeout?: Given<number>;
  /** In seconds. */
  readonly redisBackendHealthCheckInterval?: Given<number>;
  readonly celeriacDjangoDatabaseUrl?: Given<string>;
  readonly celeriacDjangoCacheUrl?: Given<string>;
  readonly databaseUrl?: Given<string>;
  readonly databaseTableNames?: Given<Readonly<Record<string, unknown>>>;
  readonly databaseTableSchemas?: Given<Readonly<Record<string, unknown>>>;
  readonly brokerTransportOptions?: Given<Readonly<Record<string, unknown>>>;
  /** The worker's lease time, which is also the TTL of chord completion locks. */
  readonly celeriacLeaseSeconds?: Given<number>;
}

export interface OpenOptions {
  /** Retries writes forever, however long the backend is unreachable. Workers set this. @defaultValue false */
  readonly keepForEver?: boolean;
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

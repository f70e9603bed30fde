/**
 * Finds the Redis URL if neither Celery's variables nor the app provide one. Uses REDIS_URL, REDIS_BACKEND_URL,
 * REDIS_HOST and related variables, and finally localhost.
 */

import { ConfigError } from '../errors.ts';
import { unquote, cleanEnvValue } from './env-values.ts';

type Env = Readonly<Record<string, string | undefined>>;

export const DEFAULT_BROKER = 'redis://localhost:6379/0';

/**
 * Returns the broker URL to use if none is configured.
 * @throws ConfigError if REDIS_HOST, REDIS_PORT or REDIS_DB is invalid.
 */
export function fallbackBroker(env: Env): string {
  return namedRedis(env) ?? DEFAULT_BROKER;
}

/** Returns the URL that REDIS_URL, or REDIS_HOST and related variables, give. Returns null if none of them is set. */
export function namedRedis(env: Env): string | null {
  return read(env, 'REDIS_URL') || redisFromParts(env);
}

/**
 * Returns the result backend to use if none is configured.
 *
 * `broker` is null if the user configured the broker explicitly. In that case only REDIS_BACKEND_URL or REDIS_HOST
 * enables results, because Celery has no result backend by default. If nothing is configured at all, results are stored
 * in the broker's Redis.
 *
 * @throws ConfigError if REDIS_HOST, REDIS_PORT or REDIS_DB is invalid.
 */
export function fallbackBackend(env: Env, broker: string | null): string | null {
  return read(env, 'REDIS_BACKEND_URL') || redisFromParts(env) || broker;
}

function read(env: Env, name: string): string {
  return (name === 'REDIS_PASSWORD' ? unquote : cleanEnvValue)(env[name] ?? '');
}

function redisFromParts(env: Env): string | null {
  const [host, db, username, password] = ['REDIS_HOST', 'REDIS_DB', 'REDIS_USERNAME', 'REDIS_PASSWORD'].map((name) =>
    read(env, name),
  ) as [string, string, string, string];
  // If Kubernetes has a Service named "redis", it sets REDIS_PORT=tcp://10.0.0.1:6379 in every container. The user did
  // not set that value, so it alone must not select a Redis. Its port number is used only if another REDIS_* variable
  // is set.
  const [, linked] = /^tcp:\/\/.*:(\d+)$/u.exec(read(env, 'REDIS_PORT')) ?? [];
  const port = linked === undefined ? read(env, 'REDIS_PORT') : '';
  if (!host && !port && !db && !password) return null;
  if (/:\/\/|^[^:]*:\d*$/u.test(host)) {
    throw new ConfigError(
      'REDIS_HOST must be a name or an address alone; write a port to REDIS_PORT, a URL to REDIS_URL',
    );
  }
  for (const [name, value] of Object.entries({ REDIS_PORT: port, REDIS_DB: db })) {
    if (!/^\d*$/u.test(value)) throw new ConfigError(`${name} must be a whole number, not "${value}"`);
  }
  const user = username ? encodeURIComponent(username) : '';
  const credentials = password ? `${user}:${encodeURIComponent(password)}@` : user ? `${user}@` : '';
  const address = host.includes(':') && !host.startsWith('[') ? `[${host}]` : host || 'localhost';
  return `redis://${credentials}${address}:${port || linked || 6379}/${db || 0}`;
}

/** Where Redis is when neither Celery's variables nor the app say: REDIS_URL, REDIS_BACKEND_URL, REDIS_HOST ..., localhost. */

import { ConfigError } from '../errors.ts';
import { bareText, variableText } from './env-values.ts';

type Env = Readonly<Record<string, string | undefined>>;

export const DEFAULT_BROKER = 'redis://localhost:6379/0';

/** @throws ConfigError for a part of an address that is none. */
export function fallbackBroker(env: Env): string {
  return read(env, 'REDIS_URL') || redisFromParts(env) || DEFAULT_BROKER;
}

/**
 * The result backend in default of any. `broker` is null when somebody chose the broker: then only REDIS_BACKEND_URL and
 * REDIS_HOST turn results on, as in Celery, whose default is none. Where nothing was chosen at all, results go where the
 * broker is.
 *
 * @throws ConfigError for a part of an address that is none.
 */
export function fallbackBackend(env: Env, broker: string | null): string | null {
  return read(env, 'REDIS_BACKEND_URL') || redisFromParts(env) || broker;
}

function read(env: Env, name: string): string {
  return (name === 'REDIS_PASSWORD' ? bareText : variableText)(env[name] ?? '');
}

function redisFromParts(env: Env): string | null {
  const [host, db, username, password] = ['REDIS_HOST', 'REDIS_DB', 'REDIS_USERNAME', 'REDIS_PASSWORD'].map((name) =>
    read(env, name),
  ) as [string, string, string, string];
  // In Kubernetes a service called "redis" gives each container REDIS_PORT=tcp://10.0.0.1:6379. That nobody chose.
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

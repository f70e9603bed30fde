/** Creates the result backend from the settings. The SQL and Django cache backends are loaded on demand. */
import type { Config } from '../config/config.ts';
import type { Logger } from '../log.ts';
import type { RedisTarget } from '../redis/address/url.ts';
import { DisabledBackend, type Backend, type OpenOptions } from './backend.ts';
import { chooseBackend } from './choice.ts';
import { openRedisBackend, redisTargetOf } from './redis/open-redis.ts';

/**
 * Opens the configured result backend. A client connects on first use, and a worker connects immediately. If the server
 * is unreachable, the worker still starts and buffers its results.
 *
 * @throws ConfigError if the backend settings are invalid
 */
export async function openBackend(config: Config, logger: Logger, options: OpenOptions): Promise<Backend> {
  const choice = chooseBackend(config);
  switch (choice?.kind) {
    case undefined:
      return new DisabledBackend();
    case 'redis':
      return openRedisBackend(choice, config, logger, options);
    case 'django-cache':
      return (await import('./polled/open-django-cache.ts')).openDjangoCache(choice, config, logger, options);
    case 'django-db':
    case 'sqlalchemy':
      return (await import('./tables/open-tables.ts')).openTables(choice, config, logger, options);
  }
}

/**
 * Returns the connection target if the result backend is Celery's Redis backend, or null otherwise. @throws ConfigError
 */
export function resultTarget(config: Config): RedisTarget | null {
  const choice = chooseBackend(config);
  return choice?.kind === 'redis' ? redisTargetOf(choice, config) : null;
}

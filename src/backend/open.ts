/** From the settings to a backend. The code of databases and of Django's cache is loaded only for those who use it. */
import type { Logger } from '../log.ts';
import type { RedisTarget } from '../redis/address/url.ts';
import { DisabledBackend, type Backend } from './backend.ts';
import { chooseBackend } from './choice.ts';
import { openRedisBackend, redisTargetOf } from './redis/open-redis.ts';
import type { BackendConfig, OpenOptions } from './settings.ts';

/**
 * A client's backend connects with its first use, and a worker's connects now. A server that is away does not stop a worker:
 * its results wait.
 *
 * @throws ConfigError for settings that fit no backend
 */
export async function openBackend(config: BackendConfig, logger: Logger, options: OpenOptions): Promise<Backend> {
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

/** The Redis of Celery's Redis backend; null for any other backend. @throws ConfigError */
export function resultTarget(config: BackendConfig): RedisTarget | null {
  const choice = chooseBackend(config);
  return choice?.kind === 'redis' ? redisTargetOf(choice, config) : null;
}

/**
 * Resolves `result_backend` to a backend type and its URL. Counterpart: by_url and by_name of celery/app/backends.py,
 * 5.7.0.
 */
import { settingWithOrigin, type Config } from '../config/config.ts';
import { ConfigError } from '../errors.ts';
import { maskUrl } from '../util/values/masked-url.ts';

export interface BackendChoice {
  readonly kind: 'redis' | 'django-db' | 'sqlalchemy' | 'django-cache';
  readonly url: string;
  /** Name and origin of the setting that provided the URL, for error messages. */
  readonly setting: string;
}

/** These patterns match a backend's short name or its Python class path. */
const DJANGO_DB = /^(?:django-db(?::\/\/)?|django_celery_results\.backends(?:\.database)?[.:]DatabaseBackend)$/u;
const DJANGO_CACHE = /^(?:django-cache(?::\/\/)?|django_celery_results\.backends(?:\.cache)?[.:]CacheBackend)$/u;
const SQLALCHEMY = /^(?:db|database|celery\.backends\.database[.:]DatabaseBackend)(?:\+(.*))?$/su;

const SUPPORTED_BACKENDS = 'redis://..., django-db, django-cache or db+...';

/**
 * Returns the configured backend, or null if results are disabled. @throws ConfigError if the backend is unsupported or
 * its URL is missing
 */
export function chooseBackend(config: Config): BackendChoice | null {
  const name = config.resultBackend ?? '';
  if (name === '' || name === 'disabled' || name === 'disabled://') return null;
  const setting = settingWithOrigin(config, 'result_backend');
  const from = (other: Parameters<typeof settingWithOrigin>[1], url: string | null, example: string) => {
    if (url) return { url, setting: settingWithOrigin(config, other) };
    throw new ConfigError(`${setting}: "${name}" needs the setting ${other}, such as ${example}`);
  };
  if (DJANGO_DB.test(name)) {
    const example = 'CELERIAC_DJANGO_DATABASE_URL=postgres://USER:PASSWORD@HOST/NAME';
    return { kind: 'django-db', ...from('celeriac_django_database_url', config.celeriacDjangoDatabaseUrl, example) };
  }
  if (DJANGO_CACHE.test(name)) {
    const example = 'CELERIAC_DJANGO_CACHE_URL=redis://HOST/1';
    return { kind: 'django-cache', ...from('celeriac_django_cache_url', config.celeriacDjangoCacheUrl, example) };
  }
  const [isSqlalchemy, url] = SQLALCHEMY.exec(name) ?? [];
  if (isSqlalchemy !== undefined) {
    const location = url
      ? { url, setting }
      : from('database_url', config.databaseUrl, 'postgresql://USER:PASSWORD@HOST/NAME');
    return { kind: 'sqlalchemy', ...location };
  }
  if (/^[\w.]+[.:][A-Z]\w*Backend$/u.test(name)) {
    throw new ConfigError(
      `${setting}: "${name}" is a Python class, which celeriac cannot run. If its format matches one of ${SUPPORTED_BACKENDS}, write ` +
        'that one; otherwise write "disabled", and tasks run here without results',
    );
  }
  if (/^(?:rpc|cache|amqp|file|mongodb|elasticsearch|cassandra|dynamodb|s3)(?:$|[+:])/u.test(name)) {
    throw new ConfigError(
      `${setting}: celeriac does not have the result backend "${maskUrl(name)}". Switch all workers and clients to ${SUPPORTED_BACKENDS}, or ` +
        'write "disabled", and tasks run here without results',
    );
  }
  // As in Celery, a plain `redis` means that the URL is built from redis_host, redis_port and redis_db.
  const { redisHost, redisPort, redisDb } = config;
  const urlFromSettings = `redis://${redisHost ?? 'localhost'}:${redisPort ?? 6379}/${redisDb ?? 0}`;
  return { kind: 'redis', url: name === 'redis' ? urlFromSettings : name, setting };
}

/** True if results do not expire automatically, so that `celery.backend_cleanup` has to delete them. */
export function needsCleanup({ resultBackend }: Config): boolean {
  return DJANGO_DB.test(resultBackend ?? '') || SQLALCHEMY.test(resultBackend ?? '');
}

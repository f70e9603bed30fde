/**
 * The `django-cache` backend, on Django's built-in Redis cache or on django-redis. It uses Celery's keys with the
 * cache's prefix in front, and always pickles values regardless of the configured serializer. Python neither publishes
 * results nor counts chords with this backend.
 * Counterpart: django_celery_results/backends/cache.py, 2.6.0.
 */
import { ConfigError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import type { Backend } from '../backend.ts';
import type { Choice } from '../choice.ts';
import { openRedisBackend } from '../redis/open-redis.ts';
import type { BackendConfig, OpenOptions } from '../settings.ts';
import { besideResults, PolledBackend, type ResultStore } from './polled-backend.ts';
import { UnlockedChords } from './unlocked-chords.ts';

/** @throws ConfigError */
export async function openDjangoCache(
  choice: Choice,
  config: BackendConfig,
  logger: Logger,
  options: OpenOptions,
): Promise<Backend> {
  const { url, keyPrefix } = readCacheUrl(choice);
  const transportOptions = config.resultBackendTransportOptions ?? {};
  const ofCelery = transportOptions['global_keyprefix'];
  // Drop the redis_* settings, which apply only to Celery's own Redis backend.
  const ofCache: BackendConfig = {
    ...Object.fromEntries(Object.entries(config).filter(([name]) => !name.startsWith('redis'))),
    resultBackendTransportOptions: {
      ...transportOptions,
      global_keyprefix: keyPrefix + (typeof ofCelery === 'string' ? ofCelery : ''),
    },
    resultSerializer: 'pickle',
    resultAcceptContent: ['pickle'],
    resultCompression: null,
    resultCacheMax: -1,
  };
  const cache = await openRedisBackend({ ...choice, url }, ofCache, logger, options);
  const results: ResultStore = {
    displayUrl: cache.displayUrl,
    groups: cache.groups,
    // Always use pickle, even if the task sets its own serializer.
    store: (record, given) => cache.store(record, { ...given, serializer: 'pickle' }),
    fetchMany: (taskIds) => cache.fetchMany(taskIds),
    forget: (taskId) => cache.forget(taskId),
    close: () => cache.close(),
  };
  return new PolledBackend({
    results,
    chords: new UnlockedChords(),
    beside: besideResults(config, options),
    logger,
    config,
  });
}

/**
 * Splits a cache URL into the Redis URL and the key prefix. django-environ and django-cache-url put `KEY_PREFIX` and
 * `VERSION` in the query string.
 */
function readCacheUrl({ url, setting }: Choice): { readonly url: string; readonly keyPrefix: string } {
  const [, place = '', query = ''] = /^([^?]*)\??(.*)$/su.exec(url) ?? [];
  const own = new Map([
    ['key_prefix', ''],
    ['version', '1'],
  ]);
  const rest = new URLSearchParams();
  for (const [name, value] of new URLSearchParams(query)) {
    if (own.has(name.toLowerCase())) own.set(name.toLowerCase(), value);
    else if (!/^(?:client_class|timeout)$/iu.test(name)) rest.append(name, value);
  }
  if (/^(?:\w*memcache|locmem|dummy|file|db)\w*:/u.test(place)) {
    throw new ConfigError(`${setting}: celeriac reads only caches in Redis; write redis://HOST/DB, or use django-db`);
  }
  const redisUrl = place.replace(/^rediscache:/u, 'redis:') + (rest.size === 0 ? '' : `?${rest.toString()}`);
  return { url: redisUrl, keyPrefix: `${[...own.values()].join(':')}:` };
}

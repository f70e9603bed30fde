/**
 * The `django-cache` backend, on Django's built-in Redis cache or on django-redis. It uses Celery's keys with the
 * cache's prefix in front, and always pickles values regardless of the configured serializer. Python neither publishes
 * results nor counts chords with this backend.
 * Counterpart: django_celery_results/backends/cache.py, 2.6.0.
 */
import type { Config } from '../../config/config.ts';
import { ConfigError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import type { Backend, OpenOptions } from '../backend.ts';
import type { BackendChoice } from '../choice.ts';
import { openRedisBackend } from '../redis/open-redis.ts';
import { openBrokerStorage, PolledBackend, type ResultStore } from './polled-backend.ts';
import { UNLOCKED_CHORDS } from './unlocked-chords.ts';

/** @throws ConfigError */
export async function openDjangoCache(
  choice: BackendChoice,
  config: Config,
  logger: Logger,
  options: OpenOptions,
): Promise<Backend> {
  const { url, keyPrefix } = readCacheUrl(choice);
  const transportOptions = config.resultBackendTransportOptions;
  const celeryPrefix = transportOptions['global_keyprefix'];
  // The cache is accessed through our Redis result backend, which would apply Celery's redis_* settings (password,
  // timeouts ...). Those describe a different server than Django's cache, so set them to null.
  const redisSettings = Object.keys(config).filter((name) => name.startsWith('redis'));
  const cacheConfig: Config = {
    ...config,
    ...Object.fromEntries(redisSettings.map((name) => [name, null])),
    resultBackendTransportOptions: {
      ...transportOptions,
      global_keyprefix: keyPrefix + (typeof celeryPrefix === 'string' ? celeryPrefix : ''),
    },
    resultSerializer: 'pickle',
    resultAcceptContent: ['pickle'],
    resultCompression: null,
    resultCacheMax: -1,
  };
  const cache = await openRedisBackend({ ...choice, url }, cacheConfig, logger, options);
  const results: ResultStore = {
    displayUrl: cache.displayUrl,
    groups: cache.groups,
    // Django's cache unpickles every value that it reads, so use pickle even if the task sets its own serializer.
    store: (record, storeOptions) => cache.store(record, { ...storeOptions, serializer: 'pickle' }),
    fetchMany: (taskIds) => cache.fetchMany(taskIds),
    forget: (taskId) => cache.forget(taskId),
    close: () => cache.close(),
  };
  return new PolledBackend({
    results,
    chords: UNLOCKED_CHORDS,
    brokerStorage: openBrokerStorage(config, options),
    logger,
    config,
  });
}

/**
 * Splits a cache URL into the Redis URL and the key prefix. django-environ and django-cache-url put `KEY_PREFIX` and
 * `VERSION` in the query string.
 */
function readCacheUrl({ url, setting }: BackendChoice): { readonly url: string; readonly keyPrefix: string } {
  const [, baseUrl = '', query = ''] = /^([^?]*)\??(.*)$/su.exec(url) ?? [];
  const prefixParts = new Map([
    ['key_prefix', ''],
    ['version', '1'],
  ]);
  const rest = new URLSearchParams();
  for (const [name, value] of new URLSearchParams(query)) {
    if (prefixParts.has(name.toLowerCase())) prefixParts.set(name.toLowerCase(), value);
    else if (!/^(?:client_class|timeout)$/iu.test(name)) rest.append(name, value);
  }
  if (/^(?:\w*memcache|locmem|dummy|file|db)\w*:/u.test(baseUrl)) {
    throw new ConfigError(`${setting}: celeriac reads only caches in Redis; write redis://HOST/DB, or use django-db`);
  }
  const redisUrl = baseUrl.replace(/^rediscache:/u, 'redis:') + (rest.size === 0 ? '' : `?${rest.toString()}`);
  return { url: redisUrl, keyPrefix: `${[...prefixParts.values()].join(':')}:` };
}

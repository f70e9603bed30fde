/** Detects settings that name a broker on this machine, although REDIS_URL or its like name another Redis. */
import { tryOr } from '../util/values/try-or.ts';
import { isSetByApp, settingWithOrigin, type Config } from './config.ts';
import { namedRedis } from './fallbacks.ts';
import { camelCase, environmentVariable } from './table.ts';

type BrokerUrlName = 'broker_url' | 'broker_read_url' | 'broker_write_url';

/**
 * Returns advice on how to override such a setting, as a container must. The other Redis may be only a cache, so show
 * the advice only if the broker cannot be reached.
 */
export function unusedRedisAdvice(config: Config, name: BrokerUrlName): string | undefined {
  const port = localPort(config[camelCase(name) as keyof Config]);
  if (port === undefined || !isSetByApp(config, name)) return undefined;
  // The variables may be invalid here, because they are meant for another library, which reads them differently.
  const other = tryOr(() => namedRedis(process.env), null);
  if (other === null || localPort(other) === port) return undefined;
  const source = process.env['REDIS_URL'] ? 'REDIS_URL' : 'REDIS_HOST or its like';
  return (
    `${source} names another Redis, but ${settingWithOrigin(config, name)} takes precedence. ` +
    `To override it, set ${environmentVariable(name)}, and CELERY_RESULT_BACKEND for results`
  );
}

/** Returns the port of a Redis URL that names this machine, and undefined for any other value. */
function localPort(url: unknown): string | undefined {
  const found = /^rediss?:\/\/(?:[^/]*@)?(?:localhost|127\.[\d.]+|\[::1\])?(?::(\d+))?(?:[/?]|$)/iu.exec(String(url));
  return found === null ? undefined : (found[1] ?? '6379');
}

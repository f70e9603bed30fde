/** Reports unknown setting names, and suggests the setting that was probably meant. */

import { ConfigError } from '../errors.ts';
import { isTypoOf, nearestName } from '../util/values/nearest.ts';
import { isPlainObject } from '../util/values/objects.ts';
import { snakeCase } from '../util/values/snake-case.ts';
import { camelCase, environmentVariable, SETTING_NAMES, type SettingName } from './table.ts';

/**
 * Maps every accepted spelling to its setting: snake_case, camelCase, and uppercase with the `CELERY_` prefix (as in
 * Django settings and environment variables). Redbeat's settings are also accepted in uppercase without that prefix.
 */
export const BY_ANY_NAME: ReadonlyMap<string, SettingName> = new Map(
  SETTING_NAMES.flatMap((name) => {
    const names = [name, camelCase(name), environmentVariable(name), `CELERY_${name.toUpperCase()}`];
    return (name.startsWith('redbeat_') ? [...names, name.toUpperCase()] : names).map((known) => [known, name]);
  }),
);

/** Matches settings for Celery's other brokers and backends, which are recognized but have no effect in celeriac. */
export const UNSUPPORTED_SETTING =
  /^(cache|cassandra|s3|azureblockblob|gcs|couchbase|couchdb|arangodb|mongodb|cosmosdbsql|elasticsearch|database|riak|filesystem|dynamodb|consul|sqlalchemy)_|^broker_(transport|host|port|user|password|vhost)$|^result_(db|engine)/;

/** Names from `Celery(broker=...)` and from other Redis libraries, whose spelling does not lead to the setting. */
const FOREIGN_NAMES: readonly (readonly [RegExp, SettingName])[] = [
  [/^(?:broker|redis|connection|ur[il]|(?:redis|connection)_(?:ur[il]|string)|redis_connection)$/u, 'broker_url'],
  [/^(?:backend|results?|result_backend|redis_backend)_ur[il]$/u, 'result_backend'],
];

/**
 * Returns the setting that is closest to `name`, which must be in snake_case. The name may lack its prefix, as in
 * `acks_late`.
 */
export function nearestSetting(name: string): SettingName | undefined {
  const foreign = FOREIGN_NAMES.find(([pattern]) => pattern.test(name));
  if (foreign !== undefined) return foreign[1];
  const [shortest] = SETTING_NAMES.filter((known) => known.endsWith(`_${name}`)).sort((a, b) => a.length - b.length);
  const nearest = shortest ?? nearestName(name, SETTING_NAMES);
  return (nearest ?? undefined) as SettingName | undefined;
}

/** Maximum number of ignored names listed in a warning. The source may contain all settings of a Django project. */
const MAX_LISTED_NAMES = 10;

/**
 * Reports unknown setting names. Uppercase names are ignored, as in Celery, and listed in a single warning. With
 * `isShared` (a settings file or module that Python may also read), other names are ignored too, unless they look like
 * a mistyped setting.
 *
 * @throws ConfigError that lists the remaining unknown names.
 */
export function reportUnknown(
  unknown: readonly [string, unknown][],
  origin: string,
  warnings: string[],
  isShared: boolean,
): void {
  const ignored: string[] = [];
  const rejected: string[] = [];
  for (const [key, value] of unknown) {
    const isUpper = key === key.toUpperCase() && /[A-Z]/u.test(key);
    const plain = isUpper ? key.toLowerCase().replace(/^celeryd?_/, '') : snakeCase(key);
    if (isGroupOfSettings(value)) {
      rejected.push(`unknown setting "${key}"; put the settings in it at the top level`);
    } else if (UNSUPPORTED_SETTING.test(plain)) {
      warnings.push(
        `${origin}: the setting "${key}" has no effect: celeriac connects using broker_url and result_backend`,
      );
    } else if (plain === 'visibility_timeout') {
      // Celery's documentation tells users to set `visibility_timeout` at the top level as well as in the transport
      // options, so it is common here. Warn instead of failing. Only the value in `broker_transport_options` affects
      // the broker.
      warnings.push(`${origin}: the setting "${key}" has no effect: set it in broker_transport_options`);
    } else if (isUpper) {
      const nearest = key.startsWith('CELERY') ? nearestSetting(plain) : undefined;
      ignored.push(withHint(key, nearest && environmentVariable(nearest)));
    } else if (isShared && !isTypoOf(plain, SETTING_NAMES) && !isTypoOf(key, SETTING_NAMES.map(camelCase))) {
      ignored.push(withHint(key, nearestSetting(plain)));
    } else {
      rejected.push(unknownSettingMessage(key, plain, origin));
    }
  }
  if (ignored.length > 0) {
    const rest = ignored.length > MAX_LISTED_NAMES ? ` and ${ignored.length - MAX_LISTED_NAMES} more` : '';
    warnings.push(
      `${origin}: ignoring names that are not Celery settings: ${ignored.slice(0, MAX_LISTED_NAMES).join(', ')}${rest}`,
    );
  }
  if (rejected.length > 0) throw new ConfigError(`${origin}: ${rejected.join('; ')}`);
}

/**
 * Returns true if the value is a nested group of settings, as under a `celery:` key or Flask's `CELERY` key. More than
 * half of its keys must be settings, because an unrelated dict may contain one such name by chance.
 */
function isGroupOfSettings(value: unknown): boolean {
  const names = isPlainObject(value) ? Object.keys(value) : [];
  return names.filter((name) => BY_ANY_NAME.has(name)).length * 2 > names.length;
}

function withHint(key: string, suggestion: string | undefined): string {
  return suggestion === undefined ? `"${key}"` : `"${key}" (did you mean "${suggestion}"?)`;
}

function unknownSettingMessage(key: string, plain: string, origin: string): string {
  const isCamel = /^[a-z]+[A-Z]/.test(key) || (origin === 'the app' && !key.includes('_'));
  const nearest = BY_ANY_NAME.get(plain) ?? nearestSetting(plain);
  const hint =
    nearest === undefined ? 'docs/settings.md lists them' : `did you mean "${isCamel ? camelCase(nearest) : nearest}"?`;
  return `unknown setting "${key}", ${hint}`;
}

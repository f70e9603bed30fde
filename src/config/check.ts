/** Validates the values of settings, and builds the error messages for invalid ones. */

import { ConfigError } from '../errors.ts';
import { maskSecrets } from '../util/values/masked-url.ts';
import { isSecretName } from '../util/values/secret-names.ts';
import { nearestName } from '../util/values/nearest.ts';
import { isPlainObject } from '../util/values/objects.ts';
import { snakeCase } from '../util/values/snake-case.ts';
import { tryOr } from '../util/values/try-or.ts';
import { amount, isJsonLike, readLenient, type Kind } from './kinds.ts';
import type { OptionKinds } from './row.ts';
import { SETTINGS, type Row, type SettingName } from './table.ts';
import { valueHint } from './env-values.ts';
import { tryLenientJson } from './lenient-json.ts';

export type Values = Map<SettingName, unknown>;

/**
 * Returns true if the value is None or null and should be replaced by the setting's default. This applies to
 * `broker_url`, to lists and dicts (an empty YAML key parses as null), and to non-nullable settings whose default is
 * falsy.
 */
export function isDefault(name: SettingName, value: unknown): boolean {
  const { kind, default: defaultValue }: Row<unknown> = SETTINGS[name];
  if (!isNone(value) || defaultValue === null) return false;
  return name === 'broker_url' || typeof defaultValue === 'object' || (!defaultValue && kind.check(null) === undefined);
}

/**
 * Returns true for null and for the string "None", which is how Python's None ends up in JSON or YAML if it is copied
 * literally.
 */
function isNone(value: unknown): boolean {
  return value === null || value === 'None';
}

/**
 * Validates the value of a setting and returns it in normalized form.
 *
 * @param origin - the source to name in errors: an environment variable, or a file and the key in it.
 * @throws ConfigError if the value is invalid.
 */
export function checkSetting(name: SettingName, value: unknown, origin: string, warnings: string[]): unknown {
  const { kind, unit, options }: Row<unknown> = SETTINGS[name];
  const checked = readLenient(kind, isNone(value) ? null : value, unit);
  if (checked === undefined) throw new ConfigError(invalidValueMessage(name, kind, value, origin, unit));
  return options !== undefined && isPlainObject(checked) ? readOptions(checked, options, origin, warnings) : checked;
}

/**
 * Normalizes a dict of options, such as `broker_transport_options`, converting camelCase keys to snake_case. An invalid
 * value only produces a warning here, because this program may never use the option. The code that does use it throws.
 */
function readOptions(
  given: Readonly<Record<string, unknown>>,
  known: OptionKinds,
  origin: string,
  warnings: string[],
): Readonly<Record<string, unknown>> {
  const read = Object.entries(given).map(([key, value]): [string, unknown] => {
    const inSnakeCase = snakeCase(key.trim());
    const name = Object.hasOwn(known, key) || Object.hasOwn(given, inSnakeCase) ? key : inSnakeCase;
    if (!Object.hasOwn(known, name)) {
      const nearest = nearestName(inSnakeCase, Object.keys(known));
      warnings.push(
        `${origin}: the option "${key}" has no effect${nearest === null ? '' : `; did you mean "${nearest}"?`}`,
      );
      return [key, value];
    }
    const kind = known[name];
    if (isNone(value)) return [name, null];
    if (!kind || value === undefined) return [name, value];
    // Let numeric options be written as durations, such as `10m`. This is safe because every option of type `amount` (a
    // non-negative number) is measured in seconds.
    const unit = kind === amount ? 'seconds' : undefined;
    const checked = readLenient(kind, value, unit);
    if (checked === undefined) warnings.push(invalidValueMessage(name, kind, value, `${origin}: ${key}`, unit));
    return [name, checked ?? value];
  });
  return Object.fromEntries(read);
}

function invalidValueMessage(
  name: string,
  { expected, nearest }: Kind<unknown>,
  value: unknown,
  origin: string,
  unit?: string,
) {
  return `${origin} must be ${expected}, not ${describe(name, value)}${advice()}`;

  function advice(): string {
    if (isNone(value)) return '; leave it out for the default';
    if (typeof value !== 'string') return '';
    const literal = isJsonLike(value) ? tryLenientJson(value) : null;
    if (literal instanceof Error) return `; ${literal.message}`;
    // The hints below can quote parts of the value, which would leak a secret into the error message.
    if (isSecretName(name)) return '';
    if (/number/u.test(expected) && /^\s*-?\d+(?:,\d+)+(?:\.\d+)?\s*$/u.test(value)) {
      return '; write a point before fractions, and nothing between thousands';
    }
    const suggestion = nearest?.(value) ?? null;
    return suggestion === null ? valueHint(value, unit) : `; did you mean "${suggestion}"?`;
  }
}

function describe(name: string, value: unknown): string {
  if (isSecretName(name)) return `a ${typeof value}`;
  if (typeof value === 'function' || typeof value === 'symbol') return `a ${typeof value}`;
  if (typeof value === 'bigint') return `${value}n`;
  if (typeof value === 'number') return String(value);
  const shown = tryOr(() => JSON.stringify(maskSecrets(value, name)), 'something that cannot be printed');
  return shown.length > 100 ? `${shown.slice(0, 100)}...` : shown;
}

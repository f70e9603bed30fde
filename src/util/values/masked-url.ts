/**
 * Masks secrets in connection URLs and settings, for display and logging. Counterpart: kombu/utils/url.py sanitize_url,
 * 5.6.2.
 */
import { isDeepStrictEqual } from 'node:util';
import { isPlainObject } from './objects.ts';
import { isSecretLabel, isSecretName, type SecretNames } from './secret-names.ts';

const MASK = '**';

/** The path of a Slack, Discord or Telegram URL, which ends with a token. Some clients report it without its host. */
const WEBHOOK =
  /(\/(?:(?:services|workflows|triggers|commands|actions)\/[TE][A-Z\d]{7,15}(?:\/[A-Z\d]{1,30}){1,2}\/|webhooks\/\d{17,20}\/|bot\d{5,16}(?::|%3A)))[\w-]{12,500}/gu;

export function maskWebhooks(text: string): string {
  return text.replace(WEBHOOK, `$1${MASK}`);
}

/**
 * Replaces every password or token in a URL, or in several URLs joined by `;`, with `**`. Other strings are returned unchanged.
 */
export function maskUrl(text: string, secretNames: SecretNames = []): string {
  if (!text.includes('://')) return text;
  // Split a list of URLs only at a `;` that is followed by a scheme such as `redis://`. A password may contain an
  // unencoded `;`, and splitting there would leave part of it unmasked.
  return maskWebhooks(text)
    .split(/;(?=\s*[\w+.-]+:\/\/)/u)
    .map((url) => maskOne(url, secretNames))
    .join(';');
}

function maskOne(url: string, secretNames: SecretNames): string {
  const start = url.indexOf('://') + 3;
  if (start < 3) return url;
  const queryAt = url.indexOf('?', start);
  const query = queryAt < 0 ? '' : maskQuery(url.slice(queryAt), secretNames);
  const main = queryAt < 0 ? url : url.slice(0, queryAt);
  // Use the last `@` as the end of the userinfo, because a password may contain an unencoded `/` or `@`.
  const at = main.lastIndexOf('@');
  // A password may also contain an unencoded `?`, which puts its `@` into what looks like the query. If that may be so,
  // mask everything before the last `@`.
  const mayBeSplit = at < start ? query.includes('@') : /^[^=&]*@/u.test(query);
  if (mayBeSplit) return `${url.slice(0, start)}${MASK}${query.slice(query.lastIndexOf('@'))}`;
  const colon = main.indexOf(':', start);
  if (colon < 0 || colon > at) return main + query;
  return `${main.slice(0, colon + 1)}${MASK}${main.slice(at)}${query}`;
}

function maskQuery(query: string, secretNames: SecretNames): string {
  return query.replace(/([?&]([^=&?]*)=)[^&]*/gu, (parameter, start: string, name: string) =>
    isSecretName(name, secretNames) ? start + MASK : parameter,
  );
}

/**
 * Returns a copy of a settings value that is safe to display. Passwords in URLs and values with secret names are
 * masked.
 */
export function maskSecrets(value: unknown, name = '', secretNames: SecretNames = [], depth = 0): unknown {
  if (value === null || value === undefined || typeof value === 'boolean') return value;
  if (isSecretName(name, secretNames)) return '********';
  if (typeof value === 'string') return maskUrl(value, secretNames);
  if (typeof value !== 'object') return value;
  if (depth > 20) return '...';
  if (Array.isArray(value)) return value.map((item) => maskSecrets(item, '', secretNames, depth + 1));
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype === Object.prototype || prototype === null)
    return Object.fromEntries(
      Object.entries(value).map(([key, item]) => [key, maskSecrets(item, key, secretNames, depth + 1)]),
    );
  // An instance without secrets, such as a date or a crontab, keeps its class and so its usual form.
  const data = dataOf(value);
  const masked = maskSecrets(data, '', secretNames, depth + 1);
  return isDeepStrictEqual(masked, data) ? value : masked;
}

/** `password=x` as in a connection string, or `"password": "x"` as in JSON. */
const LABELLED = /(?<![\w.-])([\w.-]{1,100})("?\s{0,9}[=:]\s{0,9})("[^"]*"|[^\s,;&}]+)/gu;

/** Masks the secrets that a task's arguments may have besides: the second item of a pair, and labelled values in a text. */
export function maskLabelled(value: unknown, secretNames: SecretNames): unknown {
  const isSecret = (label: unknown): boolean => typeof label === 'string' && isSecretLabel(label, secretNames);
  if (typeof value === 'string')
    return value.replace(LABELLED, (all, label: string, sign: string) => (isSecret(label) ? label + sign + MASK : all));
  if (Array.isArray(value))
    return value.length === 2 && isSecret(value[0])
      ? [value[0], MASK]
      : value.map((item) => maskLabelled(item, secretNames));
  if (!isPlainObject(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, maskLabelled(item, secretNames)]));
}

function dataOf(instance: object & { toJSON?: () => unknown }): unknown {
  if (instance instanceof Map) return Object.fromEntries(instance);
  if (instance instanceof Set) return [...instance];
  return typeof instance.toJSON === 'function' ? instance.toJSON() : { ...instance };
}

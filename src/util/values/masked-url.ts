/**
 * Masks secrets in connection URLs and settings, for display and logging. Counterpart: kombu/utils/url.py sanitize_url,
 * 5.6.2.
 */
import { isDeepStrictEqual } from 'node:util';

const MASK = '**';

/** Matches the names of settings that Celery hides (app/utils.py HIDDEN_SETTINGS), and two HTTP headers. */
const SECRET_NAME = /(?:^|[._-])api|token|key|secret|pass|signature|credential|^(?:authorization|cookie)$/i;

/**
 * Exceptions to SECRET_NAME whose values are not secret, such as Redis key names, routing keys and paths of key files.
 */
const NO_SECRET = /key_?prefix|routing_?key|unacked_|keyfile|keepalive|pass(?:es|ed|ing)/i;

/**
 * Replaces every password in a URL, or in several URLs joined by `;`, with `**`. Other strings are returned unchanged.
 */
export function maskUrl(text: string): string {
  if (!text.includes('://')) return text;
  // Split a list of URLs only at a `;` that is followed by a scheme such as `redis://`. A password may contain an
  // unencoded `;`, and splitting there would leave part of it unmasked.
  return text
    .split(/;(?=\s*[\w+.-]+:\/\/)/u)
    .map(maskOne)
    .join(';');
}

function maskOne(url: string): string {
  const start = url.indexOf('://') + 3;
  if (start < 3) return url;
  const queryAt = url.indexOf('?', start);
  const query = queryAt < 0 ? '' : maskQuery(url.slice(queryAt));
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

function maskQuery(query: string): string {
  return query.replace(/([?&](?:[^=&]*(?:password|passwd|secret|token|api[_-]?key)[^=&]*)=)[^&]*/gi, `$1${MASK}`);
}

/** Returns true if the name of a setting or option suggests that its value is a secret. */
export function isSecretName(name: string): boolean {
  return SECRET_NAME.test(name) && !NO_SECRET.test(name);
}

/**
 * Returns a copy of a settings value that is safe to display. Passwords in URLs and values with secret names are
 * masked.
 */
export function maskSecrets(value: unknown, name = '', depth = 0): unknown {
  if (value === null || value === undefined || typeof value === 'boolean') return value;
  if (isSecretName(name)) return '********';
  if (typeof value === 'string') return maskUrl(value);
  if (typeof value !== 'object') return value;
  if (depth > 20) return '...';
  if (Array.isArray(value)) return value.map((item) => maskSecrets(item, '', depth + 1));
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype === Object.prototype || prototype === null)
    return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, maskSecrets(item, key, depth + 1)]));
  // An instance without secrets, such as a date or a crontab, keeps its class and so its usual form.
  const data = dataOf(value);
  const masked = maskSecrets(data, '', depth + 1);
  return isDeepStrictEqual(masked, data) ? value : masked;
}

function dataOf(instance: object & { toJSON?: () => unknown }): unknown {
  if (instance instanceof Map) return Object.fromEntries(instance);
  if (instance instanceof Set) return [...instance];
  return typeof instance.toJSON === 'function' ? instance.toJSON() : { ...instance };
}

/**
 * Reads a message's scope: its values for the headers in `celeriac_scope_headers`, such as the tenant. Every key under
 * which calls share something passes `scopedKey`. tasks/context/passed-headers.ts gives new messages their scope.
 */
import { createHash } from 'node:crypto';
import type { Config } from '../config/config.ts';
import { isPlainObject } from '../util/values/objects.ts';
import { dumps, loads } from './serializers/json.ts';
import { joinedHeaders } from './task-message.ts';
import { Decimal, Uuid } from './values/typed-values.ts';

/** The headers of an envelope, a request or a call. */
type Headers = Readonly<Record<string, unknown>>;

export type ScopeConfig = Pick<Config, 'celeriacScopeHeaders'>;

/** A longer scope appears in keys as its digest. */
const MAX_TEXT_LENGTH = 128;

/** Returns a header's value, even if the sender has nested it. Returns undefined if it is missing or null. */
export function headerValue(headers: Headers | undefined, name: string): unknown {
  if (headers === undefined) return undefined;
  // Every task passes here, so this does without the copy that `joinedHeaders` makes.
  const nested = headers['headers'];
  const holder = isPlainObject(nested) && !Object.hasOwn(headers, name) ? nested : headers;
  return Object.hasOwn(holder, name) ? (holder[name] ?? undefined) : undefined;
}

/** Returns true if a message names its scope. A header that is null counts, because it says "no tenant". */
export function hasScopeHeader(config: ScopeConfig, headers: Headers): boolean {
  const all = joinedHeaders(headers);
  return config.celeriacScopeHeaders.some((name) => Object.hasOwn(all, name) && all[name] !== undefined);
}

/** Returns the scope headers that a message has, with their values as text. Returns undefined if it has none. */
export function scopeOf(config: ScopeConfig, headers: Headers | undefined): Record<string, string> | undefined {
  const entries = config.celeriacScopeHeaders.flatMap((name) => {
    const value = headerValue(headers, name);
    return value === undefined ? [] : [[name, textOf(value)] as const];
  });
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}

/** Returns the optional field `scope` of a report about a message. */
export function scopeField(config: ScopeConfig, headers: Headers | undefined): { scope?: Record<string, string> } {
  const scope = scopeOf(config, headers);
  return scope === undefined ? {} : { scope };
}

/**
 * Prefixes a key with a message's scope, as in `@tenant=acme/7`. Without the setting, it returns the key unchanged.
 *
 * Messages without any scope header share the prefix `@/`. So no argument can imitate a scope, and they do not see
 * entries that a process without the setting has written for a tenant.
 */
export function scopedKey(config: ScopeConfig, headers: Headers | undefined, key: string): string {
  if (config.celeriacScopeHeaders.length === 0) return key;
  const text = Object.entries(scopeOf(config, headers) ?? {})
    .map((entry) => entry.map((part) => encodeURIComponent(part.toWellFormed())).join('='))
    .sort()
    .join('&');
  return `@${text.length > MAX_TEXT_LENGTH ? createHash('sha256').update(text).digest('hex') : text}/${key}`;
}

export function isSameScope(config: ScopeConfig, a: Headers | undefined, b: Headers | undefined): boolean {
  return scopedKey(config, a, '') === scopedKey(config, b, '');
}

/** Gives `7` and `'7'`, or a UUID and its string, the same text. A sender gets the text that the worker will get. */
function textOf(value: unknown): string {
  if (typeof value === 'string') return value;
  const json = dumps(value);
  const sent = loads(json);
  return typeof sent === 'string' || sent instanceof Uuid || sent instanceof Decimal ? String(sent) : json;
}

/**
 * The header that tells a task of a replacement which unique keys the replaced tasks had. It travels in the options of
 * each signature, so a Python worker that sends a later part passes it on.
 *
 * Its value is a list of digests, the innermost replacement last. A key itself may be long, or an argument that logs
 * and events must not show. Each key has two digests: of the key alone, and with the id of the first task that was
 * replaced under it.
 */
import { createHash } from 'node:crypto';

export const REPLACED_KEYS_HEADER = 'celeriac_replaced_keys';

/** Bounds the header of a task that keeps replacing itself under new keys. */
const MAX_DIGESTS = 32;

type Headers = Readonly<Record<string, unknown>>;

/** Returns the header's value for the replacement of a task with these headers, id and unique key, if it has one. */
export function replacedKeysAfter(headers: Headers, id: string, key: string | null): readonly unknown[] {
  const inherited = digestsIn(headers);
  if (key === null) return inherited;
  const own = digestOf(key);
  const added = isIntermediatePart(headers, id, key) ? [own] : [digestOf(key, id), own];
  return [...inherited.filter((digest) => !added.includes(digest as string)), ...added].slice(-MAX_DIGESTS);
}

/** Returns true if a message with these headers belongs to the replacement of a task with this unique key. */
export function replacesKey(headers: Headers, key: string): boolean {
  const digests = digestsIn(headers);
  return digests.length > 0 && digests.includes(digestOf(key));
}

/**
 * Returns true if a message belongs to the replacement of a task with this unique key, and has not taken over that
 * task's id. Its outcome is then not that of the whole replacement.
 */
export function isIntermediatePart(headers: Headers, id: string, key: string): boolean {
  return replacesKey(headers, key) && !digestsIn(headers).includes(digestOf(key, id));
}

function digestsIn(headers: Headers): readonly unknown[] {
  const value = headers[REPLACED_KEYS_HEADER];
  return Array.isArray(value) ? value : [];
}

function digestOf(...parts: string[]): string {
  return createHash('sha256').update(parts.join('\0')).digest('hex').slice(0, 16);
}

/**
 * The header that tells a task of a replacement which unique keys the replaced tasks had. It travels in the options of
 * each signature, so a Python worker that sends a later step passes it on.
 *
 * Its value is a list of digests, the innermost replacement last. A key itself may be long, or an argument that logs
 * and events must not show.
 */
import { createHash } from 'node:crypto';

export const REPLACED_KEYS_HEADER = 'celeriac_replaced_keys';

/** Bounds the header of a task that keeps replacing itself under new keys. */
const MAX_KEYS = 16;

type Headers = Readonly<Record<string, unknown>>;

/** Returns the header's value for the replacement of a task with these headers and this unique key, if it has one. */
export function replacedKeysAfter(headers: Headers, key: string | null): readonly unknown[] {
  const inherited = digestsIn(headers);
  if (key === null) return inherited;
  const own = digestOf(key);
  return [...inherited.filter((digest) => digest !== own), own].slice(-MAX_KEYS);
}

/** Returns true if a message with these headers belongs to the replacement of a task with this unique key. */
export function replacesKey(headers: Headers, key: string): boolean {
  const digests = digestsIn(headers);
  return digests.length > 0 && digests.includes(digestOf(key));
}

function digestsIn(headers: Headers): readonly unknown[] {
  const value = headers[REPLACED_KEYS_HEADER];
  return Array.isArray(value) ? value : [];
}

function digestOf(key: string): string {
  return createHash('sha256').update(key).digest('hex').slice(0, 16);
}

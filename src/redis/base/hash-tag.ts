/**
 * Computes hash tags and hash slots according to the Redis Cluster specification. Also contains the advice for users
 * whose key prefix has no hash tag.
 */

const HASH_SLOTS = 16_384;

/**
 * Returns the hash tag of a key: the substring between the first `{` and the next `}`. Returns null if it is missing or
 * empty.
 */
export function hashTagOf(key: string): string | null {
  return /^[^{]*\{([^}]+)\}/u.exec(key)?.[1] ?? null;
}

/**
 * Returns the hash slot of a key: the CRC-16/XMODEM of its hash tag, or of the whole key if it has none, modulo 16384.
 * The package cluster-key-slot is not used: it is archived, and disagrees with Redis about keys such as `{}{b}`.
 */
export function hashSlotOf(key: string): number {
  let crc = 0;
  for (const byte of Buffer.from(hashTagOf(key) ?? key)) {
    crc ^= byte << 8;
    for (let bit = 0; bit < 8; bit += 1) crc = ((crc << 1) ^ (crc & 0x8000 ? 0x1021 : 0)) & 0xffff;
  }
  return crc % HASH_SLOTS;
}

/** Prepends `prefix` to a key, unless the key already has the same hash tag. */
export function inHashSlotOf(prefix: string, key: string): string {
  return prefix === '' || hashTagOf(key) === hashTagOf(prefix) ? key : prefix + key;
}

export const NEEDS_HASH_TAG =
  'all keys of an app need one hash tag there. ' +
  "In Node.js set brokerTransportOptions and resultBackendTransportOptions to { global_keyprefix: '{celery}:' }, " +
  'in Python broker_transport_options and result_backend_transport_options to {"global_keyprefix": "{celery}:"}, ' +
  'and use database 0 (docs/run/redis.md)';

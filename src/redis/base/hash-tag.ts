/** Hash tags and slots, as the specification of Redis Cluster defines them, and what to tell a user who has no tag. */

const SLOTS = 16_384;

/** The text between the first `{` and the next `}`; null if there is none, or it is empty. */
export function hashTagOf(key: string): string | null {
  return /^[^{]*\{([^}]+)\}/u.exec(key)?.[1] ?? null;
}

/** CRC-16/XMODEM of the hash tag, or of the whole key if it has none. */
export function slotOf(key: string): number {
  let crc = 0;
  for (const byte of Buffer.from(hashTagOf(key) ?? key)) {
    crc ^= byte << 8;
    for (let bit = 0; bit < 8; bit += 1) crc = ((crc << 1) ^ (crc & 0x8000 ? 0x1021 : 0)) & 0xffff;
  }
  return crc % SLOTS;
}

/** Puts `prefix` before a key that does not have its hash tag yet. */
export function inSlotOf(prefix: string, key: string): string {
  return prefix === '' || hashTagOf(key) === hashTagOf(prefix) ? key : prefix + key;
}

export const NEEDS_HASH_TAG =
  'all keys of an app need one hash tag there. ' +
  "In Node.js set brokerTransportOptions and resultBackendTransportOptions to { global_keyprefix: '{celery}:' }, " +
  'in Python broker_transport_options and result_backend_transport_options to {"global_keyprefix": "{celery}:"}, ' +
  'and use database 0 (docs/run/redis.md)';

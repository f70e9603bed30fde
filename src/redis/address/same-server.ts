import { isDeepStrictEqual } from 'node:util';
import type { RedisServer } from './url.ts';

/** Returns true if both refer to the same server with the same credentials. The database number is ignored. */
export function isSameServer(one: RedisServer, other: RedisServer): boolean {
  return isDeepStrictEqual(withoutName(one), withoutName(other));
}

function withoutName(server: RedisServer): RedisServer {
  return { ...server, displayUrl: '' };
}

import { isDeepStrictEqual } from 'node:util';
import type { RedisServer } from './url.ts';

/** Whether two addresses name one server with the same credentials, in whatever database. */
export function isOneServer(one: RedisServer, other: RedisServer): boolean {
  return isDeepStrictEqual(withoutName(one), withoutName(other));
}

function withoutName(server: RedisServer): RedisServer {
  return { ...server, displayUrl: '' };
}

/** Releases a lock that was acquired with `SET key token NX PX ms`, if it still has the caller's token. */
import * as reply from './reply.ts';
import { defineScript } from './script.ts';

export const RELEASE_LOCK = defineScript({
  file: 'redis/lua/release-lock.lua',
  call: (key: string, token: string) => ({ keys: [key], args: [token] }),
  reply: reply.ignored,
});

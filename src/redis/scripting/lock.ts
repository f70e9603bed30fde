/** A lock that is taken with `SET key token NX PX ms`. */
import * as reply from './reply.ts';
import { defineScript } from './script.ts';

export const RELEASE_LOCK = defineScript({
  file: 'redis/lua/release-lock.lua',
  call: (key: string, token: string) => ({ keys: [key], args: [token] }),
  reply: reply.ignored,
});

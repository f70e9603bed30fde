/** Scripts for a lock whose key has its owner's token, as after `SET key token NX PX ms`. */
import * as reply from './reply.ts';
import { defineScript } from './script.ts';

export const HOLD_LOCK = defineScript({
  file: 'redis/lua/hold-lock.lua',
  call: (key: string, token: string, ms: number) => ({ keys: [key], args: [token, ms] }),
  reply: reply.flag,
});

export const RELEASE_LOCK = defineScript({
  file: 'redis/lua/release-lock.lua',
  call: (key: string, token: string) => ({ keys: [key], args: [token] }),
  reply: reply.ignored,
});

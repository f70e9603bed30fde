import { expect, test } from '@jest/globals';
import { Command } from 'ioredis';
import { ScriptCall } from '../../../../src/redis/connection/script-call.ts';

test.each([
  ['short, empty and long texts', ['digest', '', 'a\r\nb', 'x'.repeat(255), 'x'.repeat(256)]],
  ['accents, emoji and half of a surrogate pair', ['é', '😀', '\uD83D', '\uDE00']],
  ['numbers', [0, -1.5, 1_800_000_000_000]],
  ['bytes', ['digest', Buffer.from([0, 255]), 'after']],
])('a call with %s is sent as ioredis would send it', (_name, args) => {
  expect(new ScriptCall([...args], {}).toWritable({})).toEqual(new Command('EVALSHA', args).toWritable({}));
});

import { expect, test } from '@jest/globals';
import { Command } from 'ioredis';
import { ScriptCommand } from '../../../../src/redis/connection/script-command.ts';

test.each([
  ['ASCII', ['digest', 1, '', 'line\r\nbreak', 'x'.repeat(1023), 'x'.repeat(1024)]],
  ['other text', ['a', 'größe', '注文😀', '\ud800']],
  ['bytes', ['a', Buffer.from([0xff, 0]), 'b']],
])('a script call with %s has the bytes that ioredis writes', (_what, args) => {
  const [ours, theirs] = [ScriptCommand, Command].map((Kind) => Buffer.from(new Kind('EVALSHA', args).toWritable({})));
  expect(ours).toEqual(theirs);
});

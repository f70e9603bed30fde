import { expect, test } from '@jest/globals';
import { withIncludes } from '../../../../src/redis/scripting/lua-includes.ts';
import * as reply from '../../../../src/redis/scripting/reply.ts';
import { defineScript } from '../../../../src/redis/scripting/script.ts';

test('an included Lua file comes before the file that includes it, and only once', () => {
  const seen = new Set<string>();
  const files = (file: string): string[] => withIncludes(file, seen).map((part) => part.file);
  expect(files('broker/lua/scores.lua')).toEqual(['redis/lua/clock.lua', 'broker/lua/scores.lua']);
  expect(files('broker/leases/lua/expire.lua')).toEqual(['broker/leases/lua/expire.lua']);
});

test("reply readers map the positions of a script's reply to named fields", () => {
  const read = reply.record({
    isDone: reply.flag,
    found: reply.rows({ name: reply.text, seconds: reply.decimal }),
    next: reply.optional(reply.integer),
  });
  expect(read([null, ['a', '1.5', Buffer.from('é'), '-inf']])).toEqual({
    isDone: false,
    found: [
      { name: 'a', seconds: 1.5 },
      { name: 'é', seconds: -Infinity },
    ],
    next: null,
  });
  expect(() => read([1, ['a']])).toThrow('expected a string');
});

test('an unexpected reply shape causes an error that names the script', async () => {
  const script = defineScript({
    file: 'broker/leases/lua/expire.lua',
    call: (key: string) => ({ keys: [key] }),
    reply: reply.list(reply.integer),
  });
  const run = (): Promise<unknown> => Promise.resolve('OK');
  await expect(script.run({ run, runBuffers: run }, 'key')).rejects.toThrow(
    'script expire: unexpected reply: expected a list, got a string',
  );
});

/** The broker and admission each name their keys in two languages: in keys.ts and in lua/keys.lua. */
import { expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { readLua } from '../../../src/redis/scripting/lua-files.ts';
import { testPort } from '../../support/channel.ts';
import { useRedis } from '../../support/fixture.ts';
import { admissionKeys } from '../../../src/features/admission/keys.ts';

const server = useRedis();

test('each function of keys.lua returns the same key as its namesake in keys.ts', async () => {
  const keys = new BrokerKeys({ globalKeyprefix: 'app:' });
  const lua = readLua('broker/lua/keys.lua') + readLua('features/admission/lua/keys.lua');
  const names = [...lua.matchAll(/^local function key_(\w+)/gmu)].map(([, name = '']) => name);
  expect(names.length).toBeGreaterThan(3);
  const expected = names.map((name) => {
    const memberName = name.replace(/_(.)/gu, (_, letter: string) => letter.toUpperCase());
    if (memberName in admissionKeys) return admissionKeys[memberName as keyof typeof admissionKeys](keys, 'a');
    const member: unknown = Reflect.get(keys, memberName);
    return typeof member === 'function' ? (member.call(keys, 'a', 'b') as unknown) : member;
  });

  const redis = testPort(server.freshDb());
  const calls = names.map((name) => `key_${name}(ARGV[1], 'a', 'b')`);
  expect(await redis.command('EVAL', `${lua}return { ${calls.join(', ')} }`, 0, keys.own)).toEqual(expected);
});

/** Lua judges a large message without its body, and a common one by its shape. It lets pass what senders write, and nothing that the full check refuses. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { shapeOf } from '../../../src/broker/fetching/shape.ts';
import { assertRestorable } from '../../../src/protocol/redelivery.ts';
import { readLua } from '../../../src/redis/scripting/lua-files.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testPort } from '../../support/channel.ts';
import { seededRandom } from '../../support/random.ts';
import { testRedis, type TestRedis } from '../../support/redis.ts';

const SCRIPT = { name: 'judge', lua: `${readLua('broker/fetching/lua/judge.lua')} return (judge(ARGV[1], math.huge))` };
const BODY = 'eHh4'.repeat(20_000);
const LARGE = envelope({ body: BODY }, { delivery_tag: 'tag' });

let server: TestRedis;
let redis: RedisPort;
beforeAll(async () => {
  server = await testRedis();
  redis = testPort(server.freshDb());
});
afterAll(async () => {
  await redis.close();
  await server.stop();
});

const judge = (raw: string): Promise<unknown> => redis.run(SCRIPT, [], [raw]);

test.each([
  ['as JavaScript writes it', LARGE],
  ['as Python writes it', LARGE.replaceAll('":', '": ')],
  ['with escapes in its headers', LARGE.replace('"py"', '"\\u00e9\\""')],
])('a large message %s needs no full check', async (_how, raw) => {
  expect(await judge(raw)).toBe('tag');
});

test.each([
  ['a line break in its body', LARGE.replace(BODY, `${BODY}\n`)],
  ['a wrong escape in its body', LARGE.replace(BODY, `\\x${BODY}`)],
  ['a body whose last quote is escaped', LARGE.replace(BODY, `${BODY}\\`)],
  ['a body without an end', LARGE.slice(0, 70_000)],
  ['an integer that Python does not read', LARGE.replace('"py"', '9'.repeat(5000))],
  ['large headers', LARGE.replace('"py"', `"${BODY}"`)],
])('one with %s does', async (_what, raw) => {
  expect(await judge(raw)).toBeNull();
});

test('of large messages that are damaged at the ends of their body, only those pass that can be restored', async () => {
  const random = seededRandom(17);
  const pieces = ['', '"', '\\', '\\"', '","', '":"', '","x":1.,"y":"', '\t', '\0', '}', ' ', 'é', '","__type__":"'];
  let passed = 0;
  for (let i = 0; i < 500; i += 1) {
    const at = random.below(2) * BODY.length + random.below(20);
    const raw =
      LARGE.slice(0, at) + (pieces[random.below(pieces.length)] as string) + LARGE.slice(at + random.below(2));
    if ((await judge(raw)) === null) continue;
    passed += 1;
    assertRestorable(raw);
  }
  expect(passed).toBeGreaterThan(50);
});

const BY_SHAPE = {
  name: 'judge-by-shape',
  lua: `${readLua('broker/fetching/lua/judge.lua')}
local tag, eta, task = judge_by_shape(ARGV[1], 1500, cjson.decode(ARGV[2]))
return tag and { tag, eta or false, task }`,
};
const byShape = (raw: string, sample: string): Promise<unknown> =>
  redis.run(BY_SHAPE, [], [raw, JSON.stringify(shapeOf(sample))]);
const member = (index: number, headers: object = {}, tag = `tag-${index}`): string =>
  envelope(
    {
      headers: {
        task: `t.${index}`,
        eta: null,
        group_index: index,
        'a-b.%': ['x', -1.5, {}],
        argsrepr: `([${index}],)`,
        ...headers,
      },
    },
    { delivery_tag: tag },
  );

test('messages that differ from a sound one only in strings and their place in a group have its shape', async () => {
  expect(await byShape(member(234), member(1))).toEqual(['tag-234', null, 't.234']);
  const spaced = (raw: string): string => raw.replaceAll('":', '": ');
  const [sample, later] = [member(1, { eta: 'a' }), member(2, { eta: '2099-01-01T00:00:00' })];
  expect(await byShape(spaced(later), spaced(sample))).toEqual(['tag-2', '2099-01-01T00:00:00', 't.2']);
});

test.each([
  ['an empty tag', member(2, {}, '')],
  ['a tag beyond ASCII', member(2, {}, 'é')],
  ['a number with a leading zero', member(2).replace('"group_index":2', '"group_index":02')],
  ['another key', member(2).replace('a-b.%', '__type__')],
  ['text after its end', `${member(2)}}`],
  ['more bytes than are allowed', member(2, { argsrepr: 'x'.repeat(1200) })],
])('a message with %s does not have the shape', async (_what, raw) => {
  expect(await byShape(raw, member(1))).toBeNull();
});

test.each([
  ['a second delivery tag', member(1, { delivery_tag: 'other' })],
  ['an escape', member(1, { argsrepr: '"' })],
  ['a typed value', member(1, { when: { __type__: 'datetime', __value__: 'x' } })],
  ['no headers', envelope({ headers: null })],
])('a message with %s gives no shape', (_what, raw) => {
  expect(shapeOf(raw)).toBeUndefined();
});

test('of damaged messages, only those have the shape that can be restored under the tag that Lua found', async () => {
  const random = seededRandom(23);
  const pieces = ['', '"', '\\', '","', '":"', '","x":1.,"y":"', '\t', '\0', '\x7f', '}', ' ', 'é', '0', ']', '%'];
  const sample = member(1);
  let passed = 0;
  for (let i = 0; i < 1500; i += 1) {
    const at = random.below(sample.length);
    const raw =
      sample.slice(0, at) + (pieces[random.below(pieces.length)] as string) + sample.slice(at + random.below(2));
    const found = (await byShape(raw, sample)) as string[] | null;
    if (found === null) continue;
    passed += 1;
    assertRestorable(raw);
    expect(JSON.parse(raw)).toMatchObject({ properties: { delivery_tag: found[0] } });
  }
  expect(passed).toBeGreaterThan(100);
});

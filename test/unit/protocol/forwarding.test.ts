/** The verbatim form of JSON, and its way through a task's body. */
import { deflateSync } from 'node:zlib';
import { expect, test } from '@jest/globals';
import { encodeEnvelope } from '../../../src/protocol/envelope.ts';
import { differingArguments, forwarded, loadsCall } from '../../../src/protocol/forwarding.ts';
import { readWholeMessage } from '../../../src/protocol/read-message.ts';
import { registerType } from '../../../src/protocol/serializers/json-types.ts';
import { dumps, loads } from '../../../src/protocol/serializers/json.ts';
import { acceptSet, decodePayload, encodePayload } from '../../../src/protocol/serializers/serializers.ts';
import { keepVerbatim, loadsVerbatim, plainForm } from '../../../src/protocol/serializers/verbatim.ts';
import { readSignatureParts } from '../../../src/protocol/signature.ts';
import { readTaskBody } from '../../../src/protocol/task-message.ts';
import { saferepr } from '../../../src/protocol/values/saferepr.ts';

class Weight {
  readonly kilos: number;

  constructor(kilos: number) {
    this.kilos = kilos;
  }
}
registerType(
  Weight,
  'weight',
  ({ kilos }) => kilos,
  (kilos: number) => new Weight(kilos),
);

const MONEY = '{"__type__": "money", "__value__": 3.0}';
const WEIGHT = '{"__type__": "weight", "__value__": 4.0}';

test.each([
  '2.0',
  '[0.0, -0.0, -3.0, 2, 2.5, 1e+16, 9007199254740992.0, 1180591620717411303424, NaN, "2.0"]',
  '{"2024": 1, "2023": {"b": 1.0, "0": "caf\\u00e9"}, "__proto__": 2}',
  '{"__value__": 1.0, "__type__": "x", "other": 1}',
  '[{"__type__": "decimal", "__value__": "1.10"}, {"__type__": "base64", "__value__": "/w=="}]',
  WEIGHT,
])('%s is written as it was read, and its plain form is the ordinary value', (text) => {
  const verbatim = loadsVerbatim(text);
  expect(dumps(verbatim)).toBe(text);
  expect(plainForm(verbatim)).toStrictEqual(loads(text));
  expect(dumps(keepVerbatim(loads(text), verbatim))).toBe(text);
});

test.each([
  ['[2.00, 1E2, 1.5e+1]', '[2.0, 100.0, 15.0]'],
  ['3e0', '3.0'],
  ['{"b" : 1, "\\u0031" : 2, "b": 3}', '{"b": 3, "1": 2}'],
])('%s from another producer is written as Python would write it', (text, written) => {
  expect(dumps(loadsVerbatim(text))).toBe(written);
});

test('changes to the plain form are kept, and the other values stay verbatim', () => {
  const verbatim = loadsVerbatim(`[1.0, 2.0, {"9": 1.0, "8": 1.0, "7": 1.0}, ${WEIGHT}]`);
  expect(dumps(keepVerbatim([1, 3, { 9: 1, 7: 2, 1: 1 }, new Weight(5), 1], verbatim))).toBe(
    '[1.0, 3, {"9": 1.0, "7": 2, "1": 1}, {"__type__": "weight", "__value__": 5}, 1]',
  );
});

test('a plain value is not copied, even if it contains a Map or itself', () => {
  const value: unknown[] = [new Map([['1', 2]]), { a: new Date() }];
  value.push(value, value);
  expect(plainForm(value)).toBe(value);
});

test('logs show a verbatim value as Python does', () => {
  expect(saferepr(loadsVerbatim('[2.0, {"2": 1.0, "1": 1}]'))).toBe("[2.0, {'2': 1.0, '1': 1}]");
});

test.each(['msgpack', 'yaml', 'pickle'])('%s encodes a verbatim value like its plain form', (serializer) => {
  const { data, contentType } = encodePayload(loadsVerbatim('[2.0, {"2": 1.0, "1": 1}]'), serializer);
  expect(decodePayload(data, contentType, null, acceptSet([serializer]))).toEqual([2, { 1: 1, 2: 1 }]);
});

test("a signature's options are plain, except for the signatures among them", () => {
  const options = '{"countdown": 5.0, "1": 0, "headers": {"a": 1.0}, "link": [{"task": "b", "args": [1.0]}]}';
  const parts = readSignatureParts(loadsVerbatim(`{"task": "a", "kwargs": {"2": 1.0, "1": 0}, "options": ${options}}`));
  expect(parts.options).toMatchObject({ countdown: 5, headers: { a: 1 } });
  expect(dumps([parts.options['link'], parts.kwargs['2']])).toBe('[[{"task": "b", "args": [1.0]}], 1.0]');
});

test("an unknown type is accepted in a later task, but not in the task's own arguments", () => {
  const later = `{"task": "b", "args": [${MONEY}]}`;
  const { embed } = readTaskBody(loadsCall(`[[], {}, {"chain": [${later}]}]`));
  expect(embed.chain).toStrictEqual([{ task: 'b', args: [{ __type__: 'money', __value__: 3 }] }]);
  expect(dumps(forwarded(embed.chain))).toBe(`[${later}]`);
  const protocol1 = loadsCall(`{"task": "a", "args": [], "callbacks": ${later}}`) as { callbacks: unknown };
  expect(dumps(forwarded(protocol1.callbacks))).toBe(later);
  for (const own of [`[[[${MONEY}]], {}, null]`, `[[], {"2": 0, "1": ${MONEY}}, {}]`, `{"args": [${MONEY}]}`])
    expect(() => loadsCall(own)).toThrow('unknown __type__ "money"');
});

test('a later task stays verbatim if user code removes another one from the chain', () => {
  const chain = '[{"task": "a", "args": [1]}, {"task": "b", "args": [1.0]}]';
  const { embed } = readTaskBody(loadsCall(`[[], {}, {"chain": ${chain}}]`));
  embed.chain?.shift();
  expect(dumps(forwarded(embed.chain))).toBe('[{"task": "b", "args": [1.0]}]');
});

test('an instance that user code has changed in place is sent with the change', () => {
  const verbatim = loadsVerbatim(`[${WEIGHT}]`);
  const plain = plainForm(verbatim) as [object];
  Object.assign(plain[0], { kilos: 5 });
  expect(dumps(keepVerbatim(plain, verbatim))).toBe('[{"__type__": "weight", "__value__": 5}]');
});

test("an unknown type inside a registered one is passed on, and is refused in the task's own arguments", () => {
  const both = `{"__type__": "weight", "__value__": ${MONEY}}`;
  const { embed } = readTaskBody(loadsCall(`[[], {}, {"chord": {"args": [${both}]}}]`));
  expect(dumps(forwarded(embed.chord))).toBe(`{"args": [${both}]}`);
  expect(() => loadsCall(`[[${both}], {}, null]`)).toThrow('unknown __type__ "money"');
});

test.each([
  ['2', { task: 't', id: 'i' }, '[[7.0], {"a": 1.0}, null]', '{"args": [7.0], "kwargs": {"a": 1.0}}'],
  ['1', {}, '{"task": "t", "id": "i", "args": [7.0]}', '{"args": [7.0], "kwargs": {}}'],
  ['2', { task: 't', id: 'i' }, '[[7], {}, null]', 'null'],
])(
  'a compressed body of protocol %s keeps its text only if it may differ (%#)',
  async (_version, headers, text, sent) => {
    const raw = encodeEnvelope({
      body: deflateSync(text).toString('base64'),
      contentType: 'application/json',
      contentEncoding: 'utf-8',
      headers: { ...headers, compression: 'application/x-gzip' },
      properties: { body_encoding: 'base64', delivery_tag: 'tag' },
    });
    const { envelope, body } = await readWholeMessage(raw, { accept: acceptSet(['json']), maxBytes: 1000 });
    expect(body.verbatim).toBe(sent === 'null' ? undefined : text);
    expect(dumps(differingArguments(envelope, body))).toBe(sent);
  },
);

import { expect, test } from '@jest/globals';
import { ConfigError, DecodeError, EncodeError } from '../../../../src/errors.ts';
import { registerSerializer, type SerializerOptions } from '../../../../src/protocol/serializers/own-serializers.ts';
import { acceptSet, decodePayload, encodePayload } from '../../../../src/protocol/serializers/serializers.ts';

const own = (options: Partial<SerializerOptions> = {}): SerializerOptions => ({
  contentType: 'application/x-lines',
  encode: (value) => (value as string[]).join('\n'),
  decode: (text: string) => text.split('\n'),
  ...options,
});

test('a custom serializer can be selected by name or by content type', () => {
  registerSerializer('lines', own());
  const accept = acceptSet(['lines']);
  expect(accept).toEqual(new Set(['application/x-lines']));
  for (const name of ['lines', 'application/x-lines']) {
    const encoded = encodePayload(['a', 'ö'], name);
    expect(encoded).toEqual({ contentType: 'application/x-lines', contentEncoding: 'utf-8', data: 'a\nö' });
  }
  expect(decodePayload(Buffer.from('a\nö'), 'application/x-lines', 'utf-8', accept)).toEqual(['a', 'ö']);
  expect(() => decodePayload(Buffer.from('a'), 'application/x-lines', 'utf-8', acceptSet(['json']))).toThrow(
    'is not accepted',
  );
});

test('a binary custom serializer receives bytes', () => {
  const options = own({
    contentType: 'application/x-reversed',
    contentEncoding: 'binary',
    encode: (value) => Uint8Array.from(value as number[]).reverse(),
    decode: (data: Buffer) => [...data].reverse(),
  });
  registerSerializer('reversed', options);
  const { data, contentEncoding } = encodePayload([1, 2, 255], 'reversed');
  expect([data, contentEncoding]).toEqual([Buffer.from([255, 2, 1]), 'binary']);
  expect(decodePayload(data, 'application/x-reversed', 'binary', acceptSet(['reversed']))).toEqual([1, 2, 255]);
});

test('a custom serializer that throws or returns an invalid value causes an error that names it', () => {
  const fail = (): never => {
    throw new Error('no such field');
  };
  registerSerializer('broken', own({ contentType: 'application/x-broken', encode: fail, decode: fail }));
  const read = (): unknown => decodePayload('a', 'application/x-broken', null, acceptSet(['broken']));
  expect(() => encodePayload(1, 'broken')).toThrow(EncodeError);
  expect(() => encodePayload(1, 'broken')).toThrow('"broken" cannot write this: Error: no such field');
  expect(read).toThrow(DecodeError);
  expect(read).toThrow('"broken" cannot read this: Error: no such field');
  registerSerializer('broken', own({ contentType: 'application/x-broken', encode: () => 5 as never }));
  expect(() => encodePayload(1, 'broken')).toThrow('must return a well-formed string, not');
  registerSerializer('broken', own({ contentType: 'application/x-broken', encode: () => '\ud800' }));
  expect(() => encodePayload(1, 'broken')).toThrow(EncodeError);
});

test.each([
  ['json', own(), 'would replace a built-in serializer'],
  ['pickle', own(), 'would replace a built-in serializer'],
  ['mine', own({ contentType: 'application/x-python-serialize' }), 'would replace a built-in serializer'],
  ['mine', own({ contentType: 'mine' }), 'needs a contentType'],
  ['application/mine', own(), 'has a name such as'],
  ['mine', own({ decode: undefined as never }), 'needs the functions encode and decode'],
])('registerSerializer rejects an invalid definition: %s %#', (name, options, words) => {
  expect(() => registerSerializer(name, options)).toThrow(ConfigError);
  expect(() => registerSerializer(name, options)).toThrow(words);
});

test('the error for an unknown serializer suggests registerSerializer()', () => {
  expect(() => acceptSet(['orjson'])).toThrow('unknown serializer "orjson"');
  expect(() => acceptSet(['orjson'])).toThrow('registerSerializer()');
});

test('a custom serializer for application/json encodes only when named, but decodes all JSON messages', () => {
  const options = { contentType: 'application/json', encode: () => '"own"', decode: (text: string) => ({ text }) };
  registerSerializer('own_json', options);
  expect(encodePayload(1, 'own_json')).toMatchObject({ contentType: 'application/json', data: '"own"' });
  expect(encodePayload(1, 'json').data).toBe('1');
  expect(decodePayload('1', 'application/json', null, acceptSet(['own_json']))).toEqual({ text: '1' });
});

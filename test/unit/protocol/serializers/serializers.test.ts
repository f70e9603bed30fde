import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { ConfigError, ContentDisallowedError, DecodeError, EncodeError } from '../../../../src/errors.ts';
import {
  acceptSet,
  contentTypeOf,
  decodePayload,
  encodePayload,
  isAccepted,
} from '../../../../src/protocol/serializers/serializers.ts';
import { DateTime, Decimal, PlainDate, Uuid } from '../../../../src/protocol/values/typed-values.ts';

const json = acceptSet(['json']);
const msgpack = acceptSet(['msgpack']);
const pack = (value: unknown): Buffer => encodePayload(value, 'msgpack').data as Buffer;
const unpack = (hex: string | Buffer): unknown =>
  decodePayload(typeof hex === 'string' ? Buffer.from(hex, 'hex') : hex, 'application/x-msgpack', 'binary', msgpack);

describe('accepted content types', () => {
  test('serializer names, aliases and MIME types resolve to content types', () => {
    expect([...acceptSet(['json', 'yaml', 'x-yaml', 'msgpack', 'text', 'application/x-own'])]).toEqual([
      'application/json',
      'application/x-yaml',
      'application/x-msgpack',
      'text/plain',
      'application/x-own',
    ]);
    expect(contentTypeOf('nope')).toBeUndefined();
  });

  test('an unknown serializer name is rejected', () => {
    expect(() => acceptSet(['json', 'jsn'])).toThrow(ConfigError);
    expect(() => acceptSet(['jsn'])).toThrow(/unknown serializer "jsn"/);
  });

  test('a disallowed content type is rejected before decoding', () => {
    expect(() => decodePayload(Buffer.from('{'), 'application/x-yaml', 'utf-8', json)).toThrow(ContentDisallowedError);
    expect(() => decodePayload(Buffer.from('x'), 'text/plain', 'utf-8', json)).toThrow(ContentDisallowedError);
    expect(() => decodePayload(Buffer.alloc(0), 'text/plain', 'utf-8', json)).toThrow(ContentDisallowedError);
  });

  test('pickle is read only if it is listed', () => {
    const { data, contentType } = encodePayload(1, 'pickle');
    expect(isAccepted(contentType, json)).toBe(false);
    expect(() => decodePayload(data, contentType, 'binary', json)).toThrow(ContentDisallowedError);
    expect(decodePayload(data, contentType, 'binary', acceptSet(['pickle']))).toBe(1);
  });

  test('raw data and application/text are trusted, and data without a type is raw', () => {
    const bytes = Buffer.from([0xff]);
    expect(decodePayload(bytes, 'application/data', 'binary', json)).toBe(bytes);
    expect(decodePayload(bytes, undefined, 'binary', json)).toBe(bytes);
    expect(decodePayload(bytes, '', 'BINARY', json)).toBe(bytes);
    expect(decodePayload(Buffer.from('é'), 'application/text', null, json)).toBe('é');
    expect(isAccepted(null, json)).toBe(true);
  });
});

describe('content with no registered decoder', () => {
  const own = acceptSet(['application/x-own']);
  const decode = (data: Buffer | string, encoding: string | null): unknown =>
    decodePayload(data, 'application/x-own', encoding, own);

  test('is returned as text in its encoding, or as bytes if that is binary', () => {
    expect(decode(Buffer.from('é'), null)).toBe('é');
    expect(decode(Buffer.from([0xe9]), 'latin-1')).toBe('é');
    expect(decode(Buffer.from([0x80]), 'iso-8859-1')).toBe('\u0080');
    expect(decode(Buffer.from('aé', 'utf16le'), 'utf-16le')).toBe('aé');
    expect(decode(Buffer.from('a'), 'us-ascii')).toBe('a');
    expect(decode(Buffer.from([1]), 'ascii-8bit')).toEqual(Buffer.from([1]));
    expect(decode('text already', 'utf-8')).toBe('text already');
  });

  test('is refused when it is not in that encoding', () => {
    expect(() => decode(Buffer.from([0xff]), 'utf-8')).toThrow(DecodeError);
    expect(() => decode(Buffer.from([0xe9]), 'ascii')).toThrow(DecodeError);
    expect(() => decode(Buffer.from([1]), 'klingon')).toThrow(DecodeError);
  });
});

test('an empty payload is returned as it is, as kombu does', () => {
  expect(decodePayload(Buffer.alloc(0), 'application/json', 'utf-8', json)).toEqual(Buffer.alloc(0));
  expect(decodePayload('', 'application/json', 'utf-8', json)).toBe('');
});

test('JSON bytes must be UTF-8 without a byte order mark', () => {
  expect(decodePayload(Buffer.from('"é"'), 'application/json', 'utf-8', json)).toBe('é');
  expect(decodePayload('[1]', 'application/json', 'utf-8', json)).toEqual([1]);
  expect(() => decodePayload(Buffer.from([0x22, 0xff, 0x22]), 'application/json', 'utf-8', json)).toThrow(DecodeError);
  expect(() => decodePayload(Buffer.from('\ufeff1'), 'application/json', 'utf-8', json)).toThrow(DecodeError);
});

test('the text and raw serializers accept strings and reject values that they cannot encode', () => {
  expect(encodePayload('é', 'text')).toEqual({ contentType: 'text/plain', contentEncoding: 'utf-8', data: 'é' });
  expect(encodePayload('é', 'raw')).toEqual({ contentType: 'application/data', contentEncoding: 'utf-8', data: 'é' });
  expect(encodePayload({ a: 1 }, null).contentType).toBe('application/json');
  expect(() => encodePayload('\ud800', 'text')).toThrow(EncodeError);
  expect(() => encodePayload({}, 'raw')).toThrow(EncodeError);
  expect(() => encodePayload(1, 'text')).toThrow(EncodeError);
  expect(() => encodePayload(Symbol(), 'pickle')).toThrow(EncodeError);
  expect(() => encodePayload(1, 'jsn')).toThrow(EncodeError);
});

describe('msgpack', () => {
  test('writes integers as integers up to 64 bits', () => {
    expect(pack([1, -1, 255, 2 ** 32, -(2 ** 31) - 1, 2 ** 53 - 1]).toString('hex')).toBe(
      '9601ffccffd30000000100000000d3ffffffff7fffffffd3001fffffffffffff',
    );
    expect(unpack(pack([2n ** 64n - 1n, -(2n ** 63n), 5n]))).toEqual([2n ** 64n - 1n, -(2n ** 63n), 5]);
    for (const value of [2n ** 64n, -(2n ** 63n) - 1n]) expect(() => pack({ a: [value] })).toThrow(/value\.a\[0\]/);
  });

  test('omits undefined, and supports Maps and toJSON', () => {
    expect(unpack(pack({ a: undefined, b: [undefined], m: new Map([['k', 1]]), u: new URL('http://x/') }))).toEqual({
      b: [null],
      m: { k: 1 },
      u: 'http://x/',
    });
  });

  test.each([
    ['a datetime', new DateTime('2026-01-02')],
    ['a Date', new Date(0)],
    ['a date', new PlainDate(2026, 1, 2)],
    ['a decimal', new Decimal('1')],
    ['a uuid', new Uuid('1'.repeat(32))],
    ['a Set', new Set()],
    ['a function', () => 1],
    ['a lone surrogate', '\ud800'],
    ['a non-string key', new Map([[1, 1]])],
  ])('refuses %s, as Python does', (_label, value) => {
    expect(() => pack({ a: value })).toThrow(EncodeError);
  });

  test('reads every format that Python writes, and the timestamp extension', () => {
    expect(unpack('c0')).toBeNull();
    expect(unpack('96d0ffd1ff00d2ffff0000ca3fc00000c40161d9026869')).toEqual([
      -1,
      -256,
      -65536,
      1.5,
      Buffer.from('a'),
      'hi',
    ]);
    expect(unpack('93c5000161c60000000161da000161')).toEqual([Buffer.from('a'), Buffer.from('a'), 'a']);
    expect(unpack('d6ff00000001')).toEqual(new Date(1000));
    expect(unpack('d7ff3b9aca0000000001')).toBeInstanceOf(Date);
    expect(unpack('c70cff1dcd65000000000000000001')).toEqual(new Date(1500));
    expect(unpack('df00000001a161c2')).toEqual({ a: false });
  });

  test('keeps __proto__ as a property of its own', () => {
    const value = unpack(pack(JSON.parse('{"__proto__": {"a": 1}}'))) as object;
    expect(Object.keys(value)).toEqual(['__proto__']);
    expect(Object.getPrototypeOf(value)).toBe(Object.prototype);
  });

  test.each([
    ['a declared length of four billion items', 'ddffffffff'],
    ['a declared length of four billion pairs', 'dfffffffff'],
    ['nested promises', 'dd01000000'.repeat(8)],
    ['a byte string that is shorter than declared', 'c6ffffffff00'],
    ['a truncated array', '92'],
    ['a truncated string header', 'd9'],
    ['bytes after the value', '0101'],
    ['the unused code', 'c1'],
    ['a string with invalid UTF-8', 'a1ff'],
    ['a non-string key', '810101'],
    ['an unknown extension', 'd40001'],
    ['an extension that msgpackr would make a regular expression', 'c7037892a161'],
    ['a timestamp of three bytes', 'c703ff000000'],
    ['a timestamp beyond all dates', 'c70cff000000007fffffffffffffff'],
    ['excessive nesting', '91'.repeat(100_000)],
  ])('refuses %s', (_label, hex) => {
    expect(() => unpack(hex)).toThrow(DecodeError);
  });

  test('text in place of bytes is refused', () => {
    expect(() => decodePayload('abc', 'application/x-msgpack', 'binary', msgpack)).toThrow(DecodeError);
  });

  test('round-trips values, and does not crash on random bytes', async () => {
    const values = fc.anything({
      key: fc.string({ unit: 'grapheme' }),
      values: [
        fc.string({ unit: 'grapheme' }),
        fc.double().filter((x) => !Object.is(x, -0)),
        fc.integer(),
        fc.boolean(),
        fc.constant(null),
        fc.bigInt({ min: 2n ** 53n, max: 2n ** 64n - 1n }),
        fc.uint8Array().map((bytes) => Buffer.from(bytes)),
      ],
      maxDepth: 4,
    });
    await fc.assert(
      fc.property(values, (value) => expect(unpack(pack(value))).toEqual(value)),
      { seed: 1 },
    );
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
        try {
          unpack(Buffer.from(bytes));
        } catch (error) {
          expect(bytes.length === 0 || error instanceof DecodeError).toBe(true);
        }
      }),
      { seed: 1, numRuns: 2000 },
    );
  });
});

import { expect, test } from '@jest/globals';
import { dumps } from '../../../../src/protocol/serializers/json.ts';

test('dumps writes every code unit as ASCII, also beyond the size of its buffer', () => {
  const text = Array.from({ length: 0x10000 }, (_, code) => String.fromCharCode(code)).join('');
  const value = [text, 'x'.repeat(200_000), 'end'];
  expect(dumps(value)).not.toMatch(/[^ -~]/);
  expect(JSON.parse(dumps(value))).toEqual(value);
});

test('a toJSON method can call dumps, even if that call fails', () => {
  const toJSON = (): string => {
    expect(() => dumps(['x'.repeat(100_000), new Set()])).toThrow('a Set is not serializable');
    return dumps({ inner: 1 });
  };
  expect(dumps(['before', { toJSON }, 'after'])).toBe('["before", "{\\"inner\\": 1}", "after"]');
});

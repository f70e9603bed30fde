import { expect, test } from '@jest/globals';
import { dumpJson, pythonStr, readWireJson } from '../../../../src/cli/base/wire-json.ts';

test("a dict from a worker prints as Python's repr, with its floats and large integers", () => {
  const value = readWireJson('[{"limit": 120.0, "ids": [12345678901234567890, null], "on": true}]');
  expect(pythonStr(value)).toBe("[{'limit': 120.0, 'ids': [12345678901234567890, None], 'on': True}]");
});

test('dumpJson escapes non-ASCII characters as json.dumps does', () => {
  expect(dumpJson({ grüße: '世🌍\u009b' })).toBe(String.raw`{"gr\u00fc\u00dfe": "\u4e16\ud83c\udf0d\u009b"}`);
});

test('dumpJson sorts and indents as json.dumps does, and keeps floats and typed values', () => {
  const value = readWireJson('{"b": [1.0, 1e22, NaN, {}], "a": {"__type__": "uuid", "__value__": []}}');
  expect(dumpJson(value)).toBe('{"b": [1.0, 1e+22, NaN, {}], "a": {"__type__": "uuid", "__value__": []}}');
  expect(dumpJson(value, '')).toBe(`{
    "a": {
        "__type__": "uuid",
        "__value__": []
    },
    "b": [
        1.0,
        1e+22,
        NaN,
        {}
    ]
}`);
});

import { expect, test } from '@jest/globals';
import { dumpJson, pythonRepr, readWireJson } from '../../../../src/cli/base/wire-json.ts';

test("a dict from a worker prints as Python's repr, with its floats and large integers", () => {
  const value = readWireJson('[{"limit": 120.0, "ids": [12345678901234567890, null], "on": true}]', null);
  expect(pythonRepr(value)).toBe("[{'limit': 120.0, 'ids': [12345678901234567890, None], 'on': True}]");
});

test('dumpJson escapes non-ASCII characters as json.dumps does', () => {
  expect(dumpJson({ grüße: '世🌍\u009b' })).toBe(String.raw`{"gr\u00fc\u00dfe": "\u4e16\ud83c\udf0d\u009b"}`);
});

import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { resolveConfig } from '../../../src/config/config.ts';
import { parseLenientJson } from '../../../src/config/lenient-json.ts';
import { loadSettings } from '../../../src/client/load-settings.ts';
import { tempFolder } from '../../support/cleanup.ts';

test.each([
  [String.raw`['it\'s', "\"\\\/"]`, ["it's", '"\\/']],
  [String.raw`['\U0001f30d']`, ['🌍']],
  [String.raw`['\n\t\r\b\f']`, ['\n\t\r\b\f']],
  [String.raw`{'sep': '\x06\x16', '\u00fc': '\ud83c\udf0d1'}`, { sep: '\x06\x16', ü: '🌍1' }],
])('the escapes in %s are read as Python and JSON read them', (text, value) => {
  expect(parseLenientJson(text)).toEqual(value);
});

test.each([
  [String.raw`['C:\data']`, 'line 1, column 5: expected a known escape; write a backslash twice'],
  [String.raw`['\u12']`, 'line 1, column 3: expected a known escape; write a backslash twice'],
  [String.raw`['\xzz']`, 'line 1, column 3: expected a known escape; write a backslash twice'],
  ["['\\", 'line 1, column 2: expected a closing quote on this line'],
  ['{\n  “a”: 1}', 'line 2, column 3: expected a key; use straight quotes'],
  ['[«a»]', 'line 1, column 2: expected a value, such as a number or a text in quotes; use straight quotes'],
  [String.raw`{\"a\": 1}`, 'line 1, column 2: expected a key'],
  ['[1 2]', 'line 1, column 4: expected "," or "]"'],
  ['{"a": 1', 'line 1, column 8: expected "," or "}"'],
  ['[0b2]', 'line 1, column 2: expected a number'],
  ['[1] 2', 'line 1, column 5: expected the end of the text'],
])('%s is refused with its place', (text, message) => {
  expect(() => parseLenientJson(text)).toThrow(new SyntaxError(message));
});

test('a dict is read as Python writes it', () => {
  const text = `{'a': (1,), 'b': ('x'), 'c': (), 'd': 60 * 60, # an hour
    'e': datetime.timedelta(seconds=30), 'f': [None, True, -1.5, 1_000],}`;
  expect(parseLenientJson(text)).toEqual({ a: [1], b: 'x', c: [], d: 3600, e: 30, f: [null, true, -1.5, 1000] });
});

test('an integer that a number cannot hold stays exact', () => {
  const text =
    '[9007199254740991, -9007199254740993, 1_234_567_890_123_456_789, 0xFFFFFFFFFFFFFFFF, 4294967297 * 4294967297, 1e22]';
  expect(parseLenientJson(text)).toEqual([
    9007199254740991,
    -9007199254740993n,
    1234567890123456789n,
    2n ** 64n - 1n,
    4294967297n ** 2n,
    1e22,
  ]);
});

test('any JSON without long integers is read as JSON.parse reads it', async () => {
  const property = fc.property(fc.json({ stringUnit: 'binary' }), (text) => {
    fc.pre(!/\d{16}/u.test(text));
    expect(parseLenientJson(text)).toEqual(JSON.parse(text));
  });
  await fc.assert(property, { seed: 1, numRuns: 300 });
});

test('a duplicate key in a settings file causes a warning that names the file and the line', () => {
  const file = join(tempFolder(), 'settings.json');
  writeFileSync(file, "{ timezone: 'UTC',\n timezone: 'Asia/Tokyo' }");
  const config = resolveConfig({ module: loadSettings(file) });
  expect(config.timezone).toBe('Asia/Tokyo');
  expect(config.warnings).toEqual([`${file}, line 2: "timezone" is a duplicate key; this value is used`]);
});

test.each(['0, 5,9', '(0, 5, 9)'])('priority_steps can be written as the text %j', (steps) => {
  const env = { CELERY_BROKER_TRANSPORT_OPTIONS: JSON.stringify({ priority_steps: steps }) };
  expect(resolveConfig({ env }).brokerTransportOptions).toEqual({ priority_steps: [0, 5, 9] });
});

import { expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { resolveConfig } from '../../../src/config/config.ts';
import { parseLenientJson } from '../../../src/config/lenient-json.ts';
import { loadSettings } from '../../../src/config/load.ts';
import { tempFolder } from '../../support/cleanup.ts';

test.each([
  [String.raw`['it\'s', "\"\\\/"]`, ["it's", '"\\/']],
  [String.raw`['\n\t\r\b\f']`, ['\n\t\r\b\f']],
  [String.raw`{'sep': '\x06\x16', '\u00fc': '\ud83c\udf0d1'}`, { sep: '\x06\x16', ü: '🌍1' }],
])('the escapes in %s are read as Python and JSON read them', (text, value) => {
  expect(parseLenientJson(text)).toEqual(value);
});

test.each([String.raw`['C:\data']`, String.raw`['\u12']`, String.raw`['\xzz']`, "['\\"])(
  'the invalid escape in %s is refused',
  (text) => {
    expect(parseLenientJson(text)).toBeUndefined();
  },
);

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

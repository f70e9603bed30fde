/** The crash record of a message is inserted into its raw text, and removing it restores the original text. */
import { expect, test } from '@jest/globals';
import { changeCrashes, addCrash, readCrashes, type Crashes } from '../../../src/protocol/crashes.ts';

const message = (info: string): string => `{"headers": {"n": 1.0}, "properties": {"delivery_info": ${info}, "x": NaN}}`;
const crashes: Crashes = { among: 2, suspects: 9, alone: ['a'] };
const written = '"celeriac_crashes": {"among":2,"suspects":9,"alone":["a"]}';

test.each([
  ['{"exchange": "", "redelivered": true}', `{"exchange": "", "redelivered": true, ${written}}`],
  ['{}', `{${written}}`],
])('a crash record can be added to, updated in and removed from the delivery_info %s', (before, after) => {
  const changed = changeCrashes(message(before), (told) => {
    expect(told).toBeNull();
    return crashes;
  });
  expect(changed).toBe(message(after));
  expect(changeCrashes(changed, (told) => addCrash(told, 'b', 9))).toBe(message(after).replace('2', '3'));
  expect(changeCrashes(changed, () => null)).toBe(message(before));
  expect(readCrashes({ delivery_info: JSON.parse(after) as unknown })).toEqual(crashes);
});

test('a crash record is also removed if it is the first key', () => {
  expect(changeCrashes(message(`{${written}, "b": 1}`), () => null)).toBe(message('{"b": 1}'));
});

test.each(['{"properties": {}}', '{"properties": {"delivery_info": null}}', '{}'])(
  'changeCrashes leaves %s unchanged, because it has no delivery_info',
  (raw) => {
    expect(changeCrashes(raw, () => crashes)).toBe(raw);
  },
);

test.each([
  ...[1, null, 'x', [], {}, { among: -1, suspects: 1, alone: [] }, { among: 1, suspects: 0, alone: [] }],
  ...[
    { among: 1, suspects: 1, alone: [1] },
    { among: 'x', suspects: 1, alone: 'y' },
  ],
])('the malformed crash record %j is ignored and overwritten', (told) => {
  expect(readCrashes({ delivery_info: { celeriac_crashes: told } })).toBeNull();
  const raw = message(`{"celeriac_crashes": ${JSON.stringify(told)}}`);
  expect(changeCrashes(raw, (before) => addCrash(before, 'a', 1))).toContain('{"among":0,"suspects":1,"alone":["a"]}');
});

test.each([{}, { delivery_info: null }, { delivery_info: 'celeriac_crashes' }])(
  'readCrashes returns null for the properties %j',
  (properties) => {
    expect(readCrashes(properties)).toBeNull();
  },
);

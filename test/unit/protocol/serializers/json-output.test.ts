import { expect, test } from '@jest/globals';
import { dumps } from '../../../../src/protocol/serializers/json.ts';
import { seededRandom } from '../../../support/random.ts';

function plainLiteral(text: string): string {
  return JSON.stringify(text).replace(/[^ -~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

test('dumps escapes a string like JSON.stringify with ASCII output, at any length and position', () => {
  const random = seededRandom(82);
  const special = ['"', '\\', '\n', '\b', '\0', '\x1f', '\x7f', 'é', '€', '\u0122', '😀', '\ud83d', '\ude00'];
  for (let run = 0; run < 2000; run += 1) {
    const length = random.pick([0, 20, 62, 300, 2046, 4094]) + random.below(4);
    const characters = Array.from({ length }, () => random.pick([' ', '!', '/', '[', ']', 'a', '~']));
    for (let count = random.pick([0, 1, 2, 50]); count > 0; count -= 1)
      characters[random.pick([0, length, random.below(length), Math.min(length, 2047)])] = random.pick(special);
    const text = characters.join('');
    expect(dumps({ [text]: [text, 1] })).toBe(`{${plainLiteral(text)}: [${plainLiteral(text)}, 1]}`);
  }
});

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

import { expect, test } from '@jest/globals';
import { globToRegExp } from '../../../../src/util/values/glob.ts';

const CHARACTERS = ['a', 'b', 'z', ']', '[', '-', '^', '!', '\\'];

test.each([
  ['[]a]', 'a]'],
  ['[!]a]', 'bz[-^!\\'],
  ['[z-a]', ''],
  ['[!z-a]', 'abz][-^!\\'],
  ['[z-ab]', 'b'],
  ['[z-a^b]', 'b^'],
  ['[a-b-z]', 'abz-'],
  ['[a-]', 'a-'],
  ['[]-a]', 'a]^'],
  ['[\\]', '\\'],
  ['[', '['],
])('the glob pattern %s matches %j, as in fnmatch', (pattern, matched) => {
  const regExp = globToRegExp(pattern);
  expect(CHARACTERS.filter((character) => regExp.test(character)).join('')).toBe(matched);
});

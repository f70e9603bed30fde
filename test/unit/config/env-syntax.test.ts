import { expect, test } from '@jest/globals';
import { parseEnvText } from '../../../src/config/env-syntax.ts';

function parse(line: string): unknown[] {
  const { variables, warnings } = parseEnvText(`FIRST=1\n${line}\nLAST="2"`);
  const { FIRST, LAST, ...others } = Object.fromEntries(variables);
  expect([FIRST, LAST]).toEqual(['1', '2']);
  return [others, ...warnings];
}

test.each(['', '  ', '\t', '\u00A0', '  # a comment', '\t# A=1', "# it's"])(
  'the env file line %j is skipped',
  (line) => {
    expect(parse(line)).toEqual([{}]);
  },
);

test.each([
  ['\tA = b c ', 'b c'],
  ['export  A=b=c', 'b=c'],
  ['A: redis://h?x=1', 'redis://h?x=1'],
  ['\uFEFFA=b', 'b'],
  ['A=', ''],
  ['A=  ', ''],
  ['A=b # "c"', 'b'],
  ['A="b#c" # "d"', 'b#c'],
  ["A='b\\nc'", 'b\\nc'],
  ['A="it\'s"', "it's"],
  ['A="b\n  \n # c\nD=e"', 'b\n  \n # c\nD=e'],
  ['A="C:\\certs\\root.pem"', 'C:\\certs\\root.pem'],
  ['A="{\n\\"b\\": 1\n}" # c', '{\n"b": 1\n}'],
  ['A=\'"b"\'', '"b"'],
  ['A="{\\"b\\": 1}"', '{"b": 1}'],
])('the env file text %j sets its variable to %j', (line, A) => {
  expect(parse(line)).toEqual([{ A }]);
});

test.each([
  ['[section]', {}, 'is ignored'],
  ['A secret', {}, 'is ignored'],
  ['Redis:', {}, 'is ignored'],
  ['set A=secret', {}, 'is ignored'],
  ['$env:A = "secret"', {}, 'is ignored'],
  ['A=b#secret', { A: 'b' }, 'ends at "#"'],
  ['A="secret', { A: '"secret' }, 'no closing quote'],
  ['A="b" secret', { A: '"b" secret' }, 'no closing quote at its end'],
  ["A='it'\\''s secret'", { A: "it'\\''s secret" }, 'a shell would read'],
  ['A="b" "secret"', { A: 'b" "secret' }, 'a shell would read'],
  ['A="b\\nsecret"', { A: 'b\nsecret' }, 'a shell would read'],
  ['A="b\\\\secret"', { A: 'b\\\\secret' }, 'a shell would read'],
  ['A="\\$secret"', { A: '\\$secret' }, 'a shell would read'],
  ['A="b\\\nsecret"', { A: 'b\\\nsecret' }, 'a shell would read'],
  ['A="C:\\dir\\"', { A: 'C:\\dir\\' }, 'a shell would read'],
  ['A=`b"c`', { A: 'b"c' }, 'a shell would read'],
])('the env file text %j gives a warning with its line number and without its value', (line, variables, warning) => {
  expect(parse(line)).toEqual([variables, expect.stringMatching(`^(?!.*secret)line 2.*${warning}`)]);
});

import { expect, test } from '@jest/globals';
import { inheritedArgv } from '../../../../../src/worker/pool/parent/inherited-argv.ts';

const SMALL = '--max-semi-space-size=2';

test.each([
  [
    'loaders and limits',
    ['--import', 'tsx', '--max-old-space-size=60'],
    ['--import', 'tsx', '--max-old-space-size=60'],
  ],
  ['no debugger', ['--inspect-brk=9229', '--no-warnings'], ['--no-warnings']],
  ['drops -e, which would run the program again', ['--input-type=module', '-e', 'start()'], []],
  [
    'drops --eval and --input-type',
    ['--eval=start()', '--input-type', 'module', '--conditions', 'dev'],
    ['--conditions', 'dev'],
  ],
])('inheritedArgv selects the Node.js flags for a child: %s', (_what, given, expected) => {
  expect(inheritedArgv(given, {})).toEqual([...expected, SMALL]);
});

test('an explicit --max-semi-space-size is not overridden', () => {
  expect(inheritedArgv(['--max_semi_space_size=16'], {})).toEqual(['--max_semi_space_size=16']);
  expect(inheritedArgv([], { NODE_OPTIONS: '--max-semi-space-size=16' })).toEqual([]);
});

import { expect, test } from '@jest/globals';
import { hintFor } from '../../../../src/cli/base/hints.ts';
import { createProgram } from '../../../../src/cli/program.ts';

const program = await createProgram();
const worker = program.commands.find((command) => command.name() === 'worker');
if (worker === undefined) throw new Error('there is no worker');

test.each([
  ['-l', 'worker'],
  ['-linfo', 'worker'],
  ['--loglevel=info', 'worker'],
  ['-Q', 'purge'],
  ['--camera', 'events'],
])('%s before %s gets a hint to put it after the command', (option, command) => {
  const words = ['-A', './tasks.mjs', option, command];
  expect(hintFor(`error: unknown option '${option}'`, program, words)).toBe(
    `${option} is an option of ${command}: put it after the command, as in celeriac -A <module> ${command} ${option} ...`,
  );
});

test('an option without a command gets a hint that names its command', () => {
  expect(hintFor("error: unknown option '--autoscale=3'", program, ['--autoscale=3'])).toBe(
    '--autoscale=3 is an option of a command: put it after worker.',
  );
  expect(hintFor("error: unknown option '--nonsense'", program, ['--nonsense', 'worker'])).toBeUndefined();
});

test.each([
  ['--maxtasksperchild=5', '(Did you mean --max-tasks-per-child?)'],
  ['--maxtasksperchild', '(Did you mean --max-tasks-per-child?)'],
  ['--autoreload', '(Did you mean --reload?)'],
  ['--loglevl=info', '(Did you mean --loglevel?)'],
  ['-k', undefined],
])('the unknown worker option %s gets the hint: %s', (option, hint) => {
  expect(hintFor(`error: unknown option '${option}'`, worker, ['worker', option])).toBe(hint);
});

test('an unsupported Celery command gets a hint with the alternative', () => {
  expect(hintFor("error: unknown command 'multi'", program, ['multi'])).toContain('celeriac worker -n w1@%h --detach');
  expect(hintFor("error: unknown command 'constructor'", program, ['constructor'])).toBeUndefined();
});

test('task arguments after the task name get a hint to use -a', () => {
  const message = "error: too many arguments for 'call'. Expected 1 argument but got 3.";
  expect(hintFor(message, program, ['call', 'tasks.add', '1', '2'])).toContain("-a '[1, 2]'");
});

import { expect, test } from '@jest/globals';
import { memoryLimitWarning, parseMemory } from '../../../../src/tasks/options/resource-limits.ts';
import { resolveTaskOptions } from '../../../../src/tasks/options/table.ts';
import { TASK_OPTIONS } from '../../../../src/app/app.ts';

test.each([
  [256, 256],
  ['256', 256],
  ['512MB', 512],
  ['1.5 GiB', 1536],
  ['2048k', 2],
  [0, null],
  [-1, null],
  [268_435_456, null],
  ['many', null],
  [NaN, null],
])('parseMemory reads %j as %j MiB', (memory, mebibytes) => {
  expect(parseMemory(memory)).toBe(mebibytes);
});

test.each<[unknown, RegExp]>([
  [{ memory: 'many' }, /resourceLimits\.memory must be a number of MiB .*, not "many"$/u],
  [{ memory: 536_870_912 }, /, not 536870912; this looks like bytes, so write '512MB'$/u],
  [{ memroy: 5 }, /resourceLimits: unknown option "memroy" \(did you mean "memory"\?\)$/u],
  [{ cpu: 1 }, /resourceLimits: unknown option "cpu" \(known are memory\)$/u],
  [5, /resourceLimits must be an object such as .*, not 5$/u],
  [null, /resourceLimits must be an object such as .*, not null$/u],
])('%j is refused as resourceLimits', (resourceLimits, message) => {
  expect(() => resolveTaskOptions('t', { resourceLimits }, TASK_OPTIONS)).toThrow(message);
});

test('a memory limit far above the memory of the machine gets a warning that names the unit', () => {
  const warningFor = (memory: number | string) => memoryLimitWarning('resize', { memory }, 8 * 2 ** 30);
  expect(warningFor(512_000)).toMatch(
    /^task "resize": .* 512000 MiB, but this machine has 8192 MiB\. A number counts in MiB/u,
  );
  expect([warningFor(512), warningFor('16GB')]).toEqual([undefined, undefined]);
});

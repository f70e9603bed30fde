import { expect, test } from '@jest/globals';
import { memoryLimitWarning, parseMemory } from '../../../../src/tasks/options/resource-limits.ts';
import { resolveTaskOptions } from '../../../../src/tasks/options/options.ts';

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
])('%j is %j MiB', (memory, mebibytes) => {
  expect(parseMemory(memory)).toBe(mebibytes);
});

test.each([{ memory: 'many' }, { cpu: 1 }, 5, null])('%j is refused as resourceLimits', (resourceLimits) => {
  expect(() => resolveTaskOptions('t', { resourceLimits })).toThrow(
    'task "t": the option resourceLimits must be { memory } in MiB',
  );
});

test('a memory limit far above the memory of the machine gets a warning that names the unit', () => {
  const warningFor = (memory: number | string) => memoryLimitWarning('resize', { memory }, 8 * 2 ** 30);
  expect(warningFor(512_000)).toMatch(
    /^task "resize": .* 512000 MiB, but this machine has 8192 MiB\. A number counts in MiB/u,
  );
  expect([warningFor(512), warningFor('16GB')]).toEqual([undefined, undefined]);
});

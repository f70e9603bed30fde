import { expect, test } from '@jest/globals';
import { defaultConcurrency, poolNamed } from '../../../../src/worker/pool/create.ts';

test.each([
  [null, 'async'],
  ['Prefork', 'prefork'],
  ['processes', 'prefork'],
  ['gevent', 'async'],
  ['constructor', undefined],
])('the pool setting %s selects the pool %s', (setting, name) => {
  expect(poolNamed(setting)).toBe(name);
});

const MIB = 1024 * 1024;

test.each([
  ['prefork', 8, null, 8],
  ['prefork', 8, 4096, 8],
  ['prefork', 8, 512, 7],
  ['prefork', 2, 512, 2],
  ['threads', 8, 256, 3],
  ['prefork', 8, 64, 1],
  ['async', 8, 64, 100],
  ['solo', 8, null, 1],
] as const)('pool %s with %s CPUs and %s MiB defaults to %s slots', (pool, cpus, mebibytes, slots) => {
  expect(defaultConcurrency(pool, cpus, mebibytes === null ? null : mebibytes * MIB)).toBe(slots);
});

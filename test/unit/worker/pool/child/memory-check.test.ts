import { expect, test } from '@jest/globals';
import { memoryCheck } from '../../../../../src/worker/pool/child/memory-check.ts';

/** Simulates a process that uses 80,000 KiB when idle. The test sets its later usage. */
function processWith(limit: number) {
  let kibibytes = 80_000;
  const check = memoryCheck(limit, () => kibibytes * 1024);
  return {
    note: check.warning,
    at: (taken: number): string | null => {
      kibibytes = taken;
      return check.exceeded();
    },
  };
}

test("a memory limit above a child's idle memory usage is enforced as configured", () => {
  const { note, at } = processWith(200_000);
  expect(note).toBeNull();
  expect(at(200_000)).toBeNull();
  expect(at(200_001)).toBe('it uses 200001 KiB, more than 200000 KiB');
});

test("if the memory limit is below a child's idle usage, the child may grow by that amount, and a warning is logged", () => {
  const { note, at } = processWith(60_000);
  expect(note).toContain('replaced above 140000 KiB');
  expect(at(90_000)).toBeNull();
  expect(at(140_001)).toBe('it uses 140001 KiB, more than 140000 KiB');
});

import { expect, test } from '@jest/globals';
import { OomKills } from '../../../../../src/worker/pool/parent/oom-kills.ts';

const MIB = 1024 * 1024;

test("a child's death is attributed to the OOM killer if the kernel's OOM count has risen", () => {
  let count: number | null = 3;
  let limit: number | null = 256 * MIB;
  const kills = new OomKills(
    () => count,
    () => limit,
  );
  // The OOM count has not changed, so another process sent the signal.
  expect(kills.explain()).toBeUndefined();
  count = 5;
  expect(kills.explain()).toMatch(/^the memory of the container ran out \(256 MiB\), and the kernel killed it: /u);
  limit = null;
  expect(kills.explain()).toBe('the memory of the machine ran out, and the kernel killed it');
  expect(kills.explain()).toBeUndefined();
  count = null;
  expect(kills.explain()).toBeUndefined();
});

test('OomKills gives no explanation if the OOM count is unavailable', () => {
  expect(new OomKills(() => null).explain()).toBeUndefined();
});

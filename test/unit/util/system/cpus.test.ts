import { describe, expect, test } from '@jest/globals';
import { availableParallelism } from 'node:os';
import { cpuQuota, usableCpus } from '../../../../src/util/system/cpus.ts';

/** Simulates a machine with these files. */
const reader =
  (files: Readonly<Record<string, string>>) =>
  (path: string): string | null =>
    files[path] ?? null;
const V2 = '/sys/fs/cgroup';

describe('the CPU quota', () => {
  test.each<[string, Record<string, string>, number | null]>([
    ['a container', { '/proc/self/cgroup': '0::/\n', [`${V2}/cpu.max`]: '150000 100000\n' }, 1.5],
    ['a container without a quota', { '/proc/self/cgroup': '0::/\n', [`${V2}/cpu.max`]: 'max 100000\n' }, null],
    [
      'a service whose slice has a lower quota',
      {
        '/proc/self/cgroup': '0::/shop.slice/worker.service\n',
        [`${V2}/shop.slice/worker.service/cpu.max`]: '400000 100000\n',
        [`${V2}/shop.slice/cpu.max`]: '200000 100000\n',
      },
      2,
    ],
    [
      "a container that sees the host's path",
      { '/proc/self/cgroup': '0::/../../docker/7\n', [`${V2}/cpu.max`]: '50000 100000\n' },
      0.5,
    ],
    [
      'control groups of version 1',
      {
        '/proc/self/cgroup': '5:memory:/docker/7\n4:cpu,cpuacct:/docker/7\n',
        [`${V2}/cpu,cpuacct/cpu.cfs_quota_us`]: '300000\n',
        [`${V2}/cpu,cpuacct/cpu.cfs_period_us`]: '100000\n',
      },
      3,
    ],
    [
      'version 1 without a quota',
      {
        '/proc/self/cgroup': '4:cpu:/\n0::/\n',
        [`${V2}/cpu/cpu.cfs_quota_us`]: '-1\n',
        [`${V2}/cpu/cpu.cfs_period_us`]: '100000\n',
      },
      null,
    ],
    ['another system than Linux', {}, null],
  ])('is read from the cgroup files, or is null if there is none: %s', (_name, files, expected) =>
    expect(cpuQuota(reader(files))).toBe(expected),
  );

  test('caps the usable CPU count, rounded up to at least one', () => {
    const all = availableParallelism();
    const withQuota = (quota: string): number => usableCpus(reader({ [`${V2}/cpu.max`]: `${quota} 100000` }));
    expect(withQuota('max')).toBe(all);
    expect(withQuota('10000')).toBe(1);
    expect(withQuota('100001')).toBe(Math.min(2, all));
    expect(withQuota('99900000')).toBe(all);
  });
});

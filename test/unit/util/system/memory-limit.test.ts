import { describe, expect, test } from '@jest/globals';
import { oomKillCount, memoryLimit } from '../../../../src/util/system/memory-limit.ts';

/** Simulates a machine with these files. */
const reader =
  (files: Readonly<Record<string, string>>) =>
  (path: string): string | null =>
    files[path] ?? null;
const CGROUPS = '/sys/fs/cgroup';
const MIB = 1024 * 1024;
const NO_LIMIT = '9223372036854771712\n';

describe('the memory limit', () => {
  test.each<[string, Record<string, string>, number | null]>([
    ['a container', { '/proc/self/cgroup': '0::/\n', [`${CGROUPS}/memory.max`]: `${256 * MIB}\n` }, 256],
    ['a container without a limit', { '/proc/self/cgroup': '0::/\n', [`${CGROUPS}/memory.max`]: 'max\n' }, null],
    [
      'a container whose pod has a lower limit',
      {
        '/proc/self/cgroup': '0::/kubepods/pod7/c1\n',
        [`${CGROUPS}/kubepods/pod7/c1/memory.max`]: 'max\n',
        [`${CGROUPS}/kubepods/pod7/memory.max`]: `${512 * MIB}\n`,
        [`${CGROUPS}/kubepods/memory.max`]: `${4096 * MIB}\n`,
      },
      512,
    ],
    [
      "cgroup v1 with the host's path",
      {
        '/proc/self/cgroup': '5:cpu:/docker/7\n4:memory:/docker/7\n0::/\n',
        [`${CGROUPS}/memory/memory.limit_in_bytes`]: `${192 * MIB}\n`,
      },
      192,
    ],
    [
      'cgroup v1 with the limit on a parent group',
      {
        '/proc/self/cgroup': '4:memory:/shop/worker\n',
        [`${CGROUPS}/memory/shop/worker/memory.limit_in_bytes`]: NO_LIMIT,
        [`${CGROUPS}/memory/shop/memory.limit_in_bytes`]: `${128 * MIB}\n`,
        [`${CGROUPS}/memory/memory.limit_in_bytes`]: NO_LIMIT,
      },
      128,
    ],
    ...([2048, null] as const).map((mebibytes): [string, Record<string, string>, number | null] => [
      `cgroup v1 with a hidden parent group whose limit is ${mebibytes}, as on Fargate`,
      {
        '/proc/self/cgroup': '4:memory:/ecs/task/7\n',
        [`${CGROUPS}/memory/memory.limit_in_bytes`]: NO_LIMIT,
        [`${CGROUPS}/memory/memory.stat`]: `rss 1\nhierarchical_memory_limit ${mebibytes === null ? NO_LIMIT : `${mebibytes * MIB}\n`}hierarchical_memsw_limit 5\n`,
      },
      mebibytes,
    ]),
    ['another system than Linux', {}, null],
  ])('is read from the cgroup files, or is null if there is none: %s', (_name, files, mebibytes) => {
    expect(memoryLimit(reader(files))).toBe(mebibytes === null ? null : mebibytes * MIB);
  });
});

test.each<[string, Record<string, string>, number | null]>([
  [
    'version 2',
    {
      '/proc/self/cgroup': '0::/c1\n',
      [`${CGROUPS}/c1/memory.events`]: 'low 0\nhigh 0\nmax 41\noom 3\noom_kill 2\noom_group_kill 0\n',
      [`${CGROUPS}/memory.events`]: 'oom_kill 9\n',
    },
    2,
  ],
  [
    'version 1',
    {
      '/proc/self/cgroup': '4:memory:/docker/7\n0::/\n',
      [`${CGROUPS}/memory/memory.oom_control`]: 'oom_kill_disable 0\nunder_oom 0\noom_kill 5\n',
    },
    5,
  ],
  ['another system than Linux', {}, null],
])("oomKillCount reads the cgroup's OOM kills: %s", (_name, files, count) => {
  expect(oomKillCount(reader(files))).toBe(count);
});

import { afterEach, expect, test } from '@jest/globals';
import { startWatchdog, type Watchdog } from '../../../../src/redis/connection/watchdog.ts';

let dog: Watchdog;
afterEach(() => dog.stop());

function watch(healthCheckMs: number | null, limitMs: number | null, probeAfterMs: number | null = null) {
  const seen = {
    bytes: 0 as number | null,
    pending: 0,
    pendingBytes: 0,
    unsent: 0,
    pings: 0,
    /** The callbacks that complete each probe. */
    probes: [] as ((isAnswered: boolean) => void)[],
    drops: [] as string[],
  };
  dog = startWatchdog(
    {
      bytesRead: () => seen.bytes,
      pending: () => seen.pending,
      pendingBytes: () => seen.pendingBytes,
      unsentBytes: () => seen.unsent,
      replyLimitMs: () => limitMs,
      probeAfterMs: (isDoubted) => (isDoubted ? 0 : probeAfterMs),
      probe: () => new Promise((resolve) => seen.probes.push(resolve)),
      ping: () => seen.pings++,
      drop: (reason) => seen.drops.push(reason.message),
    },
    healthCheckMs,
    100_000,
  );
  return seen;
}

test('the watchdog drops a connection once if no reply arrives within the timeout', () => {
  const seen = watch(null, 1_000);
  dog.check(0);
  seen.pending = 1;
  for (const now of [100, 600, 1_100]) dog.check(now);
  expect(seen.drops).toEqual([]);
  dog.check(1_101);
  expect(seen.drops).toEqual(['no reply for 1 s, the connection is considered dead']);
});

test('the watchdog keeps a connection whose reply arrived while the process was blocked', () => {
  const seen = watch(null, 1_000);
  seen.pending = 1;
  dog.check(0);
  dog.check(9_000);
  seen.bytes = 5;
  seen.pending = 0;
  dog.check(9_250);
  seen.pending = 1;
  dog.check(9_500);
  dog.check(10_499);
  expect(seen.drops).toEqual([]);
});

test('the watchdog keeps a connection while a slow reply is still arriving', () => {
  const seen = watch(null, 1_000);
  seen.pending = 1;
  for (let now = 0; now <= 10_000; now += 500) {
    seen.bytes = now;
    dog.check(now);
  }
  expect(seen.drops).toEqual([]);
});

test('the watchdog pings idle connections once per interval, but not busy or closed ones', () => {
  const seen = watch(1_000, null);
  dog.check(0);
  dog.check(900);
  expect(seen.pings).toBe(0);
  dog.check(1_000);
  dog.check(1_500);
  expect(seen.pings).toBe(1);
  seen.bytes = null;
  for (const now of [3_000, 9_000]) dog.check(now);
  seen.bytes = 5;
  seen.pending = 1;
  for (const now of [10_000, 20_000]) dog.check(now);
  expect(seen.pings).toBe(1);
  expect(seen.drops).toEqual([]);
});

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test('a silent connection is dropped as soon as the server responds on a new one', async () => {
  const seen = watch(null, 60_000, 5_000);
  seen.pending = 1;
  for (const now of [0, 4_999]) dog.check(now);
  expect(seen.probes).toHaveLength(0);
  for (const now of [5_000, 6_000, 20_000]) dog.check(now);
  expect(seen.probes).toHaveLength(1);
  seen.probes[0]?.(true);
  await turn();
  dog.check(21_000);
  expect(seen.drops).toEqual([]);
  dog.check(22_000);
  expect(seen.drops).toEqual([
    'no reply for 22 s, but the server responds on a new connection: the old one is dead (did a firewall or load balancer drop it?)',
  ]);
});

test('the watchdog keeps the connection if a stalled server replies on both it and the probe', async () => {
  const seen = watch(null, 60_000, 5_000);
  seen.pending = 1;
  for (const now of [0, 5_000, 20_000]) dog.check(now);
  seen.probes[0]?.(true);
  await turn();
  dog.check(21_000);
  seen.bytes = 5;
  for (const now of [22_000, 23_000, 26_000]) dog.check(now);
  expect(seen.drops).toEqual([]);
  // The next silence starts a new probe.
  dog.check(27_000);
  expect(seen.probes).toHaveLength(2);
});

test('the watchdog repeats a failed probe and waits for the full timeout', async () => {
  const seen = watch(null, 60_000, 5_000);
  seen.pending = 1;
  for (const now of [0, 5_000]) dog.check(now);
  seen.probes[0]?.(false);
  await turn();
  for (const now of [6_000, 59_999]) dog.check(now);
  expect(seen.probes).toHaveLength(2);
  expect(seen.drops).toEqual([]);
  for (const now of [60_000, 61_000]) dog.check(now);
  expect(seen.drops).toEqual(['no reply for 60 s, the connection is considered dead']);
});

test('the watchdog gives a large command enough time to cross a slow link', () => {
  const seen = watch(null, 60_000, 5_000);
  seen.pending = 1;
  // Ten minutes of data at 1 Mbit/s drains slowly from the process, and then from the kernel's buffer.
  seen.pendingBytes = 75_000_000;
  for (let now = 0; now <= 600_000; now += 1_000) {
    seen.unsent = Math.max(0, 75_000_000 - 4_000_000 - 125 * now);
    dog.check(now);
  }
  expect(seen.drops).toEqual([]);
  expect(seen.probes).toEqual([]);
  for (const now of [800_000, 801_000]) dog.check(now);
  expect(seen.drops).toEqual(['no reply for 60 s, the connection is considered dead']);
});

test('marking a connection as suspect makes the watchdog probe the server at once, and received data clears the mark', async () => {
  const seen = watch(null, 60_000, 5_000);
  dog.check(0);
  dog.markSuspect();
  dog.markSuspect();
  expect(seen.pings).toBe(1);
  seen.pending = 1;
  dog.check(100);
  expect(seen.probes).toHaveLength(1);
  seen.bytes = 7;
  seen.pending = 0;
  dog.check(200);
  seen.pending = 1;
  dog.check(300);
  dog.check(5_200);
  expect(seen.probes).toHaveLength(1);
  dog.check(5_300);
  expect(seen.probes).toHaveLength(2);
  expect(seen.drops).toEqual([]);
});

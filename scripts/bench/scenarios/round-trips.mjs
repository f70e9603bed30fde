/**
 * Measures each kind of task with a Redis that is far away (--latency). The tasks do nothing, so their time is that of
 * the round trips for which they occupy a slot or a permit.
 */
import { Redis } from 'ioredis';
import { median } from '../stats.mjs';
import { drainEntry, entriesOf, jobKinds } from './jobs.mjs';

/** So few slots that the worker's CPU time hardly counts. */
const SLOTS = 10;

/** `atOnce` is set if a limit allows fewer tasks than the worker has slots. BullMQ runs in order under a limit of 1. */
const kinds = [
  { id: 'plain', label: 'plain', kind: {} },
  { id: 'limit', label: 'limit of 1', atOnce: 1, kind: { task: 'bench.serial', concurrency: 1 } },
  { id: 'order', label: 'in order', atOnce: 1, kind: { task: 'bench.ordered', keys: 1, concurrency: 1 } },
  { id: 'rate', label: 'a rate that is not reached', kind: { task: 'bench.high_rate', perSecond: 100_000 } },
  ...jobKinds,
];

export function distantEntriesOf(contenders) {
  return entriesOf(
    kinds,
    contenders.flatMap((contender) => contender.withConcurrency?.(SLOTS) ?? []),
  );
}

/** Returns the time of a PING as the worker sees it. Timers make it a little longer than the configured latency. */
async function pingMs({ host, port }) {
  const redis = new Redis({ host, port });
  const times = [];
  try {
    while (times.length < 20) {
      const start = performance.now();
      await redis.ping();
      times.push(performance.now() - start);
    }
  } finally {
    redis.disconnect();
  }
  return median(times);
}

export async function takeDistantTurn(entry, environment, { cycles }) {
  const { atOnce = SLOTS, kind } = entry;
  const count = atOnce * Math.ceil(kind.steps === undefined ? cycles : cycles / 4);
  const turn = await drainEntry(entry, environment, { warmUp: Math.ceil(count / 10), count });
  return { ...turn, roundTrips: (turn.seconds * 1000 * atOnce) / count / (await pingMs(environment.server)) };
}

/**
 * Counts messages by where they are in Redis (see place-names.ts). Each call reads all counts atomically, so a message
 * that is moving is not missed.
 */
import type { RedisPort } from '../../redis/base/port.ts';
import { readMembers } from './members.ts';
import type { Place, PlaceSettings } from './place.ts';
import { COUNT_EARLY, SIZES, type Size } from './scripts.ts';

/**
 * How many of a queue's messages are in its lists (`queued`), wait for an ETA (`parked`), or wait for a limit
 * (`limited`).
 */
export type QueueCounts = Readonly<Record<'queued' | 'parked' | 'limited', number>>;

/** Maximum number of a list's messages whose ETA is read for each count. The others count as due. */
const MAX_EXAMINED = 10_000;
const PAGE = 500;

type Sizes<P extends string> = Readonly<Record<P, readonly Size[]>>;

export async function sizes(redis: RedisPort, wanted: readonly Size[]): Promise<number[]> {
  return wanted.length === 0 ? [] : SIZES.run(redis, wanted);
}

export async function countQueues(
  redis: RedisPort,
  settings: PlaceSettings,
  queues: readonly string[],
): Promise<Map<string, QueueCounts>> {
  const counts = await sum(
    redis,
    queues.map((queue) => sizesOf(settings, [queue])),
  );
  return new Map(queues.map((queue, i) => [queue, counts[i] as QueueCounts]));
}

/**
 * Like `countQueues`, but for operators: a message with a future ETA in a paused queue counts as `parked`, because only the
 * pause keeps a worker from parking it. `early` is the number of those.
 */
export async function countBacklogs(
  redis: RedisPort,
  settings: PlaceSettings,
  queues: readonly string[],
): Promise<Map<string, QueueCounts & { readonly early?: number }>> {
  const { keys, prioritySteps } = settings;
  const counts: Awaited<ReturnType<typeof countBacklogs>> = await countQueues(redis, settings, queues);
  const filled = [...counts].filter(([, { queued }]) => queued > 0);
  const paused = filled.length === 0 ? [] : ((await redis.command('HKEYS', keys.paused)) as string[]);
  for (const [queue, { queued, parked, limited }] of filled.filter(([name]) => paused.includes(name))) {
    let early = 0;
    for (const step of prioritySteps) early += (await scanEarly(redis, keys.list(queue, step), 'end')).early;
    counts.set(queue, { queued: Math.max(0, queued - early), parked: parked + early, limited, early });
  }
  return counts;
}

/** Counts the messages with a future ETA from the front of a list, up to its end or to the first one that is due. */
export async function scanEarly(
  redis: RedisPort,
  list: string,
  until: 'end' | 'due',
  maxCount = MAX_EXAMINED,
): Promise<{ readonly early: number; readonly firstDue: string | null; readonly isComplete: boolean }> {
  let early = 0;
  for (let from = 0; from < maxCount;) {
    const { read, firstDue, ...page } = await COUNT_EARLY.run(redis, list, from, PAGE, until);
    [from, early] = [from + read, early + page.early];
    if (read === 0 || firstDue !== null) return { early, firstDue, isComplete: true };
  }
  return { early, firstDue: null, isComplete: false };
}

/**
 * Returns the message count of every place (see place-names.ts). `queued`, `parked` and `limited` are summed over
 * `queues`. The other places are shared, so their counts include all queues.
 */
export async function countAll(
  redis: RedisPort,
  settings: PlaceSettings,
  queues: readonly string[],
): Promise<Record<Place, number>> {
  const { keys } = settings;
  const members = await readMembers(redis, keys);
  const arriving = members.flatMap(({ instance, lists }) => [
    keys.aside(instance),
    ...lists.map((list) => keys.inbox(instance, list)),
  ]);
  const wanted: Sizes<Place> = {
    ...sizesOf(settings, queues),
    arriving: arriving.map((key) => ['LLEN', key]),
    held: [['HLEN', keys.unacked]],
    'dead-letter': [['XLEN', keys.quarantine]],
  };
  const [counts] = (await sum(redis, [wanted])) as [Record<Place, number>];
  // `counts.held` is the size of `unacked`, which also contains the messages that wait for an ETA (`parked`) or for a
  // concurrency or rate limit (`limited`). Subtract those to get the number of messages that workers have taken.
  return { ...counts, held: Math.max(counts.held - counts.parked - counts.limited, 0) };
}

function sizesOf({ keys, prioritySteps }: PlaceSettings, queues: readonly string[]): Sizes<keyof QueueCounts> {
  return {
    queued: queues.flatMap((queue) => prioritySteps.map((step): Size => ['LLEN', keys.list(queue, step)])),
    parked: queues.map((queue) => ['ZCARD', keys.parked(queue)]),
    limited: queues.map((queue) => ['ZCARD', keys.waiting(queue)]),
  };
}

/**
 * Counts the items in many Redis keys with one call. Each row maps a label, such as `queued`, to some keys. The result
 * has the same rows, with each label's keys replaced by their total count.
 */
async function sum<P extends string>(redis: RedisPort, rows: readonly Sizes<P>[]): Promise<Record<P, number>[]> {
  const all = await sizes(
    redis,
    rows.flatMap((row) => Object.values<readonly Size[]>(row).flat()),
  );
  let next = 0;
  const total = (wanted: readonly Size[]): number => wanted.reduce((count) => count + (all[next++] ?? 0), 0);
  return rows.map((row) => {
    const places = Object.entries<readonly Size[]>(row).map(([place, wanted]) => [place, total(wanted)]);
    return Object.fromEntries(places) as Record<P, number>;
  });
}

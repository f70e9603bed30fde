/** The keys that may remain in Redis when no task is left, with their lifetimes (docs/contributing/stored-data.md). */
import type { RedisPort } from '../../src/redis/base/port.ts';

/**
 * - `ttl`: the key has a TTL.
 * - `listed`: the key is listed in `celeriac:expiry` while workers run. The last worker to stop gives it a TTL.
 * - `bounded`: the key stays, and its size is bounded.
 * - `worker`: the key exists only while a worker runs.
 */
type Lifetime = 'ttl' | 'listed' | 'bounded' | 'worker';

/** The keys, grouped by the activity that leaves them. `*` stands for any text. */
const LASTING_KEYS = {
  always: {
    '_kombu.binding*': 'bounded',
    '*.reply.celery.pidbox': 'ttl',
    'celery-task-meta-*': 'ttl',
    'celery-taskset-meta-*': 'ttl',
    'celeriac:awaited-sweep:*': 'ttl',
    'celeriac:expiry': 'listed',
    'celeriac:layouts': 'bounded',
    'celeriac:unattended': 'bounded',
    'celeriac:sent:*': 'ttl',
    'celeriac:python-tasks:*': 'listed',
    'celeriac:tasks:*': 'listed',
    'celeriac:tasks-asked:*': 'ttl',
    'celeriac:workers:*': 'listed',
    'celeriac:asker:*': 'worker',
    'celeriac:consumers:*': 'worker',
    'celeriac:member:*': 'worker',
    'celeriac:members': 'worker',
    'celeriac:slot-owners': 'worker',
  },
  failures: { 'celeriac:failed': 'ttl', 'celeriac:failed-index': 'ttl' },
  revokes: {
    'celeriac:revoked': 'listed',
    'celeriac:terminates': 'listed',
    'celeriac:revoked-messages': 'bounded',
    'celeriac:revoke-checks': 'bounded',
    'celeriac:revoke-log': 'bounded',
    'celeriac:revoke-search:*:check': 'ttl',
  },
  'revokes by stamp': { 'celeriac:revoked-stamps': 'listed' },
  'revokes just before the stop': { 'celeriac:revoke-search:*': 'ttl' },
  'killed workers': {
    'celeriac:answers:*': 'listed',
    'celeriac:runners': 'listed',
    'celeriac:run-records:*': 'listed',
    unacked_mutex: 'ttl',
  },
  'killed requesters': { 'celeriac:asker:*': 'ttl' },
  'Python workers': { 'celeriac:python-queues': 'bounded' },
  chords: { 'celeriac:chord:*': 'ttl' },
  'dead letters': { 'celeriac:quarantine': 'bounded', 'celeriac:quarantine-trimmed': 'bounded' },
  debounce: { 'celeriac:debounce:*': 'listed', 'celeriac:debounced': 'listed' },
  history: { 'celeriac:history:*': 'ttl', 'celeriac:rerun-sent:*': 'ttl' },
  jobs: {
    'job:*': 'ttl',
    'checkpoint:*': 'ttl',
    'celeriac:job:*': 'ttl',
    'celeriac:jobs:*': 'bounded',
    'celeriac:broker-id': 'ttl',
  },
  limits: { 'celeriac:limits': 'bounded', 'celeriac:position': 'ttl', 'celeriac:rate:*': 'ttl' },
  'unique tasks': { 'celeriac:position': 'ttl', 'celeriac:unique:*': 'ttl' },
  // A call waited for its unique key, and was then purged, replaced by a debounced call or taken by a Python worker.
  'vanished unique calls': { 'celeriac:awaited-unique:*': 'ttl', 'celeriac:waiting-unique:*': 'ttl' },
} as const satisfies Record<string, Record<string, Lifetime>>;

export type Activity = Exclude<keyof typeof LASTING_KEYS, 'always'>;

export const ACTIVITIES = Object.keys(LASTING_KEYS).filter((name): name is Activity => name !== 'always');

/**
 * Returns the keys that should be gone, and those that should expire but never will. The latter end in ` (no TTL)`.
 *
 * @param activities - what the test has done. The keys of any other activity count as leaked.
 * @example expect(await leakedKeys(redis, ['failures', 'revokes'])).toEqual([]);
 */
export async function leakedKeys(
  redis: RedisPort,
  activities: readonly Activity[],
  workers: 'stopped' | 'running' = 'stopped',
): Promise<string[]> {
  const rows = ['always' as const, ...activities].flatMap((name) => Object.entries<Lifetime>(LASTING_KEYS[name]));
  const leaked: string[] = [];
  for (const key of (await redis.command('KEYS', '*')) as string[]) {
    const lifetime = rows.findLast(([pattern]) => matches(pattern, key))?.[1];
    const needsTtl = lifetime === 'ttl' || (lifetime === 'listed' && workers === 'stopped');
    if (lifetime === undefined || (lifetime === 'worker' && workers === 'stopped')) leaked.push(key);
    else if (needsTtl && (await redis.command('TTL', key)) === -1) leaked.push(`${key} (no TTL)`);
  }
  return leaked.toSorted();
}

function matches(pattern: string, key: string): boolean {
  return new RegExp(`^${pattern.replaceAll('.', '\\.').replaceAll('*', '.*')}$`, 'su').test(key);
}

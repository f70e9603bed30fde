/** Reads the registrations of the celeriac processes that may own messages. */
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';

export interface Member {
  readonly instance: string;
  /** The worker's node name. */
  readonly node: string;
  /**
   * False if the process has stopped renewing its lease, but no worker has requeued its messages and deregistered it
   * yet.
   */
  readonly isAlive: boolean;
  /** Seconds until the lease expires, unless the process renews it. Zero or less if it has expired. */
  readonly leaseSecondsLeft: number;
  readonly queues: readonly string[];
  /** Full keys of the queue lists from which the process may have popped messages into its private lists. */
  readonly lists: readonly string[];
  /**
   * Ids of the queue pauses that the process has applied. Null if it runs no tasks, or if its celeriac version does not
   * support pauses.
   */
  readonly pauses: readonly string[] | null;
}

export async function readMembers(redis: RedisPort, keys: BrokerKeys): Promise<Member[]> {
  const [[now], leases] = await Promise.all([
    redis.command('TIME') as Promise<[string]>,
    redis.command('ZRANGE', keys.members, 0, -1, 'WITHSCORES') as Promise<string[]>,
  ]);
  const instances = leases.filter((_value, i) => i % 2 === 0);
  const records = await redis.pipeline(
    instances.map((instance) => ['HMGET', keys.member(instance), 'node', 'queues', 'lists', 'pauses'] as const),
  );
  return instances.map((instance, i) => {
    const [node, queues, lists, confirmed] = Array.isArray(records[i]) ? (records[i] as (string | null)[]) : [];
    const leaseSecondsLeft = Number(leases[i * 2 + 1]) - Number(now);
    const isAlive = leaseSecondsLeft > 0;
    const pauses = typeof confirmed === 'string' ? namesIn(confirmed) : null;
    return {
      instance,
      node: node ?? instance,
      isAlive,
      leaseSecondsLeft,
      queues: namesIn(queues),
      lists: namesIn(lists),
      pauses,
    };
  });
}

/** Parses a JSON array of names. Returns an empty array if the JSON is invalid. */
function namesIn(json: string | null | undefined): string[] {
  try {
    const names: unknown = JSON.parse(json ?? '[]');
    return Array.isArray(names) ? names.filter((name) => typeof name === 'string') : [];
  } catch {
    return [];
  }
}

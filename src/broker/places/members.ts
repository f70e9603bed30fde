/** Reads the registrations of the celeriac processes that may own messages. */
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { Leases, type Lease } from '../leases/leases.ts';
import { jsonOrNull } from '../../util/values/json-text.ts';

export interface Member extends Lease {
  /** The worker's node name. */
  readonly node: string;
  readonly queues: readonly string[];
  /** Full keys of the queue lists from which the process may have popped messages into its private lists. */
  readonly lists: readonly string[];
  /** Ids of the queue pauses that the process has applied. Null if it runs no tasks. */
  readonly pauses: readonly string[] | null;
}

export async function readMembers(redis: RedisPort, keys: BrokerKeys): Promise<Member[]> {
  const { leases } = await Leases.of(redis).read(keys);
  const records = await redis.pipeline(
    leases.map(({ instance }) => ['HMGET', keys.member(instance), 'node', 'queues', 'lists', 'pauses'] as const),
  );
  return leases.map((lease, i) => {
    const [node, queues, lists, confirmed] = Array.isArray(records[i]) ? (records[i] as (string | null)[]) : [];
    const pauses = typeof confirmed === 'string' ? namesIn(confirmed) : null;
    return { ...lease, node: node ?? lease.instance, queues: namesIn(queues), lists: namesIn(lists), pauses };
  });
}

/** Returns true unless the process is known to be dead. */
export function mayBeAlive({ liveness }: Pick<Lease, 'liveness'>): boolean {
  return liveness !== 'dead';
}

/** Returns when an instance was created, on the clock of its process. Its id is a UUID of version 7, which starts with that time. */
export function createdAtMs({ instance }: Pick<Lease, 'instance'>): number {
  return Number.parseInt(instance.slice(0, 13).replace('-', ''), 16);
}

/** Parses a JSON array of names. Returns an empty array if the JSON is invalid. */
function namesIn(json: string | null | undefined): string[] {
  const names = jsonOrNull(json);
  return Array.isArray(names) ? names.filter((name) => typeof name === 'string') : [];
}

/**
 * Mailboxes, reply queues and event queues that dead clients and workers left in Redis. kombu removes a binding only when its
 * process stops normally, and does not record which process owns it. So orphans are found by asking and by watching.
 */
import type { RedisPort } from '../../redis/base/port.ts';
import { parseBinding } from '../routing/bindings.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { scanKeys } from '../places/scan-keys.ts';
import { globSafe } from '../../util/values/glob.ts';

export interface Orphan {
  readonly kind: 'mailbox' | 'reply-binding' | 'event-queue' | 'reply-list';
  /** The key of the set of bindings, or of the list of replies. */
  readonly key: string;
  /** The binding in the set; null for a list. */
  readonly member: string | null;
  /** The name that is shown to the operator. */
  readonly owner: string;
}

export interface OrphanOptions {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  /** Setting `control_exchange`. */
  readonly controlExchange: string;
  /** Setting `event_exchange`. */
  readonly eventExchange: string;
  /** The node names of the workers that answer. */
  readonly alive: () => Promise<ReadonlySet<string>>;
  /** Waits until a living client has read its replies. */
  readonly wait: () => Promise<void>;
}

/** Leaves out everything that is in use, or may be. */
export async function findOrphans(options: OrphanOptions): Promise<Orphan[]> {
  const { redis, keys, controlExchange, eventExchange, alive, wait } = options;
  const mailboxes = keys.binding(`${controlExchange}.pidbox`);
  const replies = keys.binding(`reply.${controlExchange}.pidbox`);
  const [boundMailboxes, boundReplies] = [await members(redis, mailboxes), new Set(await members(redis, replies))];
  const lists = await scanLists(redis, `${globSafe(keys.prefix)}*.reply.${globSafe(controlExchange)}.pidbox`);
  const lengths = await lengthsOf(redis, lists);
  // A living client reads its replies and removes its binding during this wait.
  await wait();
  const nodes = await alive();
  const stillBound = (await members(redis, replies)).filter((member) => boundReplies.has(member));
  const laterLengths = await lengthsOf(redis, lists);
  const isListeningToEvents = await someoneListens(redis);
  const eventQueues = isListeningToEvents ? [] : await members(redis, keys.binding(eventExchange));
  const queueOf = (member: string): string => parseBinding(keys, member)?.queue ?? member;
  const suffix = `.${controlExchange}.pidbox`;
  return [
    ...boundMailboxes
      .filter((member) => !nodes.has(queueOf(member).slice(0, -suffix.length)))
      .map((member) => ({ kind: 'mailbox' as const, key: mailboxes, member, owner: queueOf(member) })),
    ...stillBound.map((member) => ({
      kind: 'reply-binding' as const,
      key: replies,
      member,
      owner: queueOf(member),
    })),
    ...eventQueues.map((member) => ({
      kind: 'event-queue' as const,
      key: keys.binding(eventExchange),
      member,
      owner: queueOf(member),
    })),
    ...lists
      .filter((_list, i) => (lengths[i] ?? 0) > 0 && (laterLengths[i] ?? 0) >= (lengths[i] ?? 0))
      .map((key) => ({ kind: 'reply-list' as const, key, member: null, owner: key })),
  ];
}

export async function removeOrphans(redis: RedisPort, orphans: readonly Orphan[]): Promise<void> {
  for (const { key, member } of orphans) {
    if (member === null) await redis.command('DEL', key);
    else await redis.command('SREM', key, member);
  }
}

async function members(redis: RedisPort, key: string): Promise<string[]> {
  return (await redis.command('SMEMBERS', key)) as string[];
}

/** Lists with a time to live are left out, since they expire. */
async function scanLists(redis: RedisPort, pattern: string): Promise<string[]> {
  const keys = await scanKeys(redis, pattern, 'list');
  const ttls = await redis.pipeline(keys.map((key) => ['TTL', key] as const));
  return keys.filter((_key, i) => ttls[i] === -1);
}

async function lengthsOf(redis: RedisPort, lists: readonly string[]): Promise<number[]> {
  const lengths = await redis.pipeline(lists.map((list) => ['LLEN', list] as const));
  return lengths.map(Number);
}

/** The binding of an event queue does not name its receiver. It is surely unused only if Redis has no subscriber at all. */
async function someoneListens(redis: RedisPort): Promise<boolean> {
  const channels = (await redis.command('PUBSUB', 'CHANNELS')) as string[];
  return channels.length > 0 || Number(await redis.command('PUBSUB', 'NUMPAT')) > 0;
}

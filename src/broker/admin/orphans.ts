/**
 * Finds mailboxes, reply queues and event queues that dead clients and workers left in Redis. kombu removes a binding
 * only on a clean shutdown, and does not record which process owns it. Orphans are therefore detected by asking which
 * workers are alive, and by checking what stays unchanged during a wait.
 */
import type { RedisPort } from '../../redis/base/port.ts';
import { parseBinding } from '../routing/bindings.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { scanKeys } from '../places/scan-keys.ts';
import { escapeGlob } from '../../util/values/glob.ts';
import type { OtherExchanges } from './bound-queues.ts';

export interface Orphan {
  readonly kind: 'mailbox' | 'reply-binding' | 'event-queue' | 'reply-list';
  /** The Redis key of the binding set, or of the reply list. */
  readonly key: string;
  /** The element of the Redis set at `key` that represents the binding, or null if the orphan is a list. */
  readonly member: string | null;
  /** The name that is shown to the operator. */
  readonly owner: string;
}

export interface OrphanOptions extends OtherExchanges {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  /** Returns the node names of the workers that respond to remote control. */
  readonly alive: () => Promise<ReadonlySet<string>>;
  /** Waits long enough for a live client to read its replies. */
  readonly wait: () => Promise<void>;
}

/** Returns the orphaned bindings and reply lists. Anything that might still be in use is excluded. */
export async function findOrphans(options: OrphanOptions): Promise<Orphan[]> {
  const { redis, keys, controlExchange, eventExchange, alive, wait } = options;
  const mailboxes = keys.binding(`${controlExchange}.pidbox`);
  const replies = keys.binding(`reply.${controlExchange}.pidbox`);
  const [boundMailboxes, boundReplies] = [await members(redis, mailboxes), new Set(await members(redis, replies))];
  const lists = await scanLists(redis, `${escapeGlob(keys.prefix)}*.reply.${escapeGlob(controlExchange)}.pidbox`);
  const lengths = await lengthsOf(redis, lists);
  // Reply bindings and reply lists were recorded above, and are read again after this wait. A live client reads its
  // replies and removes its binding in the meantime, so only what is still there afterwards counts as abandoned.
  await wait();
  const nodes = await alive();
  const stillBound = (await members(redis, replies)).filter((member) => boundReplies.has(member));
  const laterLengths = await lengthsOf(redis, lists);
  const isListeningToEvents = await hasSubscribers(redis);
  const eventQueues = isListeningToEvents ? [] : await members(redis, keys.binding(eventExchange));
  const queueOf = (member: string): string => parseBinding(keys, member)?.queue ?? member;
  const binding =
    (kind: Orphan['kind'], key: string) =>
    (member: string): Orphan => ({ kind, key, member, owner: queueOf(member) });
  const suffix = `.${controlExchange}.pidbox`;
  return [
    ...boundMailboxes
      .filter((member) => !nodes.has(queueOf(member).slice(0, -suffix.length)))
      .map(binding('mailbox', mailboxes)),
    ...stillBound.map(binding('reply-binding', replies)),
    ...eventQueues.map(binding('event-queue', keys.binding(eventExchange))),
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

/** Returns the lists that match the pattern and have no TTL. Lists with a TTL need no cleanup. */
async function scanLists(redis: RedisPort, pattern: string): Promise<string[]> {
  const keys = await scanKeys(redis, pattern, 'list');
  const ttls = await redis.pipeline(keys.map((key) => ['TTL', key] as const));
  return keys.filter((_key, i) => ttls[i] === -1);
}

async function lengthsOf(redis: RedisPort, lists: readonly string[]): Promise<number[]> {
  const lengths = await redis.pipeline(lists.map((list) => ['LLEN', list] as const));
  return lengths.map(Number);
}

/**
 * Returns true if Redis has any pub/sub subscriber. An event queue's binding does not identify its receiver, so the
 * queue is known to be unused only if there is no subscriber at all.
 */
async function hasSubscribers(redis: RedisPort): Promise<boolean> {
  const channels = (await redis.command('PUBSUB', 'CHANNELS')) as string[];
  return channels.length > 0 || Number(await redis.command('PUBSUB', 'NUMPAT')) > 0;
}

/**
 * Implements `celeriac recover`, which requeues all messages that no live celeriac worker is responsible for. It scans
 * all of celeriac's keys, so it also finds inboxes (private BLMOVE destinations) of workers that are no longer
 * registered. A blocking pop can fill such an inbox after its worker was declared dead.
 */
import type { Logger } from '../../log.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { escapeGlob } from '../../util/values/glob.ts';
import type { BrokerKeys } from '../base/keys.ts';
import type { BrokerSettings } from '../base/settings.ts';
import { CORRECT_BACKLOG, COUNT_OTHER_CONSUMERS } from '../holding/scripts.ts';
import { EntryReader } from '../holding/entries.ts';
import { Recovery } from '../leases/recovery.ts';
import { Bindings } from '../routing/bindings.ts';
import { readMembers } from './members.ts';
import { requeueDeferred } from './requeue-deferred.ts';
import { scanKeys } from './scan-keys.ts';

export interface AbandonedOptions {
  readonly redis: RedisPort;
  readonly settings: BrokerSettings;
  readonly logger: Logger;
  readonly quarantineMaxLength: number;
  /** Whether suspended messages are requeued too. @defaultValue 'stay' */
  readonly suspended?: 'stay' | 'go';
  /** Receives the `unacked` fields of the suspended messages in queues without a celeriac worker. */
  readonly found?: Set<string>;
}

/** Requeues the abandoned messages. @returns the number requeued */
export async function requeueAbandoned(given: AbandonedOptions): Promise<number> {
  const { redis, settings, suspended = 'stay', found, ...options } = given;
  const { keys, prioritySteps, deadletterQueue } = settings;
  const entries = new EntryReader(redis, keys, new Bindings(redis, keys), prioritySteps, deadletterQueue);
  const ownKeys = await scanKeys(redis, `${escapeGlob(keys.own)}*`);
  const registered = await readMembers(redis, keys);
  const members = new Set(registered.map(({ instance }) => instance));
  const undecided = new Set(registered.flatMap(({ liveness, queues }) => (liveness === 'unknown' ? queues : [])));
  const requeue = async (place: 'parked' | 'limited', queue: string): Promise<number> =>
    undecided.has(queue) || (await COUNT_OTHER_CONSUMERS.run(redis, keys, queue, '')) > 0
      ? 0
      : requeueDeferred(redis, settings, { place, queue }, suspended, found);
  const requeueParked = (queue: string): Promise<number> => requeue('parked', queue);
  const recovery = new Recovery({ redis, keys, entries, instance: '', requeueParked, ...options });
  let messages = 0;
  // A run that died after it had requeued a queue's messages has left only their wait lists.
  const limited = new Set([keys.waiting(''), keys.waitLists('')].flatMap((prefix) => namesAfter(prefix, ownKeys)));
  // Each requeue goes to the front, so this order puts an interrupted task ahead of those that waited for its limit.
  for (const escapedQueue of limited) messages += await requeue('limited', decodeURIComponent(escapedQueue));
  messages += await recovery.run();
  for (const [instance, lists] of ownersIn(ownKeys, keys)) {
    if (!members.has(instance)) messages += await recovery.recover(instance, { lists });
  }
  for (const queue of namesAfter(keys.parked(''), ownKeys)) messages += await requeue('parked', queue);
  for (const queue of namesAfter(keys.backlog(''), ownKeys)) while (await CORRECT_BACKLOG.run(redis, keys, queue));
  return messages;
}

/**
 * Returns the ids of the worker processes that have a `held`, `aside` or `inbox` key. Each id maps to the queue lists
 * for which it has an `inbox` key.
 */
function ownersIn(ownKeys: readonly string[], keys: BrokerKeys): Map<string, string[]> {
  const owners = new Map<string, string[]>();
  for (const prefix of [keys.held(''), keys.aside('')])
    for (const instance of namesAfter(prefix, ownKeys)) owners.set(instance, []);
  for (const inbox of namesAfter(keys.inbox('', '').slice(0, -1), ownKeys)) {
    const [instance = ''] = inbox.split(':', 1);
    owners.set(instance, [...(owners.get(instance) ?? []), inbox.slice(instance.length + 1)]);
  }
  return owners;
}

function namesAfter(prefix: string, ownKeys: readonly string[]): string[] {
  return ownKeys.filter((key) => key.startsWith(prefix)).map((key) => key.slice(prefix.length));
}

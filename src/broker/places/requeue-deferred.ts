/**
 * Moves a queue's messages that wait for an ETA (parked) or a limit (limited) back to its lists. Only celeriac workers
 * fetch such messages, so this lets Python workers run them when the queue has no celeriac worker left.
 */
import { markRedelivered } from '../../protocol/redelivery.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { repeatable } from '../base/once.ts';
import { EntryReader, unmarked } from '../holding/entries.ts';
import { readWaitLists } from '../holding/wait-list-reader.ts';
import { DROP_WAIT_LISTS, REQUEUE } from '../holding/scripts.ts';
import { Bindings } from '../routing/bindings.ts';
import { deferredKey, type PlaceSettings } from './place.ts';
import type { Origin } from './scripts.ts';

const CHUNK = 500;

/**
 * Requeues the messages that wait for an ETA or a limit, in the order in which they were waiting.
 * @returns the number requeued
 */
export async function requeueDeferred(
  redis: RedisPort,
  { keys, prioritySteps }: PlaceSettings,
  { place, queue }: Origin,
): Promise<number> {
  const owner = deferredKey(keys, place, queue);
  const entries = new EntryReader(redis, keys, new Bindings(redis, keys), prioritySteps);
  const rewrite = place === 'parked' ? markRedelivered : unmarked;
  let returned = 0;

  const requeue = async (fields: readonly string[]): Promise<void> => {
    for (let remaining = fields; remaining.length > 0;) {
      const { restorable, missing, unrestorable, rest } = await entries.read(remaining, rewrite);
      remaining = rest;
      const messages = restorable.map(({ field, lists, message, entry }) => ({
        field,
        list: lists[0] ?? keys.list(queue, 0),
        message,
        // A task may be rescheduled or replaced meanwhile. The loop below then finds it again.
        expected: entry,
      }));
      returned += (await REQUEUE.run(redis, repeatable(keys), keys, { owner, to: 'front', messages })).count;
      // Remove the missing and invalid ones from `owner`, or the loop below would find them forever. Invalid ones stay in
      // `unacked`, and the sweep makes dead letters of them. Do not remove the whole chunk: a worker that has just
      // started may already have fetched a requeued message and added it to the set again.
      const leftover = [...missing, ...unrestorable.map(({ field }) => field)];
      if (leftover.length > 0) await redis.command('ZREM', owner, ...leftover);
    }
  };

  // Each message is pushed to the front of the queue, so go from the last waiting message to the first to preserve
  // their order. For messages that wait for a limit, that order is stored in the limits' wait lists. The loop below
  // requeues everything else by descending score.
  if (place === 'limited') for await (const fields of readWaitLists(redis, keys, queue, 'last')) await requeue(fields);
  for (;;) {
    const fields = (await redis.command('ZREVRANGE', owner, 0, CHUNK - 1)) as string[];
    if (fields.length === 0) break;
    await requeue(fields);
  }
  for (let hasMore = place === 'limited'; hasMore;) hasMore = await DROP_WAIT_LISTS.run(redis, keys, queue);
  return returned;
}

/**
 * Moves a queue's messages that wait for an ETA (parked) or a limit (limited) back to its lists. Only celeriac workers
 * fetch such messages, so this lets Python workers run them when the queue has no celeriac worker left.
 */
import { markRedelivered } from '../../protocol/redelivery.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { repeatable } from '../base/once.ts';
import { EntryReader, unmarked } from '../holding/entries.ts';
import { readWaitLists } from '../holding/wait-list-reader.ts';
import { REQUEUE } from '../holding/scripts.ts';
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
      const messages = restorable.map(({ field, lists, message }) => ({
        field,
        list: lists[0] ?? keys.list(queue, 0),
        message,
      }));
      returned += (await REQUEUE.run(redis, repeatable(keys), keys, { owner, to: 'front', messages })).count;
      // Remove only the fields that could not be requeued. A new worker may already have taken a requeued message and
      // added its field to this set again.
      const leftover = [...missing, ...unrestorable.map(({ field }) => field)];
      if (leftover.length > 0) await redis.command('ZREM', owner, ...leftover);
    }
  };

  // Messages are pushed to the front of the queue, so iterate backward to preserve their order.
  if (place === 'limited') for await (const fields of readWaitLists(redis, keys, queue, 'last')) await requeue(fields);
  for (;;) {
    const fields = (await redis.command('ZREVRANGE', owner, 0, CHUNK - 1)) as string[];
    if (fields.length === 0) return returned;
    await requeue(fields);
  }
}

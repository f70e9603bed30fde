/**
 * Moves a queue's messages that wait for an ETA (parked) or a limit (limited) back to its lists. Only celeriac workers
 * fetch such messages, so this lets Python workers run them when the queue has no celeriac worker left.
 */
import { markRedelivered } from '../../protocol/redelivery.ts';
import { waitsOf } from '../../protocol/waits.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { commandEvenIfFull } from '../../redis/memory/forced-writes.ts';
import { repeatable } from '../base/once.ts';
import { EntryReader, unmarked } from '../holding/entries.ts';
import { readWaitLists } from '../holding/wait-list-reader.ts';
import { DROP_WAIT_LISTS, REQUEUE } from '../holding/scripts.ts';
import { Bindings } from '../routing/bindings.ts';
import { deferredKey, readMessage, type PlaceSettings } from './place.ts';
import type { Origin } from './scripts.ts';

const CHUNK = 500;

/**
 * Requeues the messages that wait for an ETA or a limit, in the order in which they were waiting.
 *
 * @param suspended - whether parked messages of suspended tasks go too. A Python worker would run them from the start
 * @param found - receives the fields of those messages
 * @returns the number requeued
 */
export async function requeueDeferred(
  redis: RedisPort,
  settings: PlaceSettings,
  origin: Origin,
  suspended: 'stay' | 'go',
  found?: Set<string>,
): Promise<number> {
  const { keys } = settings;
  const { place, queue } = origin;
  let returned = 0;
  let stayed = 0;
  const stays = (message: Buffer, field: string): boolean => {
    const envelope = place === 'parked' ? readMessage(message.toString())?.envelope : undefined;
    if (envelope === undefined || waitsOf(envelope) === null) return false;
    if (suspended === 'stay') stayed += 1;
    found?.add(field);
    return suspended === 'stay';
  };

  // Each message is pushed to the front of the queue, so go from the last waiting message to the first to preserve
  // their order. For messages that wait for a limit, that order is stored in the limits' wait lists. The loop below
  // requeues everything else by descending score.
  if (place === 'limited')
    for await (const fields of readWaitLists(redis, keys, queue, 'last'))
      returned += await requeueFields(redis, settings, origin, fields);
  for (;;) {
    const from = stayed;
    const fields = (await redis.command(
      'ZREVRANGE',
      deferredKey(keys, place, queue),
      from,
      from + CHUNK - 1,
    )) as string[];
    if (fields.length === 0) break;
    returned += await requeueFields(redis, settings, origin, fields, stays);
    // Mark the queue as having suspended messages but no worker, so that other processes look after them. Do that after
    // the first chunk already, because a stopping worker may be killed before it has read them all.
    if (from === 0 && stayed > 0) await commandEvenIfFull(redis, 'SADD', keys.unattended, queue);
  }
  for (let hasMore = place === 'limited'; hasMore;) hasMore = await DROP_WAIT_LISTS.run(redis, keys, queue);
  return returned;
}

/** Requeues these of a queue's waiting messages. @returns the number requeued */
export async function requeueFields(
  redis: RedisPort,
  { keys, prioritySteps }: PlaceSettings,
  { place, queue }: Origin,
  fields: readonly string[],
  stays: (message: Buffer, field: string) => boolean = () => false,
): Promise<number> {
  const owner = deferredKey(keys, place, queue);
  const entries = new EntryReader(redis, keys, new Bindings(redis, keys), prioritySteps);
  let returned = 0;
  for (let remaining = fields; remaining.length > 0;) {
    const report = await entries.read(remaining, place === 'parked' ? markRedelivered : unmarked);
    remaining = report.rest;
    const messages = report.restorable
      .filter(({ message, field }) => !stays(message, field))
      .map(({ field, lists, message, entry }) => ({
        field,
        list: lists[0] ?? keys.list(queue, 0),
        message,
        // A task may be rescheduled or replaced meanwhile. The caller then finds it again.
        expected: entry,
      }));
    returned += (await REQUEUE.run(redis, repeatable(keys), keys, { owner, to: 'front', messages })).count;
    // Remove the missing and invalid ones from `owner`, or the caller would find them forever. Invalid ones stay in
    // `unacked`, and the sweep makes dead letters of them. Do not remove the whole chunk: a worker that has just
    // started may already have fetched a requeued message and added it to the set again.
    const leftover = [...report.missing, ...report.unrestorable.map(({ field }) => field)];
    if (leftover.length > 0) await redis.command('ZREM', owner, ...leftover);
  }
  return returned;
}

/**
 * With `keepOrder`, a task retains its permit (its share of a concurrency limit) between attempts; see
 * lua/retained-permits.lua. This module finds retained permits whose task will never come back: the message was purged,
 * was run by a Python worker, or was lost with a worker that had acknowledged it early, or the paused job was canceled.
 * It also finds the queued messages of those that will.
 */
import { DEBOUNCE_PROPERTY } from '../debounce/debounced.ts';
import type { Found, PlaceSettings } from '../../../broker/places/place.ts';
import { Places } from '../../../broker/places/places.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import { CHECK_RETAINED, READ_AWAITED } from './scripts.ts';
import type { AwaitedMessage } from '../../../broker/base/waiting.ts';

/** A retry is usually among this many newest messages of a list, so they are searched first. */
const RECENT_MESSAGES = 1000;

export interface RetainedPermit {
  readonly id: string;
  /** Time at which the permit was retained. Distinguishes it from a permit that the same task retains later. */
  readonly since: string;
}

/**
 * Returns the job that now carries on the work of the task `id`, or null if the task is not a job or has finished. A
 * paused job has no message.
 */
export type JobLookup = (id: string) => Promise<{ readonly id: string; readonly isPaused: boolean } | null>;

/**
 * Returns the retained permits whose task has no message and is not a paused job.
 *
 * @param consumed - queues to search in addition to those recorded in the permits
 */
export async function abandonedPermits(
  redis: RedisPort,
  settings: PlaceSettings,
  consumed: readonly string[],
  currentJob: JobLookup,
): Promise<RetainedPermit[]> {
  const { keys } = settings;
  let missing = await CHECK_RETAINED.run(redis, keys, []);
  // Search Redis for the messages of these tasks. The search is not atomic, so it can miss a message that moves from
  // `unacked` back to its queue meanwhile. A message therefore counts as gone only after two searches.
  for (let search = 0; search < 2 && missing.length > 0; search += 1) {
    // A job that was resumed has a message under its new id.
    const jobs = await Promise.all(missing.map(({ id }) => currentJob(id)));
    const sought = missing.flatMap((permit, i) =>
      jobs[i]?.isPaused === true ? [] : [{ ...permit, messageId: jobs[i]?.id ?? permit.id }],
    );
    if (sought.length === 0) return [];
    const queues = [...new Set([...consumed, ...sought.map(({ escapedQueue }) => decodeURIComponent(escapedQueue))])];
    // Search everywhere except among the messages that wait for a limit. If a task's message waits there, its permit
    // (its reserved share of the limit) normally says so, and the task is not in `missing`. If the permit does not say
    // so, the message is blocked by its own task's permit. Treating it as gone releases the permit and unblocks it.
    const { found } = await new Places(redis, settings).find(
      sought.map(({ messageId }) => messageId),
      { queues, otherQueues: true, places: ['queued', 'arriving', 'held', 'parked'] },
    );
    // A debounced call that waits for its time has the id of the call that it replaced, but not its turn.
    const continuing = found.filter(
      ({ place, envelope }) => place !== 'parked' || !(DEBOUNCE_PROPERTY in envelope.properties),
    );
    const messages = new Map<string | null, Found>(continuing.map((message) => [message.taskId, message]));
    const located = sought.flatMap((permit) => {
      const message = messages.get(permit.messageId);
      return message !== undefined && 'field' in message ? [{ ...permit, field: message.field }] : [];
    });
    if (located.length > 0) await CHECK_RETAINED.run(redis, keys, located);
    missing = sought.filter(({ messageId }) => !messages.has(messageId));
  }
  return missing;
}

/** Returns the messages in the lists of `queues` for which a permit is retained. */
export async function awaitedMessages(
  redis: RedisPort,
  settings: PlaceSettings,
  queues: readonly string[],
  currentJob: JobLookup,
): Promise<AwaitedMessage[]> {
  const sought: string[] = [];
  let cursor = '0';
  do {
    const page = await READ_AWAITED.run(redis, settings.keys, cursor);
    const jobs = await Promise.all(page.ids.map((id) => currentJob(id)));
    sought.push(...page.ids.flatMap((id, i) => (jobs[i]?.isPaused === true ? [] : [jobs[i]?.id ?? id])));
    cursor = page.cursor;
  } while (cursor !== '0');
  if (sought.length === 0) return [];
  const places = new Places(redis, settings);
  const recent = await places.find(sought, { queues, places: ['queued'], maxCount: RECENT_MESSAGES });
  const { found } = recent.found.length > 0 ? recent : await places.find(sought, { queues, places: ['queued'] });
  return found.flatMap((message) =>
    message.place === 'queued' ? [{ ...message, task: String(message.envelope.headers['task']) }] : [],
  );
}

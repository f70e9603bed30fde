/** Finds the parked tasks that a test's worker is about to run. */
import type { Celeriac } from '../app/app.ts';
import type { ParkedMessage } from '../broker/places/place.ts';
import type { Places } from '../broker/places/places.ts';
import { statesWhileWaiting } from '../features/jobs/store/journal/ended-waits.ts';
import { waitsOf } from '../protocol/waits.ts';

/** Allows for Redis' clock, by which a wake-up makes a message due. */
const DUE_MARGIN_MS = 50;

/** Counts the parked messages that are due, and those that a wake-up will make due, because one of their waits has ended. */
export async function countDueTasks(app: Celeriac, places: Places, queues: readonly string[]): Promise<number> {
  const parked: ParkedMessage[] = [];
  for await (const message of places.scan({ queues, places: ['parked'] }))
    if (message.place === 'parked') parked.push(message);
  return (await Promise.all(parked.map((message) => isDue(app, message)))).filter(Boolean).length;
}

async function isDue(app: Celeriac, { dueAt, envelope, taskId, taskName }: ParkedMessage): Promise<boolean> {
  if (dueAt * 1000 <= Date.now() + DUE_MARGIN_MS) return true;
  const waits = waitsOf(envelope);
  const task = app.registry.find(taskName ?? '');
  if (waits === null || taskId === null || task === undefined) return false;
  // A job of a newer version stays parked, although its wait has ended.
  if ((waits.version ?? 1) > (task.options.version ?? 1)) return false;
  const ports = { backend: await app.backend(), config: app.config };
  return (
    (await statesWhileWaiting(ports, { id: taskId, headers: envelope.headers, mayBePaused: true }, waits)) === null
  );
}

/** Warns of the messages that a purge would delete although they are not due. */
import { scanEarly } from '../../broker/places/count.ts';
import { PausedQueues } from '../../broker/places/paused-queues.ts';
import { pluralize } from '../../util/values/pluralize.ts';
import type { OperationsPorts } from '../base/ports.ts';

/** Maximum number of messages that are read in each list. */
const MAX_EXAMINED = 100_000;

/** Returns null if the queue has none. A paused queue keeps them. */
export async function dueLaterNotice(
  { redis, settings: { keys, prioritySteps } }: OperationsPorts,
  queue: string,
): Promise<string | null> {
  if ((await new PausedQueues(redis, keys).get(queue)) !== null) return null;
  const scans = await Promise.all(
    prioritySteps.map((step) => scanEarly(redis, keys.list(queue, step), 'end', MAX_EXAMINED)),
  );
  const count = scans.reduce((sum, { early }) => sum + early, 0);
  const advice = 'A purge deletes such messages too, unless you pause the queue first.';
  const isComplete = scans.every((scan) => scan.isComplete);
  if (count === 0) return isComplete ? null : `Messages at the back of ${queue} may be due later. ${advice}`;
  const amount = `${isComplete ? '' : 'At least '}${pluralize(count, 'message')}`;
  return `${amount} in ${queue} ${count === 1 ? 'is' : 'are'} due later. ${advice}`;
}

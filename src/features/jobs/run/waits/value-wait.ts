/** The wait of `task.waitFor`, for a value that is sent to the job. */
import { TimeoutError } from '../../../../errors.ts';
import { setInterval } from '../../../../util/async/timers.ts';
import type { Journal } from '../journal/journal.ts';
import { decodeResult } from '../outcomes/step-result.ts';
import type { Activity } from '../tree/activity.ts';
import type { OpenWaits, Wait } from './open-waits.ts';

/** How often a run that has other work looks for an awaited value. */
const VALUE_POLL_MS = 500;

/** @throws TimeoutError if no value has come by `untilMs` */
export async function receiveValue(
  journal: Journal,
  waits: OpenWaits,
  { name, untilMs }: Pick<Wait, 'name' | 'untilMs'>,
  activity: Activity,
): Promise<unknown> {
  const watch = (onEnd: () => void): (() => void) => {
    let isWatched = true;
    const look = (text: string | undefined): void => {
      if (isWatched && text !== undefined) onEnd();
    };
    const timer = setInterval(() => void journal.readValue(name).then(look, () => undefined), VALUE_POLL_MS);
    return () => {
      isWatched = false;
      clearInterval(timer);
    };
  };
  for (;;) {
    const isOver = Date.now() >= (untilMs ?? Infinity);
    const text = await journal.readValue(name);
    // No worker may have been free at the deadline. A late value is left for the next wait of this name.
    if (text !== undefined && !(isOver && (await journal.hasComeAfter(name, untilMs ?? 0)))) return decodeResult(text);
    if (isOver) throw new TimeoutError(`step "${name}" has timed out while it waited for a value`);
    await waits.wait(activity, { name, kind: 'value', untilMs, watch });
  }
}

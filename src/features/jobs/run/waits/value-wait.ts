/** The wait of `task.waitFor`, for a value that is sent to the job. */
import { setInterval } from '../../../../util/async/timers.ts';
import type { Journal } from '../journal/journal.ts';
import type { StoredValue } from '../lists/stored-values.ts';
import { saveMarks } from '../outcomes/step-result.ts';
import { valueTimeout } from '../outcomes/timeouts.ts';
import type { Activity } from '../tree/activity.ts';
import type { OpenWaits } from './open-waits.ts';

/** How often a run that has other work looks for an awaited value. */
const VALUE_POLL_MS = 500;

export interface ValueWait {
  readonly untilMs: number | null;
  /** The encoded default, or undefined if the timeout throws. */
  readonly fallback: StoredValue | undefined;
}

/** Returns the encoded value. @throws TimeoutError */
export async function receiveValue(
  journal: Journal,
  waits: OpenWaits,
  { name, untilMs, fallback }: ValueWait & { readonly name: string },
  activity: Activity,
): Promise<string> {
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
    if (text !== undefined && !(isOver && (await journal.hasComeAfter(name, untilMs ?? 0))))
      return saveMarks(journal, name, { text });
    if (isOver) break;
    await waits.wait(activity, { name, kind: 'value', untilMs, watch });
  }
  if (fallback === undefined) throw valueTimeout(name);
  // This is written with the step's result, which reports an outage.
  journal.saveNote('received', name, false).catch(() => undefined);
  return saveMarks(journal, name, fallback);
}

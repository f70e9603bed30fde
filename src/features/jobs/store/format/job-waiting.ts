/** The part of a job's record that says what the job waits for between two runs. */
import type { SuspendedMessages } from '../../../../broker/places/suspended.ts';
import type { WaitingStep } from '../../../../protocol/waits.ts';
import { isObjectNotArray } from '../../../../util/values/objects.ts';
import { jsonOrNull } from '../../../../util/values/json-text.ts';

/** The waits of a job that no worker is running. */
export interface JobWaiting {
  /** The steps that wait. Of more than 100, those for values and times come first, and the rest is left out. Empty after a retry or a snooze, and once the only awaited value has come. */
  readonly steps: readonly WaitingStep[];
  /** The time at which the job runs again at the latest, in ISO 8601. Null if its waits have no end, or if a value has ended one. */
  readonly until: string | null;
}

export interface WaitingRecord extends JobWaiting {
  /** The queue and field of a suspended job's parked message. */
  readonly parked?: { readonly queue: string; readonly field: string };
}

/** Returns null for a missing or damaged record. */
export function parseWaiting(text: string | null | undefined): WaitingRecord | null {
  const record = jsonOrNull(text);
  return isObjectNotArray(record) && Array.isArray(record['steps']) ? (record as unknown as WaitingRecord) : null;
}

/** Makes a worker check a suspended job. Does nothing for any other job. */
export async function wakeJob(
  messages: SuspendedMessages,
  waiting: WaitingRecord | null | undefined,
  delaySeconds = 0,
): Promise<void> {
  if (waiting?.parked !== undefined)
    await messages.wakeOrMark(waiting.parked.queue, waiting.parked.field, delaySeconds);
}

/**
 * Decides which messages of a dead worker may have crashed it, from the state that the worker stored in Redis. A task
 * that was deliberately running alone (worker/gates/crash-isolation.ts) is the cause, and so is a message that was
 * being decoded (worker/consumer/decode-guard.ts). Otherwise every task that may have been running is suspected.
 *
 * No message is suspected if the worker was shutting down, or if it does not store its state (`celeriac migrate`, and
 * the first formats).
 */
import { addCrash, type ChangeCrashes } from '../../protocol/crashes.ts';
import { jsonOrNull } from '../../util/values/json-text.ts';

/** An isolation run: a task that is suspected of crashing workers runs while no other task may start. */
export interface IsolationRun {
  /** The `unacked` fields of all running tasks, beginning with the task that is suspected of crashing workers. */
  readonly running: readonly string[];
  /** True if no other task is running, including tasks that were acknowledged early. */
  readonly isAlone: boolean;
}

/**
 * The record that a worker keeps in its `member:<instance>` hash. If it dies, other workers use the record to decide
 * whether a task may have crashed it.
 */
export interface RunState {
  readonly state: 'runs' | 'stops';
  /** An `IsolationRun` as JSON while the worker runs a task that is suspected of crashing workers, otherwise ''. */
  readonly trial: string;
  /** The `unacked` field of a suspected message while the worker decodes it, otherwise ''. */
  readonly decoding: string;
}

export interface Blame {
  /**
   * The `unacked` field of the message that the dead worker was running in isolation, to test whether it causes
   * crashes. Undefined if there was none.
   */
  readonly isolatedField: string | undefined;
  /** Returns the function that updates the crash history of the message with this field. */
  readonly changeOf: (field: string) => ChangeCrashes;
}

/**
 * Determines which messages are suspected of crashing a worker.
 *
 * @param held - the number of the worker's unacknowledged messages
 * @returns null if no task can have caused the crash
 */
export function blame(
  { state, trial: json, decoding }: Partial<RunState>,
  instance: string,
  held: number,
): Blame | null {
  if (state !== 'runs') return null;
  if (decoding) {
    const change: ChangeCrashes = (before) => ({ ...addCrash(before, instance, 1), decoding: true });
    return { isolatedField: decoding, changeOf: (field) => (field === decoding ? change : (before) => before) };
  }
  // Invalid JSON counts as no isolation run, because throwing would keep the dead worker's messages from being requeued.
  const stored = jsonOrNull(json) as IsolationRun | null;
  const run = Array.isArray(stored?.running) ? stored : null;
  // `suspects` is the number of tasks that share the blame for this crash, and 1 means that the task is certainly the
  // cause. Use 1 only if the task is known to have run alone. Otherwise use at least 2, even if the worker had a single
  // unacknowledged message, because tasks that were acknowledged before they started may have been running too.
  const suspects = run?.isAlone === true ? 1 : Math.max(2, run?.running.length ?? held);
  return {
    isolatedField: run?.running[0],
    changeOf: (field) => (before) =>
      run === null || run.running.includes(field) ? addCrash(before, instance, suspects) : before,
  };
}

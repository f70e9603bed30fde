/**
 * Decides which messages of a dead worker may have crashed it, from the state that the worker stored in Redis. A task
 * that was deliberately running alone (worker/gates/crash-isolation.ts) is the cause. Otherwise every task that may
 * have been running is suspected.
 *
 * No message is suspected if the worker was shutting down, or if it does not store its state (celeriac 0.1.0, `celeriac
 * migrate`).
 */
import { addCrash, type ChangeCrashes } from '../../protocol/crashes.ts';

/** An isolation run: a task that is suspected of crashing workers runs while no other task may start. */
export interface IsolationRun {
  /** The `unacked` fields of all running tasks, beginning with the task that is suspected of crashing workers. */
  readonly running: readonly string[];
  /** True if no other task is running, including tasks that were acknowledged early. */
  readonly isAlone: boolean;
}

/** The fields of a worker's `member:<instance>` hash in Redis that `blame` reads. */
export interface RunState {
  readonly state: 'runs' | 'stops';
  /** An `IsolationRun` as JSON while the worker runs a task that is suspected of crashing workers, otherwise ''. */
  readonly trial: string;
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
export function blame({ state, trial: json }: Partial<RunState>, instance: string, held: number): Blame | null {
  if (state !== 'runs') return null;
  const run = parseIsolationRun(json);
  // A count of 1 identifies the task as the cause, so use at least 2 unless it is known to have run alone. Tasks that
  // were acknowledged early may have been running too, and `held` does not count them.
  const suspects = run?.isAlone === true ? 1 : Math.max(2, run?.running.length ?? held);
  return {
    isolatedField: run?.running[0],
    changeOf: (field) => (before) =>
      run === null || run.running.includes(field) ? addCrash(before, instance, suspects) : before,
  };
}

function parseIsolationRun(json = ''): IsolationRun | null {
  try {
    const run = JSON.parse(json) as IsolationRun | null;
    return Array.isArray(run?.running) ? run : null;
  } catch {
    // The field is empty or corrupt. Recovery must continue in both cases.
    return null;
  }
}

/**
 * Uses a dead worker's member record to decide which of its messages may have crashed it. A task that was running alone
 * in an isolation run (worker/gates/crash-isolation.ts) is the cause. Otherwise every task that may have been running
 * is a suspect.
 *
 * No message is a suspect if the worker was shutting down, or if it does not record its state (celeriac 0.1.0,
 * `celeriac migrate`).
 */
import { addCrash, type ChangeCrashes } from '../../protocol/crashes.ts';

/** An isolation run: a task that is suspected of crashing workers runs while no other task may start. */
export interface IsolationRun {
  /** The `unacked` fields of all running tasks. The suspect's field comes first. */
  readonly running: readonly string[];
  /** True if no other task is running, including tasks that were acknowledged early. */
  readonly isAlone: boolean;
}

/** The fields of a member's record that `blame` reads. */
export interface RunState {
  readonly state: 'runs' | 'stops';
  /** The current isolation run as JSON, or '' if there is none. */
  readonly trial: string;
}

export interface Blame {
  /** The `unacked` field of the message that was in an isolation run, if any. */
  readonly isolatedField: string | undefined;
  /** Returns the function that updates the crash history of the message with this field. */
  readonly changeOf: (field: string) => ChangeCrashes;
}

/**
 * Determines which messages are suspected of crashing a worker.
 *
 * @param held - the number of messages that the worker held
 * @returns null if no task can have caused the crash
 */
export function blame({ state, trial: json }: Partial<RunState>, instance: string, held: number): Blame | null {
  if (state !== 'runs') return null;
  const run = parseIsolationRun(json);
  // Unless the task ran alone, count at least two suspects. Tasks that were acknowledged early may have been running
  // too, and are not in `held`.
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

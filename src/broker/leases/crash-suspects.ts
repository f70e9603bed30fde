/**
 * Decides from a dead worker's record which of its messages are suspected of killing it. A task that was on trial alone
 * (worker/gates/crash-isolation.ts) is the killer. Otherwise every task that may have been running is a suspect.
 *
 * No message is suspected if the worker had been told to stop, or keeps no such notes (0.1.0, `celeriac migrate`).
 */
import { diedWith, type ChangeCrashes } from '../../protocol/crashes.ts';

/** The run of a suspected task, during which no other task starts. */
export interface Trial {
  /** The fields of all running tasks, the suspect's first. */
  readonly running: readonly string[];
  /** No other task runs, not even one that was acknowledged early. */
  readonly isAlone: boolean;
}

/** The fields of a member's record that `blame` reads. */
export interface LifeNotes {
  readonly state: 'runs' | 'stops';
  /** JSON of a Trial, or empty. */
  readonly trial: string;
}

export interface Blame {
  /** The field of the message that was on trial. */
  readonly tried: string | undefined;
  /** How to update the record of crashes in a held message. */
  readonly changeOf: (field: string) => ChangeCrashes;
}

/** @param held - how many messages the worker held. @returns null if no task can have caused the death */
export function blame({ state, trial: json }: Partial<LifeNotes>, instance: string, held: number): Blame | null {
  if (state !== 'runs') return null;
  const trial = readTrial(json);
  // At least two: tasks that were acknowledged early may have run beside a single held one.
  const suspects = trial?.isAlone === true ? 1 : Math.max(2, trial?.running.length ?? held);
  return {
    tried: trial?.running[0],
    changeOf: (field) => (before) =>
      trial === null || trial.running.includes(field) ? diedWith(before, instance, suspects) : before,
  };
}

function readTrial(json = ''): Trial | null {
  try {
    const trial = JSON.parse(json) as Trial | null;
    return Array.isArray(trial?.running) ? trial : null;
  } catch {
    // The field is empty or damaged. Neither may stop the recovery.
    return null;
  }
}

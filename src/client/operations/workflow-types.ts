/** Types for the result of `app.history.workflow(id)`. */
import type { HistoryState } from '../../history/record.ts';

/** Something that no source knows. */
export interface Unknown {
  readonly text: string;
  /** The setting that would provide it, if there is one. */
  readonly setting: string | null;
}

export interface WorkflowTask {
  readonly id: string;
  readonly name: string | null;
  /** Null if the task has not been sent, or no source knows it. */
  readonly state: HistoryState | null;
  /** False if the task is known only as one that follows others. */
  readonly isSent: boolean;
  /** Ids of the tasks that come directly before this one. */
  readonly after: readonly string[];
  readonly groupId: string | null;
  readonly worker: string | null;
  readonly queue: string | null;
  readonly exception: string | null;
  readonly note: string | null;
  /** True if the task has not succeeded, and waits for no other task. */
  readonly isBlocking: boolean;
}

export interface WorkflowChord {
  readonly groupId: string;
  readonly bodyId: string | null;
  /** Number of parts, or null if the result backend does not count them, or no longer does. */
  readonly size: number | null;
  /** Number of parts that the chord has counted as finished. Null if `size` is. */
  readonly finished: number | null;
  /** Number of parts that no source names. */
  readonly unidentified: number;
}

export interface Workflow {
  /** One sentence that says what the workflow waits for. */
  readonly summary: string;
  readonly tasks: readonly WorkflowTask[];
  readonly chords: readonly WorkflowChord[];
  readonly unknowns: readonly Unknown[];
  /** True if there are more tasks than are listed. Those that block the workflow are listed first. */
  readonly isTruncated: boolean;
}

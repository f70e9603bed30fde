/** Types for the result of `app.history.workflow(id)`. */
import type { HistoryState } from '../../features/history/record.ts';
import type { CountedPhrase } from '../base/counted-text.ts';

/** Something that no source knows. */
export interface Unknown {
  /** Says what is not known, and why. */
  readonly text: string;
  /** The numbers in `text` that count known tasks. */
  readonly counts?: readonly CountedPhrase[];
  /** The setting that would provide it, if there is one. */
  readonly setting: string | null;
}

/** One task of a workflow, which may not have been sent yet. */
export interface WorkflowTask {
  /** The task's id, as in `AsyncResult.id`. */
  readonly id: string;
  /** The task's registered name, if it is known. */
  readonly name: string | null;
  /** Null if no source has a state for the task. An unsent task can have one, such as an inherited `FAILURE`. */
  readonly state: HistoryState | null;
  /** False if the task is known only as one that follows others. */
  readonly isSent: boolean;
  /** Ids of the listed tasks that come directly before this one. */
  readonly after: readonly string[];
  /** The id of the group or chord header that the task belongs to, if it is known. */
  readonly groupId: string | null;
  /** The node name of the worker that had the task last, or null if none is known. */
  readonly worker: string | null;
  /** The task's queue, or null if it is not known. */
  readonly queue: string | null;
  /** The error of a failed task. */
  readonly exception: string | null;
  /** One sentence that explains a state which no event has reported, a revoke, or `hasFailedChord`. */
  readonly note: string | null;
  /** True if the task has not succeeded and waits for no other task, or if `hasFailedChord` is true. */
  readonly isBlocking: boolean;
  /** True if its first run was lost with its worker, and its chord has counted that as a failure. */
  readonly hasFailedChord: boolean;
}

/** How many of a chord's header tasks have finished. */
export interface WorkflowChord {
  /** The id of the group that is the chord's header. */
  readonly groupId: string;
  /**
   * The id of the task that runs after the header, or null if it is not known. If the body begins with a group, this is
   * one of its tasks.
   */
  readonly bodyId: string | null;
  /** Number of parts, or null if the result backend does not count them, or no longer does. */
  readonly size: number | null;
  /** Number of parts that the chord has counted as finished. Null if `size` is. */
  readonly finished: number | null;
  /** Number of parts that no source names. It is 0 if `size` is null. */
  readonly unidentified: number;
}

/** The tasks of a chain, group or chord, with their states and the order between them. */
export interface Workflow {
  /** Says what holds the workflow up, where it has failed, or that all its known tasks have finished. */
  readonly summary: string;
  /** The numbers in `summary`, each with what it counts. */
  readonly counts: readonly CountedPhrase[];
  /**
   * The graph's nodes: at most 500 tasks, each after those that it follows. The `after` field of each task gives its
   * edges.
   */
  readonly tasks: readonly WorkflowTask[];
  /** The progress of each chord in the workflow. */
  readonly chords: readonly WorkflowChord[];
  /** The information that is missing from this report, and the settings that would provide it. */
  readonly unknowns: readonly Unknown[];
  /** True if there may be more tasks than are listed. Those that have succeeded are left out first. */
  readonly isTruncated: boolean;
}

/** The interface through which operations read the task history. */
import type { Coverage } from '../../features/history/coverage.ts';
import type { TaskRecord } from '../../features/history/record.ts';
import type { WorkerProcess } from '../../features/history/roster.ts';

export interface Past {
  /** Returns a task as `history.list` shows it. */
  task(id: string): TaskRecord | undefined;
  tasks(): Iterable<TaskRecord>;
  /** The worker processes that a manager has seen, in the order in which they came online. */
  readonly workers: readonly WorkerProcess[];
  /** Absent if there is no history. */
  readonly coverage?: Coverage;
  /** True if events may be missing between the two times. Without `toMs`, the period lasts until now. */
  hasGap(fromMs: number, toMs?: number): boolean;
}

export const NO_PAST: Past = { task: () => undefined, tasks: () => [], workers: [], hasGap: () => true };

/** The states that are concluded from a task's absence. They follow a run without ending it. */
export const ABSENT_STATES: ReadonlySet<string> = new Set(['IGNORED', 'LOST', 'UNKNOWN']);

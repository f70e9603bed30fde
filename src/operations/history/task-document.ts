/** JSON representation of a past task, shared by `celeriac tasks --json` and the HTTP API. */
import type { HistoryState } from '../../features/history/record.ts';
import type { PastTask } from './history.ts';

export interface TaskDocument {
  readonly id: string;
  readonly name: string | null;
  readonly state: HistoryState;
  /** How the state is known, unless an event has reported it, or why the task is REVOKED. */
  readonly note: string | null;
  readonly time: string;
  readonly queue: string | null;
  readonly worker: string | null;
  readonly args: string | null;
  readonly kwargs: string | null;
  readonly scope?: Readonly<Record<string, string>>;
  readonly result: string | null;
  readonly exception: string | null;
  readonly traceback: string | null;
  readonly runtime: number | null;
  readonly retries: number;
  readonly eta: string | null;
  readonly root_id: string;
  readonly parent_id: string | null;
  readonly steps: readonly {
    state: HistoryState;
    time: string;
    worker: string;
    exception: string | null;
    is_derived: boolean;
    former_name: string | null;
  }[];
}

export function taskDocument(task: PastTask): TaskDocument {
  return {
    id: task.id,
    name: task.name ?? null,
    state: task.state,
    note: task.note ?? null,
    time: new Date(task.atMs).toISOString(),
    queue: task.queue ?? null,
    worker: task.worker,
    args: task.args ?? null,
    kwargs: task.kwargs ?? null,
    ...(task.scope && { scope: task.scope }),
    result: task.result ?? null,
    exception: task.exception ?? null,
    traceback: task.traceback ?? null,
    runtime: task.runtime ?? null,
    retries: task.retries ?? 0,
    eta: task.eta ?? null,
    root_id: task.rootId ?? task.id,
    parent_id: task.parentId ?? null,
    steps: task.steps.map(({ state, atMs, worker, exception = null, isDerived = false, name = task.name }) => ({
      state,
      time: new Date(atMs).toISOString(),
      worker,
      exception,
      is_derived: isDerived,
      former_name: name === task.name ? null : (name ?? null),
    })),
  };
}

/**
 * Recognizes a task that is marked as failed without a run, and cannot be rerun. Either its worker discarded it, or an
 * earlier task of its chain or chord failed, whose result its stored arguments lack.
 */
import { isDeepStrictEqual } from 'node:util';
import type { TaskRecord } from '../../features/history/record.ts';
import { exceptionRepr, failedPartOf, storedException } from '../../protocol/exceptions.ts';
import type { TaskMeta } from '../../protocol/result-meta.ts';
import { FAILURE } from '../../protocol/states.ts';
import { parseIso8601 } from '../../protocol/values/iso8601.ts';
import { withCommand } from '../../util/values/command-advice.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import { dropsIn } from '../health/reading/drops.ts';
import type { HistoryPorts } from './ports.ts';

export interface NeverRanPorts extends HistoryPorts {
  /** Returns the task's details from the recorded events. */
  readonly recorded: (taskId: string) => Promise<TaskRecord | undefined>;
  /** Returns the ids of the tasks that failed at about this time, the nearest first. */
  readonly failedAround: (atMs: number) => readonly string[];
}

const MAX_COMPARED = 20;
const MAX_NAMED = 3;

/** Explains a call that a worker without its task has taken, and of which no message is kept. Returns null for others. */
export async function whyDiscarded(ports: NeverRanPorts, id: string, stored: TaskMeta | null): Promise<string | null> {
  const recorded = await ports.recorded(id);
  const drop = dropsIn(recorded === undefined ? [] : [recorded]).find(({ reason }) => reason !== 'expired');
  // Python stores neither a parent nor a traceback, unlike for a task that raises or inherits this error.
  const isStored =
    stored?.status === FAILURE &&
    stored.parentId === null &&
    !stored.traceback &&
    storedException(stored.result)?.exc_type === 'NotRegistered';
  if (stored?.extra['args'] != null || (!isStored && (drop === undefined || recorded?.traceback !== undefined)))
    return null;
  return (
    `${drop?.worker ?? 'its worker'} did not have the task, and its message is gone. No setting makes a Python worker ` +
    'keep such a call. Deploy the task, and send the call again as a new task'
  );
}

/** Returns why the task did not run and which task to look at, or null if its result does not show that. */
export async function whyNeverRan(ports: NeverRanPorts, stored: TaskMeta): Promise<string | null> {
  if (hasWorker(stored)) return null;
  const error = storedException(stored.result);
  const part = error === null ? null : failedPartOf(exceptionRepr(error));
  if (part !== null) return `it waited for a chord whose part ${part} failed, so it never ran. Send the chord again`;
  // Only an extended result names the worker.
  if (textOrNull(stored.extra['name']) === null) return null;
  const reason = "it never ran, because an earlier task of its workflow failed, and it needs that task's result";
  const ids = await withSameFailure(ports, stored);
  if (ids.length === 0)
    return withCommand(`${reason}. Look for that task among the failed ones`, 'celeriac tasks list --state failure');
  const named = `${ids.slice(0, MAX_NAMED).join(', ')}${ids.length > MAX_NAMED ? ' and others' : ''}`;
  return `${reason}. See ${ids.length === 1 ? 'task' : 'tasks'} ${named}, which failed with this error at that time`;
}

function hasWorker({ extra }: TaskMeta): boolean {
  return textOrNull(extra['worker']) !== null;
}

/** The result does not name the task that failed, but it has a copy of that task's error and traceback. */
async function withSameFailure(ports: NeverRanPorts, { dateDone, result, traceback }: TaskMeta): Promise<string[]> {
  const doneAtMs = parseIso8601(dateDone ?? '')?.epochMs;
  const ids = doneAtMs === undefined ? [] : ports.failedAround(doneAtMs).slice(0, MAX_COMPARED);
  const metas = await (await ports.backend()).fetchMany(ids);
  return ids.filter((_, at) => {
    const meta = metas[at];
    if (meta === undefined || meta instanceof Error) return false;
    return hasWorker(meta) && meta.traceback === traceback && isDeepStrictEqual(meta.result, result);
  });
}

/**
 * Recognizes a task that is marked as failed without a run, and cannot be rerun. Either its worker discarded it, or an
 * earlier task of its chain or chord failed, whose result its stored arguments lack.
 */
import type { TaskRecord } from '../../features/history/record.ts';
import { exceptionRepr, failedPartOf, storedException } from '../../protocol/exceptions.ts';
import type { TaskMeta } from '../../protocol/result-meta.ts';
import { FAILURE } from '../../protocol/states.ts';
import { withCommand } from '../../util/values/command-advice.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import { dropsIn } from '../health/reading/drops.ts';
import { refusalAdvice } from '../state/advice.ts';
import { describeBlocker } from '../state/explain.ts';
import { why } from '../why/why.ts';
import { withSameFailure } from '../workflow/inherited-failure.ts';
import type { HistoryPorts } from './ports.ts';

export interface NeverRanPorts extends HistoryPorts {
  /** Returns the task's details from the recorded events. */
  readonly recorded: (taskId: string) => Promise<TaskRecord | undefined>;
}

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
export async function whyNeverRan(ports: NeverRanPorts, id: string, stored: TaskMeta): Promise<string | null> {
  if (hasWorker(stored)) return null;
  const error = storedException(stored.result);
  const part = error === null ? null : failedPartOf(exceptionRepr(error));
  if (part !== null) return `it waited for a chord whose part ${part} failed, so it never ran. Send the chord again`;
  // Only an extended result names the worker.
  if (textOrNull(stored.extra['name']) === null) return whyHeldUp(ports, id);
  const reason = "it never ran, because an earlier task of its workflow failed, and it needs that task's result";
  const ids = (await withSameFailure(ports, stored)).flatMap((meta) => (hasWorker(meta) && meta.taskId) || []);
  if (ids.length === 0)
    return withCommand(`${reason}. Look for that task among the failed ones`, 'celeriac tasks list --state failure');
  const named = `${ids.slice(0, MAX_NAMED).join(', ')}${ids.length > MAX_NAMED ? ' and others' : ''}`;
  return `${reason}. See ${ids.length === 1 ? 'task' : 'tasks'} ${named}, which failed with this error at that time`;
}

async function whyHeldUp(ports: NeverRanPorts, id: string): Promise<string | null> {
  // The search takes a while, which a bulk rerun must not spend on each task that is known to have run.
  if ((await ports.recorded(id)) !== undefined) return null;
  const { blockedBy, ...facts } = await why(ports, id);
  return blockedBy === undefined
    ? null
    : `it never ran, and is held up by ${describeBlocker(blockedBy)}. ${refusalAdvice({ ...facts, blockedBy }, 'rerun')}`;
}

function hasWorker({ extra }: TaskMeta): boolean {
  return textOrNull(extra['worker']) !== null;
}

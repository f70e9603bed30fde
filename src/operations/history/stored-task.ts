/** Adds what only the result backend knows to a task of the history. */
import type { Config } from '../../config/config.ts';
import { maskedTraceback, MAX_TEXT_LENGTH } from '../../features/history/changes.ts';
import { maskedText } from '../../util/values/masked-text.ts';
import type { TaskRecord } from '../../features/history/record.ts';
import type { TaskMeta } from '../../protocol/result-meta.ts';
import { pyRepr } from '../../protocol/values/python-repr.ts';
import { Fleet } from '../base/fleet.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { storedState } from '../state/stored-state.ts';
import { survey } from '../state/survey.ts';
import { QUIET_MS } from '../state/reconcile.ts';

/**
 * Describes a task that has no events and no kept failure, such as the body of a failed chord. Returns null if the
 * result backend has no state for it either.
 */
export async function unrecordedTask(ports: OperationsPorts, id: string): Promise<TaskRecord | null> {
  const [stored, past] = await Promise.all([storedState(ports, id), ports.past()]);
  if (stored.outcome === null && (stored.state ?? 'PENDING') === 'PENDING') return past.task(id) ?? null;
  const now = Date.now();
  // A result is stored before its event. Wait for the event, so that a task is not shown before it is listed.
  if (!past.hasGap(now) && Math.abs(now - (stored.doneAtMs ?? 0)) < QUIET_MS) return null;
  const verdict = (await survey(ports, await Fleet.open(ports), [id])).surveyed.get(id)?.verdict;
  if (verdict == null) return null;
  const { state, worker, note, reason } = verdict;
  const atMs = Math.round((state === stored.state ? stored.doneAtMs : null) ?? now);
  const { taskName: name, parentId, groupId } = stored;
  const exception = state === 'FAILURE' ? stored.exception : null;
  const facts = Object.entries({ name, parentId, groupId, exception, note, reason }).filter(([, fact]) => fact != null);
  const step = { state, atMs, worker: worker ?? '', isDerived: true, ...(exception !== null && { exception }) };
  return { ...Object.fromEntries(facts), id, state, atMs, worker, steps: [step] };
}

/** Adds the stored result or traceback, if the stored state is the task's. */
export function withStoredOutcome(task: TaskRecord, meta: TaskMeta | null, config: Config): TaskRecord {
  if (meta?.status !== task.state) return task;
  if (task.state === 'FAILURE')
    return meta.traceback ? { ...task, traceback: maskedTraceback(meta.traceback, config.celeriacSecretNames) } : task;
  if (config.celeriacHideArguments) return task;
  return { ...task, result: maskedText(pyRepr(meta.result), MAX_TEXT_LENGTH, config.celeriacSecretNames) };
}

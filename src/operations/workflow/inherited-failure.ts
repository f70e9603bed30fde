/** Finds the earlier task of a workflow whose failure is stored under the id of a task that has not run. */
import { isDeepStrictEqual } from 'node:util';
import type { SearchOptions } from '../../broker/places/search.ts';
import type { TaskRecord } from '../../features/history/record.ts';
import type { TaskMeta } from '../../protocol/result-meta.ts';
import { parseIso8601 } from '../../protocol/values/iso8601.ts';
import { pause } from '../../util/async/sleep.ts';
import type { Fleet } from '../base/fleet.ts';
import type { Past } from '../base/past.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { storedState } from '../state/stored-state.ts';
import { CONFIRM_AFTER_MS, survey, type Surveyed } from '../state/survey.ts';
import type { Blocker } from '../state/task-location.ts';
import { asBlocker, predecessorsOf } from './predecessors.ts';

/** Time within which a worker reports a failure and marks the rest of its chain as failed. */
const SAME_FAILURE_MS = 5000;
const MAX_COMPARED = 20;

/** Returns undefined if the task has run, or if nothing names the task before it. */
export async function failedBefore(
  ports: OperationsPorts,
  fleet: Fleet,
  search: SearchOptions,
  id: string,
  excerpt: Past,
): Promise<Blocker | undefined> {
  const { worker, isJob, parentId, doneAtMs, exception } = await storedState(ports, id);
  if (worker !== null || isJob || excerpt.task(id) !== undefined) return undefined;
  const { flags } = ports;
  // A discard erases the failure, which was the only sign of the run if its worker sends no events.
  if ((await flags.read('discarded', [id])).size > 0) return undefined;
  const before = await predecessorsOf(ports, fleet, search, id, excerpt);
  if (before?.blockedBy !== undefined) return before.blockedBy;
  const blockerWith = async (taskId: string): Promise<Blocker> =>
    asBlocker(ports, (await survey(ports, fleet, [taskId], search)).surveyed.get(taskId) as Surveyed);
  // The flag may be left from an earlier call with this id, so it counts only if the stored error is that of a purge.
  const purgedId = exception?.includes('purged') ? (await flags.read('after-purged', [id])).get(id) : undefined;
  if (purgedId !== undefined) return blockerWith(purgedId);
  // A Python worker keeps no message of a failed task. Recorded events show that this task has not run, and which one has.
  if (parentId !== null || doneAtMs === null || excerpt.coverage?.hasEvents !== true) return undefined;
  await pause(Math.min(CONFIRM_AFTER_MS, Math.max(0, doneAtMs + CONFIRM_AFTER_MS - Date.now())));
  const past = await ports.past();
  if (past.task(id) !== undefined || past.hasGap(doneAtMs - SAME_FAILURE_MS, doneAtMs)) return undefined;
  const [own] = await (await ports.backend()).fetchMany([id]);
  const same = own === undefined || own instanceof Error || !own.traceback ? [] : await withSameFailure(ports, own);
  const taskId = same.length === 1 ? same[0]?.taskId : null;
  return taskId == null ? undefined : blockerWith(taskId);
}

/** Returns the results of the tasks in the history that failed at about the same time, with the same error and traceback. */
export async function withSameFailure(ports: OperationsPorts, inherited: TaskMeta): Promise<TaskMeta[]> {
  const doneAtMs = parseIso8601(inherited.dateDone ?? '')?.epochMs ?? 0;
  const distance = ({ atMs }: TaskRecord): number => Math.abs(atMs - doneAtMs);
  const near = [...(await ports.past()).tasks()]
    .filter((task) => task.state === 'FAILURE' && distance(task) <= SAME_FAILURE_MS)
    .sort((a, b) => distance(a) - distance(b));
  const metas = await (await ports.backend()).fetchMany(near.slice(0, MAX_COMPARED).map(({ id }) => id));
  return metas
    .flatMap((meta) => (meta instanceof Error ? [] : meta))
    .filter(
      ({ traceback, result }) => traceback === inherited.traceback && isDeepStrictEqual(result, inherited.result),
    );
}

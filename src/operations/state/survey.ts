/** Collects the evidence and derives the states of many tasks at once. It searches only for those that need it. */
import { isSameVerdict } from '../../features/history/verdict.ts';
import { pause } from '../../util/async/sleep.ts';
import type { Fleet } from '../base/fleet.ts';
import { ABSENT_STATES } from '../base/past.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { queryTasks } from '../base/worker-reports.ts';
import { deriveState, type Verdict } from './derive.ts';
import { collectEvidence, type Evidence } from './evidence.ts';
import { storedStates } from './stored-state.ts';

export interface Surveyed {
  readonly evidence: Evidence;
  readonly verdict: Verdict | null;
}

/** Time for the last events of a task to reach the history, and for a message on the move to arrive. */
export const CONFIRM_AFTER_MS = 600;
/** Default number of messages to scan in each list. */
export const MAX_MESSAGES = 100_000;

export async function fullSearch(fleet: Fleet) {
  return { queues: await fleet.allQueues(), otherQueues: true, maxCount: MAX_MESSAGES };
}

/**
 * Returns the states of the tasks, and the time spent on searches in Redis. A task can move while the sources are asked
 * one after another, so a task that is newly found nowhere is searched for a second time, in all queues.
 * @param scope - `queues` are the queues to search, if the caller has listed them already
 */
export async function survey(
  ports: OperationsPorts,
  fleet: Fleet,
  taskIds: readonly string[],
  scope: { readonly maxCount?: number | undefined; readonly queues?: readonly string[] | undefined } = {},
): Promise<{ surveyed: Map<string, Surveyed>; searchMs: number }> {
  const result = { surveyed: new Map<string, Surveyed>(), searchMs: 0 };
  const pass = async (ids: readonly string[], isThorough: boolean): Promise<void> => {
    const past = await ports.past();
    const started = isThorough ? [] : ids.filter((id) => past.task(id)?.state === 'STARTED');
    // Only its message tells whether a task that does not run is new, retried or suspended.
    const reports = (await queryTasks(fleet, started)).all.filter(({ place }) => place === 'running');
    const known = { reports, stored: await storedStates(ports, ids) };
    const listed = new Set(known.reports.map(({ taskId }) => taskId));
    const mayRun = (id: string): boolean =>
      [null, 'FAILURE', 'REVOKED'].includes(known.stored.get(id)?.outcome ?? null);
    const open = ids.filter((id) => !listed.has(id) && mayRun(id));
    const consumed = open.length === 0 ? [] : await fleet.consumedQueues();
    const [recorded, startedAt] = [open.flatMap((id) => past.task(id)?.queue ?? []), performance.now()];
    const queues = scope.queues ?? [
      ...recorded,
      ...(isThorough && open.length > 0 ? await fleet.allQueues() : consumed),
    ];
    result.searchMs += performance.now() - startedAt;
    const search = { queues: [...new Set(queues)], otherQueues: true, maxCount: scope.maxCount ?? MAX_MESSAGES };
    const { all, searchMs } = await collectEvidence(ports, fleet, { ids: open, search, known });
    result.searchMs += searchMs;
    for (const evidence of all) result.surveyed.set(evidence.id, { evidence, verdict: deriveState(evidence) });
  };
  if (taskIds.length > 0) await pass(taskIds, false);
  const missed = [...result.surveyed].flatMap(([id, { verdict, evidence }]) =>
    verdict !== null && ABSENT_STATES.has(verdict.state) && !isSameVerdict(verdict, evidence.task) ? id : [],
  );
  if (missed.length === 0) return result;
  await pause(CONFIRM_AFTER_MS);
  await pass(missed, true);
  return result;
}

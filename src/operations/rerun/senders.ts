/**
 * Finds the failed tasks whose work another task repeats. A task that starts over sends its calls anew, so a bulk rerun
 * leaves out what it had sent before, directly or through others.
 */
import type { TaskRecord } from '../../features/history/record.ts';
import { awaitedCalls } from '../../features/jobs/store/access/children.ts';
import { jobKeys } from '../../features/jobs/store/format/keys.ts';
import { isChildId } from '../../protocol/child-ids.ts';
import { jobStoreOf } from '../base/ports.ts';
import { storedStates } from '../state/stored-state.ts';
import type { HistoryPorts } from './ports.ts';

export interface Senders {
  /** The tasks in their given order, except that each comes after its senders. */
  readonly order: readonly string[];
  /** Returns true if one of the task's senders is among `sent`, or has run again since the task failed. */
  isRepeated(taskId: string, sent: ReadonlySet<string>): boolean;
  /** Returns true if a step has called the task, and would no longer take its outcome. */
  isAbandoned(taskId: string): boolean;
}

export async function sendersOf(
  ports: HistoryPorts,
  ids: readonly string[],
  known: (id: string) => TaskRecord | undefined,
): Promise<Senders> {
  // Without events, only its result names the parent of a task that failed in Python.
  const unrecorded = ids.filter((id) => known(id) === undefined);
  const stored = await storedStates(ports, unrecorded);
  const senders = new Map(ids.map((id) => [id, ancestorsOf(id)]));
  const all = [...new Set([...senders.values()].flat())];
  const parents = new Set(ids.flatMap((id) => (isChildId(id) ? (parentOf(id) ?? []) : [])));
  const [rerunAt, replacedJobs, awaited] = await Promise.all([
    ports.flags.read('rerun', all),
    jobsThatRanAgain(ports, all),
    callsAwaitedBy(ports, [...parents]),
  ]);
  const order = new Set<string>();
  for (const [id, ancestors] of senders) {
    for (const ancestor of ancestors.toReversed()) if (senders.has(ancestor)) order.add(ancestor);
    order.add(id);
  }
  return {
    order: [...order],
    isRepeated(taskId, sent) {
      const failedAtMs = known(taskId)?.atMs ?? stored.get(taskId)?.doneAtMs ?? 0;
      return (senders.get(taskId) ?? []).some(
        (id) => sent.has(id) || replacedJobs.has(id) || Number(rerunAt.get(id)) > failedAtMs,
      );
    },
    isAbandoned: (taskId) => isChildId(taskId) && parentOf(taskId) !== undefined && !awaited.has(taskId),
  };

  function parentOf(id: string): string | undefined {
    return known(id)?.parentId ?? stored.get(id)?.parentId ?? undefined;
  }

  /** Returns the nearest first. The root is named even if the history lacks a task in between. */
  function ancestorsOf(id: string): string[] {
    const line = new Set([id]);
    // The loop also visits what it adds. A task can be its own parent, after a retry or a replacement.
    for (const each of line) line.add(parentOf(each) ?? id);
    return [...line.add(known(id)?.rootId ?? id)].slice(1);
  }
}

async function callsAwaitedBy({ backend, config }: HistoryPorts, parents: readonly string[]): Promise<Set<string>> {
  const awaited = new Set<string>();
  // One at a time, because a journal can be large.
  for (const id of parents) {
    const fields = await (await backend()).values.getFields(jobKeys(config).results(id));
    for (const call of awaitedCalls(fields)) awaited.add(call);
  }
  return awaited;
}

/** Returns the jobs that were restarted, or were resumed after a failure, which sends their failed calls anew. */
async function jobsThatRanAgain(ports: HistoryPorts, ids: readonly string[]): Promise<Set<string>> {
  const jobs = (await (await jobStoreOf(ports))?.read(ids)) ?? [];
  const again = jobs.filter(
    ({ record }) =>
      record !== null &&
      (record.restarts || record.restartedAs !== null || (record.endedAs === 'failed' && record.resumedAs !== null)),
  );
  return new Set(again.map(({ id }) => id));
}

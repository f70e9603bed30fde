/** Finds the calls that have ended without storing a result, although a suspended task waits for it. */
import type { Backend } from '../../../backend/backend.ts';
import type { TaskRecord } from '../../../features/history/record.ts';
import { openCalls } from '../../../features/jobs/store/access/children.ts';
import type { JobStore } from '../../../features/jobs/store/access/store.ts';
import { READY_STATES } from '../../../protocol/states.ts';
import type { OperationsPorts } from '../../base/ports.ts';
import { isDeadEnd, lacksOutcome } from '../../workflow/dead-end.ts';
import type { UnstoredResult } from '../symptoms.ts';
import { THRESHOLDS } from '../thresholds.ts';

export interface ResultPorts {
  readonly backend: Backend;
  readonly journals: Pick<JobStore, 'redis' | 'keys'>;
  /** Returns the ports for a search for this task. */
  readonly searchPorts: (id: string) => OperationsPorts;
}

interface Search {
  /** The end of the task to which the result applies. */
  readonly endMs: number;
  readonly nextMs: number;
  readonly isDeadEnd: boolean;
}

const MAX_READ_CHILDREN = 500;
/** A parent may also have sent tasks that it does not wait for, so the calls of this many are read to confirm it. */
const MAX_CONFIRMED_PARENTS = 10;
/** A search reads the queues, so one reading has only this many. */
const MAX_SEARCHES = 3;

export class UnstoredResults {
  /** The latest search for each call that has no outcome, by its id. */
  readonly #searches = new Map<string, Search>();

  /** Takes no command unless a child of a suspended task has ended. */
  async read(open: () => Promise<ResultPorts>, tasks: readonly TaskRecord[]): Promise<UnstoredResult[]> {
    const ended = endedChildren(tasks);
    if (ended.length === 0) return [];
    const { backend, journals, searchPorts } = await open();
    const metas = await backend.fetchMany(ended.map(({ id }) => id));
    const unstored = ended.filter(
      (_, at) => !(metas[at] instanceof Error || READY_STATES.has(metas[at]?.status ?? '')),
    );
    const ids = new Set(unstored.map(({ id }) => id));
    for (const id of this.#searches.keys()) if (!ids.has(id)) this.#searches.delete(id);
    // Calls that have replaced themselves must not use up the parents that are confirmed.
    const suspects = unstored.filter((call) => this.#isCertain(call) || this.#isDue(call));
    const parents = [...new Set(suspects.map(({ parentId }) => parentId))].slice(0, MAX_CONFIRMED_PARENTS);
    const calls = await Promise.all(parents.map((id) => openCalls(journals, id)));
    const awaitedIds = new Set(calls.flat().map(({ id }) => id));
    const awaited = suspects.filter(({ id }) => awaitedIds.has(id));
    for (const { id, atMs } of awaited.filter((call) => !this.#isCertain(call)).slice(0, MAX_SEARCHES)) {
      // A replacement that takes long is searched less and less often.
      const nextMs = Date.now() + Math.max(THRESHOLDS.chordCheckMs, (Date.now() - atMs) / 4);
      this.#searches.set(id, { endMs: atMs, nextMs, isDeadEnd: await isDeadEnd(searchPorts(id), id) });
    }
    return awaited.filter((call) => this.#isCertain(call));
  }

  #isCertain({ id, atMs, hasNoOutcome }: UnstoredResult): boolean {
    const search = this.#searches.get(id);
    return hasNoOutcome !== true || (search?.endMs === atMs && search.isDeadEnd);
  }

  #isDue({ id, atMs }: UnstoredResult): boolean {
    const search = this.#searches.get(id);
    return search?.endMs !== atMs || search.nextMs <= Date.now();
  }
}

/** Returns the children of suspended tasks that have ended a while ago, the latest first. */
function endedChildren(tasks: readonly TaskRecord[]): UnstoredResult[] {
  const suspended = new Set(tasks.flatMap(({ id, reason }) => (reason === 'suspended' ? id : [])));
  return tasks
    .flatMap(({ id, name = 'unknown', parentId = '', state, atMs: enteredMs, recordedAtMs = Infinity }) => {
      const hasNoOutcome = lacksOutcome(state);
      // No event reports IGNORED, so the last one is the start.
      const atMs = state === 'IGNORED' ? enteredMs : recordedAtMs;
      const hasEnded =
        (state === 'SUCCESS' || state === 'FAILURE' || hasNoOutcome) && Date.now() - atMs >= THRESHOLDS.resultMs;
      return hasEnded && suspended.has(parentId) ? [{ id, name, parentId, atMs, hasNoOutcome }] : [];
    })
    .sort((a, b) => b.atMs - a.atMs)
    .slice(0, MAX_READ_CHILDREN);
}

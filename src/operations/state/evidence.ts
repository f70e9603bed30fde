/**
 * Stage 1: collects what the sources say about tasks. It asks them in the order in which a task moves through them: the
 * broker's Redis, the workers, the result backend, and the history.
 */
import type { ArrivingMessage, DeferredMessage, Found, HeldMessage, QueuedMessage } from '../../broker/places/place.ts';
import { Places } from '../../broker/places/places.ts';
import type { SearchOptions, SearchProgress } from '../../broker/places/search.ts';
import { readPurged } from '../../features/history/purged-tasks.ts';
import type { TaskRecord } from '../../features/history/record.ts';
import type { Fleet } from '../base/fleet.ts';
import { NO_PAST, type Past } from '../base/past.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { nearestReport, queryTasks, type WorkerReport } from '../base/worker-reports.ts';
import { livenessOf, type Liveness } from './liveness.ts';
import { storedStates, type StoredState } from './stored-state.ts';

export interface Evidence extends Liveness {
  readonly id: string;
  readonly stored: StoredState;
  readonly report: WorkerReport | undefined;
  readonly message: Found | undefined;
  /** The lists that were not searched to their end. */
  readonly gaveUp: readonly SearchProgress[];
  /** When a message of the task was last purged, if that is remembered. On the clock of Redis. */
  readonly purgedAtMs: number | undefined;
  /** The task as the history shows it. */
  readonly task: TaskRecord | undefined;
  readonly past: Past;
}

interface Inquiry {
  /** The tasks to search for. */
  readonly ids: readonly string[];
  readonly search: SearchOptions;
  /** Data that the caller has read. Each task in `stored` gets evidence, even if it is not searched for. */
  readonly known?: { readonly stored: ReadonlyMap<string, StoredState>; readonly reports: readonly WorkerReport[] };
  /** For a single task: also asks celeriac workers what it waits for. */
  readonly isDetailed?: boolean;
  /** Replaces the whole history. Loading it takes time, so it is read only if it can change a task's location. */
  readonly excerpt?: () => Promise<Past>;
}

/** If a task has several messages, the one closest to running counts. */
const NEAREST_FIRST: readonly Found['place'][] = ['held', 'arriving', 'queued', 'limited', 'parked', 'dead-letter'];

export const isTaken = (message: Found | undefined): message is HeldMessage | ArrivingMessage =>
  message?.place === 'held' || message?.place === 'arriving';

export const isWaiting = (message: Found | undefined): message is QueuedMessage | DeferredMessage =>
  message?.place === 'queued' || message?.place === 'parked' || message?.place === 'limited';

export async function collectEvidence(
  ports: OperationsPorts,
  fleet: Fleet,
  { ids, search, known, isDetailed, excerpt }: Inquiry,
): Promise<{ all: Evidence[]; searchMs: number }> {
  const [{ redis, settings }, startedAt] = [ports, performance.now()];
  const { found = [], gaveUp = [] } = ids.length === 0 ? {} : await new Places(redis, settings).find(ids, search);
  const searchMs = performance.now() - startedAt;
  const sorted = NEAREST_FIRST.flatMap((place) => found.filter((message) => message.place === place));
  const messages = new Map(sorted.toReversed().map((message) => [message.taskId, message]));

  const unplaced = new Set(ids.filter((id) => !isWaiting(messages.get(id))));
  const { all: listed, replied } = await queryTasks(fleet, [...unplaced], isDetailed);
  const reports = [...(known?.reports ?? []), ...listed];
  // A task that no longer waits may have ended since the caller read its state.
  const unread = ids.filter((id) => unplaced.has(id) || !known?.stored.has(id));
  const states = new Map([...(known?.stored ?? []), ...(await storedStates(ports, unread))]);
  const purged = await readPurged(redis, ports.historyKeys, [...unplaced]);
  const isLocated = (id: string): boolean =>
    !unplaced.has(id) || nearestReport(reports, id) !== undefined || states.get(id)?.outcome === 'SUCCESS';
  const past = excerpt !== undefined && ids.every(isLocated) ? NO_PAST : await (excerpt ?? ports.past)();

  const all = [...states].map(([id, stored]) => {
    const [task, message, report] = [past.task(id), messages.get(id), nearestReport(reports, id)];
    const liveness = livenessOf(task, stored.startedBy, { past, fleet, replied, message });
    return { id, stored, report, message, gaveUp, purgedAtMs: purged.get(id), task, past, ...liveness };
  });
  return { all, searchMs };
}

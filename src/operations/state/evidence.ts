/** Collects the evidence for many tasks at once, and derives their states. Each source is asked only if needed. */
import type { Found } from '../../broker/places/place.ts';
import { Places } from '../../broker/places/places.ts';
import { HistoryKeys } from '../../features/history/keys.ts';
import { readPurged } from '../../features/history/purged-tasks.ts';
import { pause } from '../../util/async/sleep.ts';
import type { Fleet } from '../base/fleet.ts';
import { ABSENT_STATES } from '../base/past.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { storedStates } from './stored-state.ts';
import { deriveState, nearestMessage, type Evidence, type Verdict } from './derive.ts';
import { nearestReport, queryTasks } from '../base/worker-reports.ts';

export interface Surveyed {
  readonly evidence: Evidence;
  readonly verdict: Verdict | null;
}

/** Time for the last events of a task to reach the history, and for a message on the move to arrive. */
export const CONFIRM_AFTER_MS = 600;

export class Survey {
  /** Time spent on searches in Redis so far. */
  searchMs = 0;
  readonly #ports: OperationsPorts;
  readonly #fleet: Fleet;
  readonly #maxMessages: number;
  readonly #queues: readonly string[] | undefined;

  /**
   * @param maxMessages - maximum number of messages to scan in each list
   * @param queues - the queues to search, if the caller has listed them already
   */
  constructor(ports: OperationsPorts, fleet: Fleet, maxMessages: number, queues?: readonly string[]) {
    this.#queues = queues;
    this.#ports = ports;
    this.#fleet = fleet;
    this.#maxMessages = maxMessages;
  }

  /**
   * Returns the states of the tasks. A task can move while the sources are asked one after another, so a task that is
   * newly found nowhere is searched for a second time, in all queues.
   */
  async of(ids: readonly string[]): Promise<Map<string, Surveyed>> {
    if (ids.length === 0) return new Map();
    const first = await this.#collect(ids, false);
    const missed = [...first.values()].filter(
      ({ verdict, evidence: { id, past } }) =>
        verdict !== null && ABSENT_STATES.has(verdict.state) && verdict.note !== past.task(id)?.note,
    );
    if (missed.length === 0) return first;
    await pause(CONFIRM_AFTER_MS);
    const again = missed.map(({ evidence }) => evidence.id);
    return new Map([...first, ...(await this.#collect(again, true))]);
  }

  async #collect(ids: readonly string[], isThorough: boolean): Promise<Map<string, Surveyed>> {
    const [ports, fleet] = [this.#ports, this.#fleet];
    const before = await ports.past();
    const started = isThorough ? [] : ids.filter((id) => before.task(id)?.state === 'STARTED');
    const running = await queryTasks(fleet, started);
    const listed = new Set(running.all.map(({ taskId }) => taskId));
    const stored = await storedStates(ports, ids);
    const open = ids.filter((id) => {
      const outcome = stored.get(id)?.outcome ?? null;
      return !listed.has(id) && (outcome === null || outcome === 'FAILURE' || outcome === 'REVOKED');
    });
    const recordedQueues = open.flatMap((id) => before.task(id)?.queue ?? []);
    const { messages, isSearchComplete } = await this.#search(open, recordedQueues, isThorough);
    const unplaced = open.filter(
      (id) => !messages.get(id)?.some(({ place }) => place !== 'held' && place !== 'arriving'),
    );
    const others = await queryTasks(fleet, unplaced);
    for (const [id, state] of await storedStates(ports, unplaced)) stored.set(id, state);
    const purged = await readPurged(ports.redis, new HistoryKeys(ports.settings.keys), unplaced);
    const past = await ports.past();
    const reports = [...running.all, ...others.all];
    return new Map(
      [...stored].map(([id, state]) => {
        const evidence: Evidence = {
          id,
          stored: state,
          report: nearestReport(reports, id),
          replied: others.replied,
          message: nearestMessage(messages.get(id) ?? []),
          isSearchComplete,
          purgedAtMs: purged.get(id),
          fleet,
          past,
        };
        return [id, { evidence, verdict: deriveState(evidence) }];
      }),
    );
  }

  async #search(
    ids: readonly string[],
    recordedQueues: readonly string[],
    isThorough: boolean,
  ): Promise<{ messages: Map<string, Found[]>; isSearchComplete: boolean }> {
    const messages = new Map<string, Found[]>();
    if (ids.length === 0) return { messages, isSearchComplete: true };
    const [{ redis, settings }, fleet] = [this.#ports, this.#fleet];
    const consumed = await fleet.consumedQueues();
    const startedAt = performance.now();
    const queues = this.#queues ?? [
      ...new Set([...recordedQueues, ...(isThorough ? await fleet.allQueues() : consumed)]),
    ];
    const search = { queues, otherQueues: true, maxCount: this.#maxMessages };
    const { found, gaveUp } = await new Places(redis, settings).find(ids, search);
    this.searchMs += performance.now() - startedAt;
    for (const message of found)
      messages.set(message.taskId ?? '', [...(messages.get(message.taskId ?? '') ?? []), message]);
    return { messages, isSearchComplete: gaveUp.length === 0 };
  }
}

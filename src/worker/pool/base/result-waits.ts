/**
 * Watches the runs that wait in `get()`. Such a run keeps its slot, so enough of them leave none for the tasks that they
 * wait for.
 *
 * Differs from Celery, whose `assert_will_not_block` (result.py, 5.6.3) refuses the call.
 */
import type { Logger } from '../../../log.ts';
import { isBuiltinTask } from '../../../protocol/builtin-tasks.ts';
import { setTimeout } from '../../../util/async/timers.ts';
import type { Request } from '../../request/request.ts';
import type { WorkerState } from '../../request/state.ts';

/** A run counts as blocked once none of its waits has begun or ended for this long. */
const BLOCKED_MS = 5000;
const CHECK_MS = 500;
/** A worker whose tasks wait for other workers can be blocked again and again. */
const WARNING_INTERVAL_MS = 600_000;
const REMEDY = 'Use task.call(name, signature), which frees the slot while it waits, or a chain or chord';

export interface ResultWaitsPorts {
  readonly state: Pick<WorkerState, 'active' | 'blockedBy'>;
  readonly logger: Logger;
  readonly slots: () => number;
  readonly queueSlots: Readonly<Record<string, number>> | undefined;
}

export class ResultWaits {
  readonly #ports: ResultWaitsPorts;
  readonly #waits = new Map<Request, { readonly count: number; readonly changedAt: number }>();
  readonly #warnedTasks = new Set<string>();
  #warnedAt = -Infinity;
  #isCheckDue = false;

  constructor(ports: ResultWaitsPorts) {
    this.#ports = ports;
  }

  /** Records that a wait of the run has begun (1) or ended (-1). */
  count(request: Request, change: number): void {
    const { task } = request.headers;
    if (isBuiltinTask(task)) return;
    const count = (this.#waits.get(request)?.count ?? 0) + change;
    if (count > 0) this.#waits.set(request, { count, changedAt: performance.now() });
    else this.#waits.delete(request);
    this.#checkSoon();
    if (this.#warnedTasks.has(task)) return;
    this.#warnedTasks.add(task);
    this.#ports.logger.warn(
      `Task ${task} waits for a result with get(), and keeps its slot meanwhile. If such calls fill all slots, the worker runs nothing else. ${REMEDY}`,
      request.logFields,
    );
  }

  #checkSoon(): void {
    if (this.#isCheckDue || this.#waits.size === 0) return;
    this.#isCheckDue = true;
    setTimeout(() => this.#check(), CHECK_MS).unref();
  }

  #check(): void {
    const { state, logger, slots, queueSlots = {} } = this.#ports;
    const now = performance.now();
    // A killed child reports no end of its waits.
    for (const request of this.#waits.keys()) if (!state.active.has(request)) this.#waits.delete(request);
    this.#isCheckDue = false;
    this.#checkSoon();
    const blocked = [...this.#waits].flatMap(([request, { changedAt }]) =>
      now - changedAt < BLOCKED_MS ? [] : request,
    );
    const full = [
      { of: 'this worker', size: slots(), runs: blocked },
      ...Object.entries(queueSlots).map(([queue, size]) => ({
        of: `queue "${queue}"`,
        size,
        runs: blocked.filter(({ delivery }) => delivery.queue === queue),
      })),
    ].find(({ size, runs }) => runs.length >= size);
    state.blockedBy = full?.runs[0]?.headers.task;
    if (full === undefined || now - this.#warnedAt < WARNING_INTERVAL_MS) return;
    this.#warnedAt = now;
    const names = [...new Set(full.runs.map(({ headers }) => headers.task))].join(', ');
    logger.error(
      `Every slot of ${full.of} waits in get(), in calls of ${names}. They cannot end unless another worker runs the tasks that they wait for. ${REMEDY}`,
    );
  }
}

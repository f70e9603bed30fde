/**
 * Lets a run that only waits for its children stay in memory while other tasks use its slot, which saves a suspension and a
 * replay. Such a *lender* reclaims a slot before it goes on, ahead of all reserved requests.
 *
 * A lender may hold a lock or limiter of the app, for which the tasks in all slots then wait. Three rules prevent that deadlock:
 *
 * - A wait ends only once its run has a slot, so the code after it takes no lock without one.
 * - The last free slot stays free for as long as the run would have kept its own, for a lock that is held across a quick call.
 * - Code beside a wait runs without a slot. If it starts a step, it takes the slot of a run that is between its steps.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { isChildId } from '../../protocol/child-ids.ts';
import { HOLD_MS, IDLE_MS } from '../../protocol/waits.ts';
import { runHooksOf } from '../../tasks/trace.ts';
import { setTimeout } from '../../util/async/timers.ts';
import { elapsedMsOf, timeLimitsOf } from '../pool/base/time-limits.ts';
import type { Request } from '../request/request.ts';
import type { WorkerState } from '../request/state.ts';
import type { TaskType } from '../request/task-type.ts';

const MAX_LENDERS = 2000;
/** How long after its last call a run may lend in a busy worker, whose queue delays the child. */
const BUSY_HOLD_MS = 5000;
/** Each run has the whole time limit, so a suspension would have renewed it. A run lends only within this share. */
const SHARE_OF_TIME_LIMIT = 0.01;
/** A step starts without a free slot if no lender has got one for this long, because it may hold what all slots wait for. */
const DEADLOCK_MS = 5000;

export interface LendingPorts {
  readonly state: Pick<WorkerState, 'active' | 'lenders'>;
  readonly hasFreeSlot: () => boolean;
  /** Returns false while the worker stops, or isolates a task. */
  readonly isAllowed: () => boolean;
  /** Returns true while new messages arrive. */
  readonly isBusy: () => boolean;
  readonly hasMemory: () => boolean;
  /** Called when a slot has become free. */
  readonly changed: () => void;
}

export class Lending {
  readonly #ports: LendingPorts;
  readonly #lenders: Set<Request>;
  readonly #reclaims = new Map<Request, PromiseWithResolvers<void> & { readonly since: number }>();
  /** The tasks with code beside their waits, and when that last needed a slot. */
  readonly #sideCode = new Map<TaskType, number>();
  /** Set for `IDLE_MS` after a run has lent its slot. */
  #latest: { readonly type: TaskType; readonly timer: NodeJS.Timeout } | undefined;
  #grantedAt = 0;

  constructor(ports: LendingPorts) {
    // The tasks that start in a lent slot must not inherit the lender's async context.
    this.#ports = { ...ports, changed: AsyncLocalStorage.bind(ports.changed) };
    this.#lenders = ports.state.lenders;
  }

  /** Frees the run's slot, unless it has lent it already. Returns false if the run may not, or no longer, wait in memory. */
  lend(request: Request, waitedMs: number): boolean {
    const { isBusy, hasMemory, changed } = this.#ports;
    if (!this.#mayLend(request)) return false;
    const { type } = request;
    const isBrief = waitedMs < (isBusy() ? BUSY_HOLD_MS : HOLD_MS);
    if (this.#lenders.has(request)) {
      const isRecent = (time = -Infinity): boolean => performance.now() - time < HOLD_MS;
      // While runs of its task are leaving a limiter's queue, this one is probably in it. Its suspension would block that queue.
      return (
        isRecent(this.#sideCode.get(type)) || (isBrief && isRecent(this.#reclaims.get(request)?.since ?? Infinity))
      );
    }
    // Such a run lends only in place of its suspension. Otherwise a whole backlog would enter that queue.
    if (this.#sideCode.has(type) && waitedMs < IDLE_MS) return false;
    if (!isBrief || this.#lenders.size >= MAX_LENDERS || !hasMemory()) return false;
    this.#lenders.add(request);
    clearTimeout(this.#latest?.timer);
    const timer = setTimeout(() => {
      this.#latest = undefined;
      changed();
    }, IDLE_MS);
    this.#latest = { type, timer };
    changed();
    return true;
  }

  /** Returns undefined if the run has a slot now. */
  reclaim(request: Request, before: 'end of wait' | 'step'): Promise<void> | undefined {
    if (!this.#lenders.has(request)) return undefined;
    const since = performance.now();
    if (before === 'step') this.#sideCode.set(request.type, since);
    if (this.#ports.hasFreeSlot()) {
      this.takeBack(request);
      return undefined;
    }
    const { promise } = this.#reclaims.getOrInsertComputed(request, () => ({ ...Promise.withResolvers(), since }));
    if (before === 'step') this.#displace(request, since);
    return promise;
  }

  /** Gives the free slots to the lenders that wait for one. */
  grant(): void {
    if (this.#reclaims.size === 0) return;
    for (const request of this.#reclaims.keys()) {
      if (!this.#ports.hasFreeSlot()) return;
      this.takeBack(request);
    }
  }

  /** Counts the run in a slot again, even if none is free. */
  takeBack(request: Request): void {
    if (!this.#lenders.delete(request)) return;
    this.#grantedAt = performance.now();
    this.#reclaims.get(request)?.resolve();
    this.#reclaims.delete(request);
  }

  /** Returns true if the request must not start in the last free slot. The child of another task may, since a lender needs it. */
  keepsLastSlotFrom({ id, type }: Request): boolean {
    return this.#latest !== undefined && this.#lenders.size > 0 && (type === this.#latest.type || !isChildId(id));
  }

  /** A permit is not lent, and a child may need it. */
  #mayLend(request: Request): boolean {
    const { hard, soft } = timeLimitsOf(request);
    const maxMs = Math.min(hard ?? Infinity, soft ?? Infinity) * 1000 * SHARE_OF_TIME_LIMIT;
    const isHeld = request.isRunning && !request.isAcknowledged && request.delivery.permit === null;
    return isHeld && elapsedMsOf(request) < maxMs && this.#ports.isAllowed();
  }

  /** Makes a run outside its steps a lender, and gives its slot to this one. Tries again until this one has a slot. */
  #displace(request: Request, since: number): void {
    if (!this.#reclaims.has(request)) return;
    this.#sideCode.set(request.type, performance.now());
    const idle = [...this.#ports.state.active].find(
      (other) =>
        !this.#lenders.has(other) &&
        (runHooksOf(other.controller.context)?.isBetweenSteps ?? other.type === request.type) &&
        this.#mayLend(other),
    );
    if (idle !== undefined) this.#lenders.add(idle);
    if (idle !== undefined || performance.now() - Math.max(since, this.#grantedAt) > DEADLOCK_MS)
      this.takeBack(request);
    else setTimeout(() => this.#displace(request, since), IDLE_MS);
  }
}

/**
 * Defines the ordered checks ("gates") that a request passes before it starts.
 *
 * A gate either lets the request continue or takes over its message: it ends the task without a run
 * (`Settlement.settle`), or leaves the message waiting in Redis. A message that is delivered again passes all gates
 * again. For a task without options, each gate is one synchronous check.
 */
import type { Delivery } from '../../broker/holding/delivery.ts';
import type { Background } from '../../util/async/background.ts';
import type { DebounceGate } from '../../features/admission/worker/debounce-gate.ts';
import type { LimitGate } from '../../features/admission/worker/limit-gate.ts';
import type { PythonLocks } from '../../features/admission/worker/python-locks.ts';
import type { RateLimits } from '../gates/rate-limits.ts';
import type { UniqueGate } from '../../features/admission/worker/unique-gate.ts';
import type { JobGate } from '../../features/jobs/worker/job-gate.ts';
import { LATER, type GateResult } from '../request/gate-result.ts';
import type { Request } from '../request/request.ts';
import type { WorkerState } from '../request/state.ts';
import type { CleanupHooks } from '../settling/features.ts';
import { exceedsCrashLimit } from '../settling/poison.ts';
import type { Settlement } from '../settling/settle.ts';
import type { ReceivedReporter } from '../reporting/task-received.ts';
import type { TaskObserver } from '../reporting/task-observer.ts';

export interface GatesPorts {
  readonly state: WorkerState;
  readonly settlement: Pick<Settlement, 'settle'>;
  readonly cleanupHooks: CleanupHooks;
  readonly arrivals: ReceivedReporter;
  readonly observer: TaskObserver | undefined;
  readonly background: Background;
  /** Undefined without a result backend. */
  readonly jobs: JobGate | undefined;
  /** Returns the check that enforces the `unique` task option, or undefined if no task has that option. */
  readonly unique: () => UniqueGate | undefined;
  /** Returns the check that enforces the limits shared by all workers, or undefined if no task or queue has limits. */
  readonly limits: () => LimitGate | undefined;
  readonly rateLimits: RateLimits;
  /** Limits a `map` or `starmap` to the items that its permit covers. */
  readonly planMapStep: (request: Request) => GateResult;
  readonly debounce: Pick<DebounceGate, 'received' | 'begin'>;
  readonly pythonLocks: Pick<PythonLocks, 'starting'>;
  /** The `celeriac_max_crashes` setting. */
  readonly maxCrashes: number;
  /**
   * Given IDs of worker processes that were considered dead, returns those that turned out to be alive and so did not
   * crash.
   */
  readonly outlived: (instances: readonly string[]) => Promise<string[]>;
  readonly park: (delivery: Delivery, etaSeconds: number) => Promise<void>;
  /** Adds the request to those waiting for a free slot (`Dispatcher.reserve`). */
  readonly reserve: (request: Request) => void;
  /** Called when an asynchronous check of a request has finished, which lowers `Gates.pending`. */
  readonly onDecided: () => void;
}

export class Gates {
  readonly #onArrival: readonly ((request: Request) => GateResult | typeof LATER)[] = [
    (request) => this.#ports.jobs?.complete(request) ?? true,
    (request) => this.#ports.debounce.received(request),
    (request) => this.#checkOnArrival(request),
    (request) => request.hasFutureEta || this.#hasRoomUnderRateLimit(request),
    (request) => this.#reportReceived(request),
    (request) => !request.hasFutureEta || this.#waitForEta(request),
    (request) => this.#takeUniqueKey(request),
    (request) => this.#ports.limits()?.admit(request) ?? true,
    (request) => this.#waitForRateLimit(request),
  ];

  // After the checks above, the request waits for a pool slot (dispatcher.ts). The checks below run once it has one.

  readonly #withSlot: readonly ((request: Request) => GateResult)[] = [
    // This comes first, because the other gates must see the message of the latest debounced call.
    (request) => this.#ports.debounce.begin(request),
    (request) => this.#checkBeforeStart(request),
    (request) => this.#jobMayStart(request),
    (request) => this.#checkCrashLimit(request),
    (request) => this.#ports.limits()?.appliesTo(request) !== true || this.#ports.planMapStep(request),
    (request) => this.#ports.unique()?.begin(request) ?? true,
    (request) => this.#ports.pythonLocks.starting(request),
    // Check again for a revoke or expiry, which may have happened while the checks above waited for Redis.
    (request) => this.#checkBeforeStart(request),
  ];

  readonly #ports: GatesPorts;
  readonly #pending = new Set<Promise<void>>();

  constructor(ports: GatesPorts) {
    this.#ports = ports;
  }

  /** The number of received requests that are waiting for a check in Redis. Each may need a slot shortly. */
  get pending(): number {
    return this.#pending.size;
  }

  /**
   * Runs the checks for a newly received request and, if it passes, queues it for a free slot. Returns a promise only
   * if a check is asynchronous.
   */
  admit(request: Request): Promise<void> | undefined {
    for (let gate; (gate = this.#onArrival[request.gatesPassed]) !== undefined;) {
      request.gatesPassed += 1;
      const gateResult = gate(request);
      if (gateResult === true) continue;
      if (gateResult === false) this.#ports.cleanupHooks.left(request);
      return gateResult instanceof Promise ? this.#awaitDecision(request, gateResult) : undefined;
    }
    this.#ports.reserve(request);
    return undefined;
  }

  /**
   * Called with the decision of a check that postponed it by returning `LATER`. Runs the remaining checks if the
   * request passed.
   */
  resume(request: Request, passes: boolean): void {
    const { cleanupHooks, background } = this.#ports;
    if (!passes) {
      cleanupHooks.left(request);
      return;
    }
    const pending = this.admit(request);
    if (pending !== undefined) background.run('admitting a task', pending);
  }

  /** Runs the remaining checks for a request that has been assigned a slot. Returns true if the task may start. */
  mayStart(request: Request, from = 0): GateResult {
    for (let at = from, gate; (gate = this.#withSlot[at]) !== undefined; at += 1) {
      const gateResult = gate(request);
      if (gateResult === false) return false;
      if (gateResult !== true) return gateResult.then((passes) => passes && this.mayStart(request, at + 1));
    }
    return true;
  }

  /**
   * Ends a revoked or expired request in the background, without running it. The request must neither have a slot nor
   * be queued for one.
   */
  discard(request: Request, reason: 'revoked' | 'expired'): void {
    this.#finishInBackground(
      request,
      'ending a task',
      this.#ports.settlement.settle(request, { kind: 'discarded', reason }),
    );
  }

  isRevokedOrExpired(request: Request): boolean {
    return this.#discardReason(request) !== null;
  }

  /** Resolves when no request is waiting for a check in Redis. */
  async idle(): Promise<void> {
    while (this.#pending.size > 0) await Promise.allSettled(this.#pending);
  }

  #awaitDecision(request: Request, gateResult: Promise<boolean>): Promise<void> {
    const decide = (passes: boolean): void => {
      this.#pending.delete(pending);
      this.resume(request, passes);
      this.#ports.onDecided();
    };
    const pending: Promise<void> = gateResult.then(decide, (error: unknown) => {
      decide(false);
      throw error;
    });
    this.#pending.add(pending);
    return pending;
  }

  /**
   * Finishes `step` in the background, then runs the cleanup hooks. The request no longer needs a slot, so the worker
   * can fetch other messages meanwhile.
   */
  #finishInBackground(request: Request, what: string, step: Promise<void>): typeof LATER {
    const { background, cleanupHooks } = this.#ports;
    background.run(
      what,
      step.finally(() => cleanupHooks.left(request)),
    );
    return LATER;
  }

  /** Returns the reason why a task must be discarded (revoked or expired), or null if it may run. */
  #discardReason(request: Request): 'revoked' | 'expired' | null {
    if (request.isRevoked || this.#ports.state.isRevoked(request.headers)) return 'revoked';
    return request.isExpired ? 'expired' : null;
  }

  #checkOnArrival(request: Request): true | typeof LATER {
    const { id, delivery } = request;
    request.isRevoked ||= this.#ports.state.queuedRevokes?.has(id, delivery.decode(), delivery.queue) === true;
    const reason = this.#discardReason(request);
    if (reason === null) return true;
    this.#ports.arrivals.discarded(request, reason);
    this.discard(request, reason);
    return LATER;
  }

  #checkBeforeStart(request: Request): GateResult {
    const reason = this.#discardReason(request);
    return reason === null || this.#ports.settlement.settle(request, { kind: 'discarded', reason }).then(() => false);
  }

  /**
   * Requeues the message if too many tasks of its type already wait for `rate_limit`. This must run before the task
   * acquires a unique key or a share of a limit.
   */
  #hasRoomUnderRateLimit(request: Request): GateResult {
    // A task with a shared limit waits for its token in Redis instead, where it keeps its position.
    if (this.#ports.limits()?.appliesTo(request) === true) return true;
    return this.#ports.rateLimits.requeueIfFull(request)?.then(() => false) ?? true;
  }

  #reportReceived(request: Request): true {
    this.#ports.arrivals.received(request);
    return true;
  }

  /**
   * Leaves a message in Redis until its ETA. Differs from Celery, where it waits in memory: here it does not count
   * against the prefetch and survives this worker.
   */
  #waitForEta(request: Request): GateResult | typeof LATER {
    // Do not store a task with the `unique` option in Redis yet. It must first acquire its unique key, so that
    // duplicates are recognized while it waits for its ETA. The next check does that, and then postpones the message
    // itself.
    if (request.type.definition.options.unique !== undefined) return true;
    const parked = this.#ports.park(request.delivery, Number(request.etaMs) / 1000);
    return this.#finishInBackground(request, 'parking a message', parked);
  }

  #takeUniqueKey(request: Request): GateResult {
    const unique = request.type.definition.options.unique === undefined ? undefined : this.#ports.unique();
    return unique?.enter(request) ?? true;
  }

  #waitForRateLimit(request: Request): true | typeof LATER {
    const { observer, rateLimits } = this.#ports;
    request.delivery.markSorted();
    observer?.reserved(request);
    return rateLimits.admit(request);
  }

  /** A job starts unless it is paused, cancelled, or continued under another id. */
  #jobMayStart(request: Request): GateResult {
    const { jobs } = this.#ports;
    if (jobs?.isJob(request) !== true) return true;
    request.acksLate = request.type.jobsAckLate;
    return jobs.mayStart(request);
  }

  #checkCrashLimit(request: Request): GateResult {
    const { crashes } = request;
    if (crashes === null || !exceedsCrashLimit(crashes, this.#ports.maxCrashes)) return true;
    return this.#ports.outlived(crashes.alone).then(async (alive) => {
      if (alive.length === 0) await this.#ports.settlement.settle(request, { kind: 'poison', crashes });
      else {
        // The task seemed to have crashed too many workers, but some of those (`alive`) were only wrongly considered
        // dead. Remove them from the message's crash history, and requeue the message instead of failing the task.
        request.takeAck();
        await request.delivery.requeue({ ...crashes, alone: crashes.alone.filter((each) => !alive.includes(each)) });
      }
      return false;
    });
  }
}

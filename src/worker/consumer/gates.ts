/**
 * The gates that a request passes before it starts, in their one order. A gate lets the request go on, or deals with its
 * message: it ends the task (`Settlement.settle`) or leaves the message in Redis. A message that comes back from Redis passes
 * all gates again. For a task without options each gate is one check, and no promise is made.
 */
import type { Delivery } from '../../broker/holding/delivery.ts';
import type { Background } from '../../util/async/background.ts';
import type { LimitGate } from '../gates/limit-gate.ts';
import type { PythonLocks } from '../gates/python-locks.ts';
import type { RateLimits } from '../gates/rate-limits.ts';
import type { UniqueGate } from '../gates/unique-gate.ts';
import type { JobGate } from '../jobs/job-gate.ts';
import { LATER, type Passage } from '../request/gate-result.ts';
import type { Request } from '../request/request.ts';
import type { WorkerState } from '../request/state.ts';
import type { Keepers } from '../settling/cleanup-hooks.ts';
import { kills } from '../settling/poison.ts';
import type { Settlement } from '../settling/settle.ts';
import type { Arrivals } from '../reporting/task-received.ts';
import type { TaskObserver } from '../reporting/task-observer.ts';

export interface GatesPorts {
  readonly state: WorkerState;
  readonly settlement: Pick<Settlement, 'settle'>;
  readonly keepers: Keepers;
  readonly arrivals: Arrivals;
  readonly observer: TaskObserver | undefined;
  readonly background: Background;
  /** Undefined without a result backend. */
  readonly jobs: JobGate | undefined;
  /** Undefined if no task is unique. */
  readonly unique: () => UniqueGate | undefined;
  /** Undefined if no task or queue has limits. */
  readonly limits: () => LimitGate | undefined;
  readonly rateLimits: RateLimits;
  readonly pythonLocks: Pick<PythonLocks, 'starting'>;
  /** `celeriac_max_crashes` */
  readonly maxCrashes: number;
  /** Which of these instances lost their lease but lived on. */
  readonly outlived: (instances: readonly string[]) => Promise<string[]>;
  readonly park: (delivery: Delivery, etaSeconds: number) => Promise<void>;
  /** Queues the request for a slot: `Dispatcher.reserve`. */
  readonly reserve: (request: Request) => void;
  /** `asking` has decreased. */
  readonly answered: () => void;
}

export class Gates {
  readonly #onArrival: readonly ((request: Request) => Passage | typeof LATER)[] = [
    (request) => this.#ports.jobs?.complete(request) ?? true,
    (request) => this.#arrivesAlive(request),
    (request) => request.isForLater || this.#hasRoomUnderRateLimit(request),
    (request) => this.#announce(request),
    (request) => !request.isForLater || this.#waitForEta(request),
    (request) => this.#takeUniqueKey(request),
    (request) => this.#ports.limits()?.admit(request) ?? true,
    (request) => this.#waitForRateLimit(request),
  ];

  // Between the two lists the request waits for a slot (dispatcher.ts).

  readonly #withSlot: readonly ((request: Request) => Passage)[] = [
    (request) => this.#isAlive(request),
    (request) => this.#jobMayStart(request),
    (request) => this.#isHarmless(request),
    (request) => this.#ports.unique()?.begin(request) ?? true,
    (request) => this.#ports.pythonLocks.starting(request),
    // The gates above may have waited for Redis.
    (request) => this.#isAlive(request),
  ];

  readonly #ports: GatesPorts;
  readonly #asking = new Set<Promise<void>>();

  constructor(ports: GatesPorts) {
    this.#ports = ports;
  }

  /** The number of requests for which a gate is asking Redis. Each may need a slot in a moment. */
  get asking(): number {
    return this.#asking.size;
  }

  /** Takes a request through the gates before the slot. Returns a promise only if a gate does. */
  admit(request: Request): Promise<void> | undefined {
    for (let gate; (gate = this.#onArrival[request.gatesPassed]) !== undefined;) {
      request.gatesPassed += 1;
      const passage = gate(request);
      if (passage === true) continue;
      if (passage === false) this.#ports.keepers.left(request);
      return passage instanceof Promise ? this.#awaitAnswer(request, passage) : undefined;
    }
    this.#ports.reserve(request);
    return undefined;
  }

  /** The answer of a gate that said `LATER`. */
  resume(request: Request, passes: boolean): void {
    const { keepers, background } = this.#ports;
    if (!passes) {
      keepers.left(request);
      return;
    }
    const pending = this.admit(request);
    if (pending !== undefined) background.run('admitting a task', pending);
  }

  /** Takes a request that has a slot through the remaining gates. */
  mayStart(request: Request, from = 0): Passage {
    for (let at = from, gate; (gate = this.#withSlot[at]) !== undefined; at += 1) {
      const passage = gate(request);
      if (passage === false) return false;
      if (passage !== true) return passage.then((passes) => passes && this.mayStart(request, at + 1));
    }
    return true;
  }

  /** Ends a request that has no slot and waits for none. */
  discard(request: Request, reason: 'revoked' | 'expired'): void {
    this.#leaveAfter(request, 'ending a task', this.#ports.settlement.settle(request, { kind: 'discarded', reason }));
  }

  isDead(request: Request): boolean {
    return this.#causeOfDeath(request) !== null;
  }

  /** Resolves when no gate is asking Redis. */
  async idle(): Promise<void> {
    while (this.#asking.size > 0) await Promise.allSettled(this.#asking);
  }

  #awaitAnswer(request: Request, passage: Promise<boolean>): Promise<void> {
    const answer = (passes: boolean): void => {
      this.#asking.delete(asking);
      this.resume(request, passes);
      this.#ports.answered();
    };
    const asking: Promise<void> = passage.then(answer, (error: unknown) => {
      answer(false);
      throw error;
    });
    this.#asking.add(asking);
    return asking;
  }

  /** For a message that needs no slot any more: the worker may take others while Redis answers. */
  #leaveAfter(request: Request, what: string, step: Promise<void>): typeof LATER {
    const { background, keepers } = this.#ports;
    background.run(
      what,
      step.finally(() => keepers.left(request)),
    );
    return LATER;
  }

  /** The one definition of a dead task. */
  #causeOfDeath(request: Request): 'revoked' | 'expired' | null {
    if (request.isRevoked || this.#ports.state.isRevoked(request.headers)) return 'revoked';
    return request.isExpired ? 'expired' : null;
  }

  #arrivesAlive(request: Request): true | typeof LATER {
    const reason = this.#causeOfDeath(request);
    if (reason === null) return true;
    this.#ports.arrivals.dead(request, reason);
    this.discard(request, reason);
    return LATER;
  }

  #isAlive(request: Request): Passage {
    const reason = this.#causeOfDeath(request);
    return reason === null || this.#ports.settlement.settle(request, { kind: 'discarded', reason }).then(() => false);
  }

  /** Comes before the gates that give a request anything, because its message may go back to its list. */
  #hasRoomUnderRateLimit(request: Request): Passage {
    return this.#ports.rateLimits.leaveInList(request)?.then(() => false) ?? true;
  }

  #announce(request: Request): true {
    this.#ports.arrivals.received(request);
    return true;
  }

  /** Differs from Celery: the message waits in Redis, not in memory, so it takes no prefetch and outlives this worker. */
  #waitForEta(request: Request): Passage | typeof LATER {
    // A unique task has its key while it waits, so its gate parks it.
    if (request.type.definition.options.unique !== undefined) return true;
    const parked = this.#ports.park(request.delivery, Number(request.etaMs) / 1000);
    return this.#leaveAfter(request, 'parking a message', parked);
  }

  #takeUniqueKey(request: Request): Passage {
    const unique = request.type.definition.options.unique === undefined ? undefined : this.#ports.unique();
    return unique?.enter(request) ?? true;
  }

  #waitForRateLimit(request: Request): true | typeof LATER {
    const { observer, rateLimits } = this.#ports;
    observer?.reserved(request);
    return rateLimits.admit(request);
  }

  /** A job starts unless it is paused, cancelled, or continued under another id. */
  #jobMayStart(request: Request): Passage {
    const { jobs } = this.#ports;
    if (jobs?.isJob(request) !== true) return true;
    request.acksLate = request.type.jobsAckLate;
    return jobs.mayStart(request);
  }

  #isHarmless(request: Request): Passage {
    const { crashes } = request;
    if (crashes === null || !kills(crashes, this.#ports.maxCrashes)) return true;
    return this.#ports.outlived(crashes.alone).then(async (living) => {
      if (living.length === 0) await this.#ports.settlement.settle(request, { kind: 'poison', crashes });
      else {
        // Some workers that were taken for dead are alive, so the message goes back without those deaths.
        request.isAcknowledged = true;
        await request.delivery.requeue({ ...crashes, alone: crashes.alone.filter((each) => !living.includes(each)) });
      }
      return false;
    });
  }
}

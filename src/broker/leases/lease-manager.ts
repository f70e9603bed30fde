/**
 * Keeps the lease of this process. Until the first message a timer renews it, since a blocked event loop has nothing to lose.
 * Then a thread takes over. This class starts the thread, sends it a beat from the event loop and passes on its reports. If
 * the thread is late, because it failed or Redis refuses its connection, the timer renews over the main thread's connection.
 *
 * The thread renews while the event loop is blocked. If the beat stops for longer than the limit, it ends the process.
 */
import { Worker } from 'node:worker_threads';
import type { Logger } from '../../log.ts';
import type { RedisOptions } from '../../redis/base/options.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { RedisTarget } from '../../redis/address/url.ts';
import { siblingModule } from '../../util/system/sibling-module.ts';
import { setInterval, setTimeout } from '../../util/async/timers.ts';
import { LeaseRenewal, type LeaseKeys, type LeaseReport, type LeaseTerms } from './lease-renewal.ts';

export interface LeaseConnection {
  readonly target: RedisTarget;
  readonly options: RedisOptions;
}

/** A thread that stands in for a worker whose event loop is blocked: its module's URL, and structured-clone data for it. */
export interface LeaseDeputy {
  readonly module: string;
  readonly data: unknown;
}

/** What the thread is started with; structured-clone data. */
export interface LeaseThreadData extends LeaseTerms {
  readonly connection: LeaseConnection;
  readonly intervalSeconds: number;
  /** [0]: a counter that the event loop raises. */
  readonly beat: Int32Array;
  readonly blockLimitSeconds: number;
  readonly deputy: LeaseDeputy | undefined;
}

export type LeaseOrder = { readonly kind: 'update'; readonly lease: LeaseKeys } | { readonly kind: 'stop' };

export interface LeaseKeeperOptions {
  /** For renewals without the thread. */
  readonly redis: RedisPort;
  /** How the thread reaches Redis. */
  readonly connection: LeaseConnection;
  readonly logger: Logger;
  readonly keys: LeaseTerms['keys'];
  readonly leaseSeconds: number;
  readonly intervalSeconds: number;
  readonly loopBlockLimitSeconds: number;
  /** Started by the thread when the loop is blocked, and ended when it is not. */
  readonly deputy?: LeaseDeputy | undefined;
  readonly onLost: (fields: readonly string[]) => void;
  readonly onMembershipLost: (instance: string) => void;
  /** The lease had run out by this machine's clock, and is renewed. */
  readonly onRenewedLate: () => void;
  /** Renewals begin to fail, or work again. */
  readonly onRenewal: (isFailing: boolean) => void;
}

const BEAT_MS = 500;
/** A thread that ran for this long had started successfully. */
const STARTED_MS = 60_000;
/** The thread's young generation. It allocates only a few objects every few seconds. */
const YOUNG_MEBIBYTES = 1;
/** The thread is late after this many intervals. Three intervals fit into a lease. */
const LATE_AFTER = 1.5;

export class LeaseKeeper {
  readonly #options: LeaseKeeperOptions;
  readonly #beat = new Int32Array(new SharedArrayBuffer(4));
  readonly #confirmed = new BigInt64Array(new SharedArrayBuffer(8));
  #sureUntilMs = 0;
  /** Renews from the main thread. */
  #renewal: LeaseRenewal | undefined;
  #renewalTimer: NodeJS.Timeout | undefined;
  #thread: Worker | undefined;
  /** The last failure that was logged. A system that refuses one thread refuses the next ones too. */
  #told: string | undefined;
  #timer: NodeJS.Timeout | undefined;
  #lease: LeaseKeys | undefined;
  #stopping = false;
  #isFailing = false;
  /** Why the thread has no connection; null: no try has failed since it had one. */
  #connectionFailure: string | null = null;
  /** The log was told that the timer renews for a thread without a connection. */
  #isStandingIn = false;

  constructor(options: LeaseKeeperOptions) {
    this.#options = options;
  }

  /** Whether the lease still runs by this machine's clock. If not, other members may be recovering this one. */
  get isLeaseSure(): boolean {
    const now = Date.now();
    // This is called several times for each message, so the shared memory is read only when the cached time is over.
    if (now >= this.#sureUntilMs)
      this.#sureUntilMs = Number(Atomics.load(this.#confirmed, 0)) + this.#options.leaseSeconds * 1000;
    return now < this.#sureUntilMs;
  }

  /** Redis has confirmed a lease that was requested at this time (Unix milliseconds); 0 for no lease. */
  confirm(askedAtMs: number): void {
    Atomics.store(this.#confirmed, 0, BigInt(askedAtMs));
    this.#sureUntilMs = 0;
  }

  start(lease: LeaseKeys): void {
    this.#lease = lease;
    const renewal = new LeaseRenewal(this.#options.redis, this.#terms(lease), (report) => {
      if (!this.#stopping) this.#onReport(report);
    });
    this.#renewal = renewal;
    this.#renewLater(renewal, this.#options.intervalSeconds * 1000);
  }

  /** Starts the thread. Call it before a task can block the event loop. Idempotent. */
  renewInThread(): void {
    if (this.#timer !== undefined || this.#lease === undefined || this.#stopping) return;
    this.#timer = setInterval(() => Atomics.add(this.#beat, 0, 1), BEAT_MS);
    this.#timer.unref();
    this.#spawn(this.#lease);
  }

  #renewLater(renewal: LeaseRenewal, delayMs: number): void {
    if (this.#stopping) return;
    this.#renewalTimer = setTimeout(() => void this.#renewUnlessThreadDoes(renewal), delayMs);
    this.#renewalTimer.unref();
  }

  async #renewUnlessThreadDoes(renewal: LeaseRenewal): Promise<void> {
    const intervalMs = this.#options.intervalSeconds * 1000;
    // Negative if the clock was set back.
    const ageMs = Math.abs(Date.now() - Number(Atomics.load(this.#confirmed, 0)));
    const untilLateMs = LATE_AFTER * intervalMs - ageMs;
    if (this.#thread !== undefined && this.#connectionFailure === null && untilLateMs > 0) {
      this.#renewLater(renewal, untilLateMs);
      return;
    }
    // In an outage both connections are down, and the main thread's connection logs that.
    if (this.#connectionFailure !== null && this.#options.redis.isReady)
      this.#tellOfStandingIn(this.#connectionFailure);
    await renewal.renew();
    this.#renewLater(renewal, intervalMs);
  }

  #tellOfStandingIn(failure: string): void {
    if (this.#isStandingIn) return;
    this.#isStandingIn = true;
    const { logger, leaseSeconds } = this.#options;
    logger.warn(
      `The lease thread cannot connect to Redis: ${failure}. Until it can, the main thread renews the lease, and a task that blocks the event loop for ${leaseSeconds} s may run twice`,
    );
  }

  #terms(lease: LeaseKeys): LeaseTerms {
    const { keys, leaseSeconds } = this.#options;
    return { keys, lease, leaseSeconds, confirmed: this.#confirmed };
  }

  update(lease: LeaseKeys): void {
    this.#lease = lease;
    if (this.#renewal !== undefined) this.#renewal.lease = lease;
    this.#order({ kind: 'update', lease });
  }

  async stop(): Promise<void> {
    const thread = this.#thread;
    this.#stopping = true;
    clearTimeout(this.#renewalTimer);
    clearInterval(this.#timer);
    if (thread === undefined) return;
    const exited = new Promise<void>((resolve) => thread.once('exit', () => resolve()));
    this.#order({ kind: 'stop' });
    const timer = setTimeout(() => void thread.terminate(), 2000);
    await exited;
    clearTimeout(timer);
  }

  #order(order: LeaseOrder): void {
    this.#thread?.postMessage(order);
  }

  #spawn(lease: LeaseKeys): void {
    const { connection, intervalSeconds, deputy } = this.#options;
    const workerData: LeaseThreadData = {
      ...this.#terms(lease),
      ...{ connection, intervalSeconds, deputy, beat: this.#beat },
      blockLimitSeconds: Math.ceil(this.#options.loopBlockLimitSeconds),
    };
    const startedAt = Date.now();
    let thread: Worker;
    try {
      thread = new Worker(siblingModule('./lease-thread', import.meta.url), {
        workerData,
        name: 'celeriac-lease',
        resourceLimits: { maxYoungGenerationSizeMb: YOUNG_MEBIBYTES },
      });
    } catch (error) {
      // Node's permission model, or a limit of the system.
      this.#goOnWithoutThread(error);
      return;
    }
    this.#thread = thread;
    thread.unref();
    thread.on('message', (report: LeaseReport) => this.#onReport(report));
    let failure: unknown;
    thread.on('error', (error) => (failure = error));
    thread.on('exit', () => {
      this.#thread = undefined;
      if (Date.now() - startedAt > STARTED_MS) this.#told = undefined;
      if (!this.#stopping) this.#goOnWithoutThread(failure);
    });
  }

  /** The timer renews meanwhile, or other members would recover the holds. The thread is started again after a pause. */
  #goOnWithoutThread(error: unknown): void {
    const { logger, leaseSeconds, intervalSeconds } = this.#options;
    if (this.#told !== String(error)) {
      this.#told = String(error);
      logger.critical(
        `The lease thread failed. Until another one runs, a task that blocks the event loop for ${leaseSeconds} s may run twice`,
        { error },
      );
    }
    const lease = this.#lease as LeaseKeys;
    void this.#renewal?.renew();
    setTimeout(() => this.#stopping || this.#spawn(this.#lease ?? lease), intervalSeconds * 1000).unref();
  }

  #onReport(report: LeaseReport): void {
    // A report about a former instance of this process is outdated.
    if ('instance' in report && report.instance !== this.#lease?.instance) return;
    switch (report.kind) {
      case 'lost':
        this.#options.onLost(report.fields);
        break;
      case 'membership-lost':
        this.#options.onMembershipLost(report.instance);
        break;
      case 'renewed-late':
        this.#options.onRenewedLate();
        break;
      case 'trouble':
        if (!this.#isFailing) this.#options.logger.warn(`Lease renewal: ${report.message}`);
        this.#setFailing(true);
        break;
      case 'renewing':
        this.#setFailing(false);
        break;
      case 'connection':
        this.#connectionFailure = report.failure;
        if (report.failure !== null || !this.#isStandingIn) break;
        this.#isStandingIn = false;
        this.#options.logger.info('The lease thread is connected to Redis, and renews the lease again');
        break;
    }
  }

  #setFailing(isFailing: boolean): void {
    if (isFailing === this.#isFailing) return;
    this.#isFailing = isFailing;
    this.#options.onRenewal(isFailing);
  }
}

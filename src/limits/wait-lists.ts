/**
 * The worker's side of the limits that apply across all workers. It checks whether received messages may start, and
 * takes waiting messages once their limits allow it. All counters and wait lists are in Redis (scripts.ts).
 *
 * A worker that releases a permit first tries to start the next message itself. If it cannot, it notifies the other
 * workers through pub/sub, so that they do not have to poll.
 */
import type { StartedEntry, Waiting } from '../broker/base/waiting.ts';
import { AnsweredCalls } from '../broker/holding/idempotent-calls.ts';
import type { Delivery } from '../broker/holding/delivery.ts';
import type { PlaceSettings } from '../broker/places/place.ts';
import type { Logger } from '../log.ts';
import type { RedisPort, SubscriberPort } from '../redis/base/port.ts';
import { Gathering } from '../util/async/coalescer.ts';
import { sleep } from '../util/async/sleep.ts';
import { restoreLimits, type Allowance } from './limit-config.ts';
import { foreignConsumers } from './python-consumers.ts';
import { ADMIT, MOVE_ON, START, type Applicant, type Verdict } from './scripts.ts';
import { slotOf, Slots, type SlotsOptions } from './permits.ts';

export interface LinesOptions extends Pick<SlotsOptions, 'lost'> {
  readonly redis: RedisPort;
  readonly subscriber: SubscriberPort;
  readonly settings: PlaceSettings;
  readonly logger: Logger;
  /** Returns the worker's current instance id. */
  readonly instance: () => string;
  /** Returns the queues that the worker currently consumes. */
  readonly queues: () => readonly string[];
  /** Returns the number of free slots in this worker. */
  readonly free: () => number;
  /** Returns how many more messages this worker may prefetch while they wait for a slot. */
  readonly ahead: () => number;
  /** Returns the maximum number of messages that the worker can take now, for each registered task name. */
  readonly wanted: () => Record<string, number>;
  /**
   * Returns true if no worker at all can run a task that is not registered in this worker. Returns false while task
   * discovery is still in progress.
   */
  readonly isNobodys: (queue: string, task: string) => boolean;
  /** Names of the limits that were removed from this worker's code. */
  readonly ended: readonly string[];
  /** The configs of this worker's task and queue limits, by limit name. */
  readonly allowances?: ReadonlyMap<string, Allowance>;
  /** The queues that use fair scheduling (`fairBy`). */
  readonly fairQueues: readonly string[];
  /** The queues that have a backlog list, which exposes the number of waiting messages to tools that use LLEN. */
  readonly shownQueues: readonly string[];
  readonly isLimited: (task: string, queue: string) => boolean;
  /** Called when a poll of the wait lists did not start any message. */
  readonly declined: () => void;
  /** Called when a waiting message may be able to start in this worker, so that the worker polls the wait lists. */
  readonly look: () => void;
}

export interface Admission extends Applicant {
  readonly delivery: Delivery;
  /**
   * Called with true if the message starts in this worker now. Called with false if it waits in Redis, or if this
   * worker no longer holds it.
   */
  readonly answer: (starts: boolean) => void;
}

const MAX_BATCH = 200;
/**
 * After a message had to wait for a limit, further messages of the same task are expected to wait too, for this long.
 */
const REFUSED_MS = 2000;
/** After a message had to wait in Redis because the worker had no free slot, prefetching is paused for this long. */
const FULL_MS = 5000;
/** Delay before other workers are notified. Wait lists that open during this time share one notification. */
const TELL_MS = 10;
/** Minimum interval between polls of rate-limited wait lists. At high rates, each poll starts several messages. */
const LEAST_PAUSE_MS = 10;
/** Maximum interval between polls of the wait lists, in case the worker has missed a notification. */
const LONGEST_PAUSE_MS = 5000;

export class Lines implements Waiting {
  readonly slots: Slots;
  readonly #options: LinesOptions;
  readonly #calls: AnsweredCalls;
  readonly #closed = new AbortController();
  readonly #admissions = new Gathering<Admission>(MAX_BATCH, (batch) => this.#admitAll(batch));
  /** Maps the name of each task that recently hit a limit to the time until which its messages are expected to wait. */
  readonly #refused = new Map<string, number>();
  /**
   * Names of waiting tasks that no worker can run. The next poll takes their messages, so that they fail as
   * unregistered.
   */
  #nobodys: readonly string[] = [];
  #slotNumber = 0;
  #admitting = 0;
  #sorting = 0;
  #sorted: ReadonlySet<string>;
  #fullUntil = 0;
  #dueAt = 0;
  /** True if this worker has opened a wait list and has not notified the other workers. */
  #hasUntoldOpening = false;
  #isTelling = false;

  constructor(options: LinesOptions) {
    this.#options = options;
    this.#sorted = new Set(options.fairQueues);
    const { redis, settings, logger, instance } = options;
    const closed = this.#closed.signal;
    this.#calls = new AnsweredCalls({ redis, keys: settings.keys, logger, instance: instance(), closed });
    this.slots = new Slots({ ...options, calls: this.#calls, opened: (names) => this.#opened(names) });
  }

  get dueAt(): number {
    return this.#dueAt;
  }

  get room(): number {
    return this.#options.free() - this.#admitting;
  }

  get sorted(): ReadonlySet<string> {
    return this.#sorted;
  }

  get sorting(): number {
    return this.#sorting;
  }

  /**
   * Number of messages whose admission is pending. Messages from `fairBy` queues are not counted, because most of them
   * will have to wait.
   */
  get admitting(): number {
    return this.#admitting;
  }

  /** True if the worker recently had no free slot, so a prefetched message would be moved to a wait list in Redis. */
  get isFull(): boolean {
    return Date.now() < this.#fullUntil;
  }

  get limited(): string {
    const now = Date.now();
    for (const [task, until] of this.#refused) if (until < now) this.#refused.delete(task);
    if (this.#refused.size === 0) return '';
    return JSON.stringify(Object.fromEntries([...this.#refused.keys()].map((task) => [task, true])));
  }

  holdsUp(task: string, queue: string): boolean {
    return this.#options.isLimited(task, queue);
  }

  async start(): Promise<void> {
    const { subscriber, settings } = this.#options;
    subscriber.onMessage(() => this.look());
    // Do not block startup if Redis rejects the subscription. Without notifications, the worker still polls
    // periodically.
    await Promise.race([subscriber.subscribe(settings.keys.opened), sleep(LONGEST_PAUSE_MS, this.#closed.signal)]);
  }

  /** Requests permission for a message to start. The result is passed to the admission's callback. */
  admit(admission: Admission): void {
    admission.delivery.isAsking = true;
    if (this.#sorted.has(admission.delivery.queue)) this.#sorting += 1;
    else this.#admitting += 1;
    this.#admissions.add(admission);
  }

  /** Resolves when all pending admissions have been decided. */
  idle(): Promise<void> {
    return this.#admissions.idle();
  }

  async take(instance: string, queues: readonly string[], most: number, maxBytes: number): Promise<StartedEntry[]> {
    const { redis, settings, free, isNobodys, ended, shownQueues, declined } = this.#options;
    const wanted = {
      ...this.#options.wanted(),
      ...Object.fromEntries(this.#nobodys.map((task) => [task, false as const])),
    };
    const hadUntoldOpening = this.#hasUntoldOpening;
    this.#hasUntoldOpening = false;
    // Set this before the call, so that a notification that arrives during the call resets it to 0 and is not lost.
    this.#dueAt = Infinity;
    const call = { instance, queues, most, maxBytes, wanted, ended, shownQueues };
    const { secondsToNext, taken, unknown, hasLeftSome } = await START.run(redis, settings.keys, call).catch(
      (error: unknown) => {
        this.#dueAt = Date.now() + LONGEST_PAUSE_MS;
        declined();
        throw error;
      },
    );
    const queueOf = (number: number): string => queues[number - 1] as string;
    this.#nobodys = unknown.filter(({ number, task }) => isNobodys(queueOf(number), task)).map(({ task }) => task);
    const pauseMs = this.#nobodys.length > 0 ? 0 : secondsToNext === null ? LONGEST_PAUSE_MS : secondsToNext * 1000;
    if ((pauseMs <= 1 && taken.length >= free()) || (hasLeftSome && hadUntoldOpening)) void this.#tellOthers();
    this.#dueAt = Math.min(this.#dueAt, Date.now() + Math.min(Math.max(pauseMs, LEAST_PAUSE_MS), LONGEST_PAUSE_MS));
    if (taken.every(({ slot }) => slot === null)) declined();
    return taken.map(({ number, field, slot, entry }) => ({
      ...{ queue: queueOf(number), field, entry },
      slot: slot === null ? null : slotOf(instance, slot),
    }));
  }

  /** Schedules an immediate poll of the wait lists, because a waiting message may now be able to start. */
  look(): void {
    this.#dueAt = 0;
    this.#options.look();
  }

  /**
   * Restores missing limit configs, releases orphaned permits and maintains the wait lists. Called periodically, and
   * when Redis may have lost its data.
   */
  async tidy(): Promise<void> {
    const { redis, settings, queues, ended, shownQueues, allowances } = this.#options;
    if (allowances !== undefined) await restoreLimits(redis, settings.keys, allowances);
    await this.slots.tidy();
    await this.#lookForPythonWorkers();
    for (const queue of queues()) {
      for (let isDone = false; !isDone;) {
        const { hasMore, hasOpened } = await MOVE_ON.run(
          redis,
          settings.keys,
          queue,
          ended,
          shownQueues.includes(queue),
        );
        isDone = !hasMore;
        if (hasOpened) this.look();
      }
    }
  }

  /** Releases all permits and unsubscribes. Called at shutdown, when no tasks are running anymore. */
  async close(): Promise<void> {
    await this.#admissions.idle();
    await this.slots.close();
    this.#closed.abort();
    await this.#options.subscriber.close();
  }

  destroy(): void {
    this.#closed.abort();
    this.#options.subscriber.destroy();
  }

  async #admitAll(batch: readonly Admission[]): Promise<void> {
    const instance = this.#options.instance();
    const verdicts = await this.#ask(batch, instance);
    let isWaiting = false;
    for (const [i, { delivery, task, answer }] of batch.entries()) {
      const verdict = verdicts[i] ?? null;
      delivery.isAsking = false;
      if (this.#sorting > 0 && this.#sorted.has(delivery.queue)) this.#sorting -= 1;
      else if (this.#admitting > 0) this.#admitting -= 1;
      if (verdict === 'open') this.#fullUntil = Date.now() + FULL_MS;
      else if (verdict === null) this.#refused.set(task, Date.now() + REFUSED_MS);
      else {
        delivery.slot = slotOf(instance, verdict.slot);
        this.slots.add(delivery.slot);
      }
      isWaiting ||= delivery.slot === null;
      answer(delivery.slot !== null);
    }
    if (isWaiting) this.look();
  }

  async #ask(batch: readonly Admission[], instance: string): Promise<readonly Verdict[]> {
    const { redis, settings, logger, free, ahead, shownQueues } = this.#options;
    const worker = { instance, free: free(), ahead: ahead(), shownQueues };
    const messages = batch.map((admission) => {
      const { field, queue } = admission.delivery;
      return { ...admission, field, queue, slot: String((this.#slotNumber += 1)) };
    });
    try {
      return await this.#calls.persist('admit', () => ADMIT.run(redis, settings.keys, worker, messages));
    } catch (error) {
      // If this worker has shut down, other workers recover its messages. Otherwise, run the tasks without limits,
      // because no other worker would run them.
      if (this.#closed.signal.aborted) return [];
      const tasks = [...new Set(batch.map(({ task }) => task))].join(', ');
      logger.error(`Cannot check limits in Redis, so these tasks run without their limits: ${tasks}`, { error });
      return batch.map(() => ({ slot: '' }));
    }
  }

  /**
   * Disables fair scheduling for queues that a Python worker also consumes. Fair scheduling moves all messages to wait
   * lists, so the Python worker would always find the queue empty.
   */
  async #lookForPythonWorkers(): Promise<void> {
    const { redis, settings, logger, fairQueues } = this.#options;
    const sorted = new Set<string>();
    for (const queue of fairQueues) {
      const others = await foreignConsumers(redis, settings.keys, queue);
      if (others.length === 0) sorted.add(queue);
      else if (this.#sorted.has(queue))
        logger.warn(
          `Fair scheduling is off for queue "${queue}": ${others.join(', ')} also consumes it and does not support fairBy`,
        );
    }
    this.#sorted = sorted;
  }

  #opened(lineNames: readonly string[]): void {
    if (lineNames.length === 0) return;
    const { settings, queues, free } = this.#options;
    const own = queues().map((queue) => settings.keys.lineName(queue));
    if (free() <= 0 || lineNames.some((name) => !own.includes(name))) void this.#tellOthers();
    else this.#hasUntoldOpening = true;
    this.look();
  }

  async #tellOthers(): Promise<void> {
    if (this.#isTelling) return;
    this.#isTelling = true;
    await sleep(TELL_MS, this.#closed.signal);
    this.#isTelling = false;
    const { redis, settings } = this.#options;
    if (!this.#closed.signal.aborted) await redis.command('PUBLISH', settings.keys.opened, '').catch(() => undefined);
  }
}

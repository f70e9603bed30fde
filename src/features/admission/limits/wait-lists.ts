/**
 * The worker's side of the limits that apply across all workers. It checks whether received messages may start. Those
 * that may not wait in lists in Redis (scripts.ts), from which it takes them once their limits allow it.
 *
 * When a task frees its share of a limit, its worker first tries to start the next waiting message itself, in the
 * script call that releases the permit. If it cannot, it notifies the other workers through pub/sub, so that they do not have to poll.
 */
import { priorityStep } from '../../../broker/base/priorities.ts';
import type { Channel } from '../../../broker/channel.ts';
import type { AwaitedMessage, MaintenanceCheck, StartedEntry, WaitListSource } from '../../../broker/base/waiting.ts';
import { IdempotentCalls } from '../../../broker/holding/idempotent-calls.ts';
import type { Delivery } from '../../../broker/holding/delivery.ts';
import { pythonConsumers } from '../../../broker/places/python-consumers.ts';
import type { Logger } from '../../../log.ts';
import type { SubscriberPort } from '../../../redis/base/port.ts';
import { Coalescer } from '../../../util/async/coalescer.ts';
import { sleep } from '../../../util/async/sleep.ts';
import { Idleness } from './idleness.ts';
import { restoreLimits, type LimitConfig } from './limit-config.ts';
import {
  ADMIT,
  MAINTAIN_WAIT_LISTS,
  START_WAITING,
  type AdmissionRequest,
  type AdmissionResult,
  type StartingWorker,
} from './scripts.ts';
import { permitId, permitName, Permits, type PermitsOptions } from './permits.ts';
import { refundUnused, type TokenSource } from './tokens.ts';
import { admissionKeys } from '../keys.ts';
import { awaitedMessages } from './retained-permits.ts';

export interface WaitListsOptions extends Omit<PermitsOptions, 'calls' | 'idleness' | 'opened' | 'requestPoll'> {
  readonly subscriber: SubscriberPort;
  readonly logger: Logger;
  readonly channel: Pick<Channel, 'instance' | 'queues' | 'poll' | 'checkUnsorted'>;
  /** Returns the number of free slots in this worker. */
  readonly free: () => number;
  /** Returns how many more messages this worker may prefetch while they wait for a slot. */
  readonly ahead: () => number;
  /** The names of the registered tasks. */
  readonly tasks: readonly string[];
  readonly tokens: TokenSource;
  /**
   * Returns true if no worker at all can run a task that is not registered in this worker. Returns false while task
   * discovery is still in progress.
   */
  readonly isUnknownEverywhere: (queue: string, task: string) => boolean;
  /** Names of the limits that were removed from this worker's code. */
  readonly ended: readonly string[];
  /** The configs of this worker's task and queue limits, by limit name. */
  readonly limitConfigs?: ReadonlyMap<string, LimitConfig>;
  /** The queues that use fair scheduling (`fairBy`). */
  readonly fairQueues: readonly string[];
  /** For how long a Python worker counts as a consumer of a queue after it was last seen. */
  readonly memorySeconds: number;
  /** The queues that have a backlog list, which exposes the number of waiting messages to tools that use LLEN. */
  readonly shownQueues: readonly string[];
  readonly isLimited: (task: string, queue: string) => boolean;
  /** Called when a poll of the wait lists did not start any message. */
  readonly declined: () => void;
}

export interface Admission extends AdmissionRequest {
  readonly delivery: Delivery;
  /**
   * Set for a task that already has a slot and a token, and now needs other limits: the permit that it will release
   * afterwards, or '' if it has none.
   */
  readonly formerPermit?: string;
  /**
   * Called with true if the message starts in this worker now. Called with false if it waits in Redis, or if this
   * worker no longer owns it.
   */
  readonly onResult: (starts: boolean) => void;
}

const MAX_CHUNK = 200;
/**
 * After a message had to wait for a limit, further messages of the same task are expected to wait too, for this long.
 */
const LIMITED_MS = 2000;
/** After a message had to wait in Redis because the worker had no free slot, prefetching is paused for this long. */
const FULL_MS = 5000;
/**
 * Delay before other workers are notified that waiting messages may start. All changes during this time share one
 * notification.
 */
const NOTIFY_DELAY_MS = 10;
/** Minimum interval between polls of rate-limited wait lists. At high rates, each poll starts several messages. */
const MIN_POLL_MS = 10;
/** Maximum interval between polls of the wait lists, in case the worker has missed a notification. */
const MAX_POLL_MS = 5000;

export class WaitLists implements WaitListSource {
  readonly permits: Permits;
  dueAt = 0;
  fairQueues: ReadonlySet<string>;
  fairPending = 0;
  /**
   * Number of messages whose limit check in Redis is in progress. Messages from `fairBy` queues are not counted,
   * because most of them will have to wait.
   */
  admitting = 0;
  displaced = 0;
  readonly #options: WaitListsOptions;
  readonly #calls: IdempotentCalls;
  readonly #closed = new AbortController();
  readonly #idleness = new Idleness();
  readonly #admissions = new Coalescer<Admission>(MAX_CHUNK, (chunk) => this.#admitAll(chunk));
  /** Maps the name of each task that recently hit a limit to the time until which its messages are expected to wait. */
  readonly #limitedUntil = new Map<string, number>();
  /**
   * Names of waiting tasks that no worker can run. The next poll takes their messages, so that they fail as
   * unregistered.
   */
  #unknownTasks: readonly string[] = [];
  #permitNumber = 0;
  #fullUntil = 0;
  /**
   * True if this worker has freed capacity of a limit that messages wait for, and has not notified the other workers.
   */
  #hasUnannouncedOpening = false;
  #isNotifying = false;
  /** True if the last poll left messages in the wait lists. */
  #hasWaiters = false;
  #isPolling = false;

  constructor(options: WaitListsOptions) {
    this.#options = options;
    this.fairQueues = new Set(options.fairQueues);
    const { redis, settings, logger, channel } = options;
    const closed = this.#closed.signal;
    this.#calls = new IdempotentCalls({ redis, keys: settings.keys, logger, instance: channel.instance, closed });
    this.permits = new Permits({
      ...options,
      calls: this.#calls,
      idleness: this.#idleness,
      opened: (names) => this.#opened(names),
      requestPoll: () => {
        const isWorthwhile = this.#hasWaiters && this.capacity > 0;
        if (isWorthwhile) this.poll();
        return isWorthwhile;
      },
    });
  }

  get capacity(): number {
    return this.#options.free() - this.admitting;
  }

  /** True if the worker recently had no free slot, so a prefetched message would be moved to a wait list in Redis. */
  get isFull(): boolean {
    return Date.now() < this.#fullUntil;
  }

  get limited(): string {
    const now = Date.now();
    for (const [task, until] of this.#limitedUntil) if (until < now) this.#limitedUntil.delete(task);
    if (this.#limitedUntil.size === 0) return '';
    return JSON.stringify(Object.fromEntries([...this.#limitedUntil.keys()].map((task) => [task, true])));
  }

  mayDelay(task: string, queue: string): boolean {
    return this.#options.isLimited(task, queue);
  }

  async start(): Promise<void> {
    const { redis, subscriber, settings } = this.#options;
    // Redis may have lost writes, and notifications may have been missed.
    redis.on('ready', () => this.#idleness.end());
    subscriber.onMessage(() => this.poll());
    // Subscribe to the channel on which workers announce that a limit has free capacity. Wait only a limited time, so
    // that startup does not hang if Redis refuses the subscription. The worker then still finds messages that may
    // start, by polling.
    await Promise.race([
      subscriber.subscribe(admissionKeys.opened(settings.keys)),
      sleep(MAX_POLL_MS, this.#closed.signal),
    ]);
  }

  /** Checks in Redis whether a message's limits let it start. The result is passed to `admission.onResult`. */
  admit(admission: Admission): void {
    // An error can be ignored, because the maintenance does the same from now on, and reports it.
    if (this.#idleness.isIdle) this.restoreLimits().catch(() => undefined);
    this.#idleness.end();
    admission.delivery.isCheckingLimit = true;
    if (this.fairQueues.has(admission.delivery.queue)) this.fairPending += 1;
    else this.admitting += 1;
    this.#admissions.add(admission);
  }

  /** Resolves when all limit checks requested with `admit` have finished. */
  idle(): Promise<void> {
    return this.#admissions.idle();
  }

  async giveUpPermit(holder: { permit: string | null }): Promise<void> {
    const { permit } = holder;
    holder.permit = null;
    if (permit) await this.permits.releaseAndWait(permit, { hasRun: false, comesAgain: false });
  }

  async take(instance: string, queues: readonly string[], maxCount: number, maxBytes: number): Promise<StartedEntry[]> {
    const { redis, settings, free, isUnknownEverywhere, ended, shownQueues, declined, tasks, tokens } = this.#options;
    let hadUnannouncedOpening = this.#hasUnannouncedOpening;
    this.#hasUnannouncedOpening = false;
    // Clear the time of the next poll before the script runs, not after it. If another worker announces free capacity
    // meanwhile, `poll` sets the time to 0 (poll now), and clearing it afterwards would lose that request.
    this.dueAt = Infinity;
    const displaced = this.displaced;
    const worker = {
      instance,
      maxCount,
      maxBytes,
      shownQueues,
      tasks: this.#taskTable(),
      tokens: tokens.borrow(tasks),
    };
    const polling = this.permits.releaseWith(instance, (finished) => {
      hadUnannouncedOpening ||= finished !== undefined;
      return START_WAITING.run(redis, settings.keys, { ...worker, finished }, queues, ended);
    });
    this.#isPolling = true;
    const reply = await polling.catch((error: unknown) => {
      this.#isPolling = false;
      refundUnused(tokens, worker.tokens, []);
      this.dueAt = Date.now() + MAX_POLL_MS;
      this.displaced = 0;
      declined();
      throw error;
    });
    this.#isPolling = false;
    const { secondsToNext, taken, unknown, waitingForToken, hasLeftSome, stalled } = reply;
    this.#hasWaiters = reply.hasWaiters;
    this.#opened(reply.unserved);
    const started = taken.filter(({ permit }) => permit !== null).map(({ task }) => task);
    refundUnused(tokens, worker.tokens, started);
    const queueOf = (number: number): string => queues[number - 1] as string;
    for (const number of stalled) this.#options.channel.checkUnsorted(queueOf(number));
    this.#unknownTasks = unknown
      .filter(({ number, task }) => isUnknownEverywhere(queueOf(number), task))
      .map(({ task }) => task);
    const pauseMs = this.#unknownTasks.length > 0 ? 0 : secondsToNext === null ? MAX_POLL_MS : secondsToNext * 1000;
    if ((pauseMs <= 1 && taken.length >= free()) || (hasLeftSome && hadUnannouncedOpening)) void this.#notifyPeers();
    const nextMs = Math.min(pauseMs, MAX_POLL_MS, ...waitingForToken.map((task) => tokens.msUntilToken(task)));
    // Messages that were displaced during the call are still there.
    this.displaced -= pauseMs <= 1 && taken.length > 0 ? Math.min(taken.length, displaced) : displaced;
    this.dueAt = this.displaced > 0 ? 0 : Math.min(this.dueAt, Date.now() + Math.max(nextMs, MIN_POLL_MS));
    if (started.length === 0) declined();
    return taken.map(({ number, field, permit, entry }) => ({
      queue: queueOf(number),
      field,
      entry,
      permit: permit === null ? null : permitId(instance, permit),
    }));
  }

  findAwaited(queues: readonly string[]): Promise<AwaitedMessage[]> {
    const { redis, settings, currentJob } = this.#options;
    return awaitedMessages(redis, settings, queues, currentJob);
  }

  /** Schedules an immediate poll of the wait lists, because a waiting message may now be able to start. */
  poll(): void {
    this.dueAt = 0;
    this.#options.channel.poll();
  }

  needsMaintenance({ hasWaiting, hasExpired, hasSeenPython }: MaintenanceCheck): boolean {
    const [idleness, hasWork] = [this.#idleness, hasWaiting || hasExpired];
    if (hasWork && idleness.isIdle) this.poll();
    if (hasWork || this.#hasWaiters || this.permits.areInUse) idleness.end();
    else idleness.countCheck();
    // The check has shown that nothing waits, so it replaces the next poll.
    if (idleness.isIdle && this.dueAt > Date.now()) this.dueAt = Date.now() + 1.5 * MAX_POLL_MS;
    return !idleness.skipsMaintenance || (hasSeenPython && this.#options.fairQueues.length > 0);
  }

  /**
   * Restores missing limit configs, frees the limit capacity that dead workers still use, and maintains the wait lists.
   * Called periodically, and when Redis may have lost its data.
   */
  async maintain(): Promise<void> {
    const { redis, settings, channel, ended, shownQueues } = this.#options;
    await this.restoreLimits();
    await this.permits.maintain();
    await this.#checkForPythonWorkers();
    for (const queue of channel.queues) {
      for (let hasMore = true; hasMore;) {
        const reply = await MAINTAIN_WAIT_LISTS.run(redis, settings.keys, queue, ended, shownQueues.includes(queue));
        hasMore = reply.hasMore;
        if (reply.hasOpened) this.poll();
      }
    }
  }

  /**
   * Frees all limit capacity that this worker still uses, and unsubscribes. Called at shutdown, when no tasks are
   * running anymore.
   */
  async close(): Promise<void> {
    await this.#admissions.idle();
    await this.permits.close();
    this.#closed.abort();
    await this.#options.subscriber.close();
  }

  destroy(): void {
    this.#closed.abort();
    this.#options.subscriber.destroy();
  }

  /** Declares this worker's limits again if Redis has lost them. */
  async restoreLimits(): Promise<void> {
    const { redis, settings, limitConfigs } = this.#options;
    if (limitConfigs !== undefined) await restoreLimits(redis, settings.keys, limitConfigs);
  }

  #taskTable(): StartingWorker['tasks'] {
    return Object.fromEntries([
      ...this.#options.tasks.map((task) => [task, 'runs'] as const),
      ...this.#unknownTasks.map((task) => [task, 'rejects'] as const),
    ]);
  }

  async #admitAll(chunk: readonly Admission[]): Promise<void> {
    const instance = this.#options.channel.instance;
    const { tokens } = this.#options;
    const borrowed = tokens.borrow(new Set(chunk.map(({ task }) => task)));
    const followsPoll = this.#isPolling;
    const verdicts = await this.#requestAdmission(chunk, instance, borrowed);
    // Both replies can arrive together. The poll's messages came first, but take longer to be delivered.
    if (followsPoll && verdicts.some((verdict) => typeof verdict === 'object')) await new Promise(setImmediate);
    const started = chunk
      .filter(({ formerPermit }, i) => typeof verdicts[i] === 'object' && formerPermit === undefined)
      .map(({ task }) => task);
    refundUnused(tokens, borrowed, started);
    let isWaiting = false;
    for (const [i, admission] of chunk.entries()) {
      const { delivery, task, onResult } = admission;
      const verdict = verdicts[i] ?? 'closed';
      delivery.isCheckingLimit = false;
      // The script has deleted the message's record as unsorted. If this worker had lost the message, the record must
      // stay, because the message may be back in its list.
      delivery.onSorted = undefined;
      if (this.fairPending > 0 && this.fairQueues.has(delivery.queue)) this.fairPending -= 1;
      else if (this.admitting > 0) this.admitting -= 1;
      if (verdict === 'open') {
        this.#fullUntil = Date.now() + FULL_MS;
        // The other messages were fetched regardless of the worker's demand, so there can be any number of them.
        if (!this.fairQueues.has(delivery.queue) && !this.#limitedUntil.has(task)) this.displaced += 1;
      } else if (typeof verdict === 'string') this.#limitedUntil.set(task, Date.now() + LIMITED_MS);
      else {
        const permit = permitId(instance, verdict.permit);
        if (!this.permits.claim(permit)) {
          // The reply took so long that two checks have released the permit as stale. A repeat of the call may have
          // granted it again, so it is released once more, and the task asks anew.
          this.permits.release(permit, { hasRun: false, comesAgain: true });
          this.admit({ ...admission, isFirst: true });
          continue;
        }
        delivery.permit = permit;
      }
      isWaiting ||= delivery.permit === null;
      onResult(delivery.permit !== null);
    }
    if (isWaiting) this.poll();
    if (verdicts.includes('delayed')) void this.#notifyPeers();
  }

  async #requestAdmission(
    chunk: readonly Admission[],
    instance: string,
    tokens: ReadonlyMap<string, number>,
  ): Promise<readonly AdmissionResult[]> {
    const { redis, settings, logger, free, ahead, shownQueues } = this.#options;
    const exchanges: Record<string, string> = {};
    for (const { delivery, formerPermit } of chunk)
      if (formerPermit !== undefined) exchanges[delivery.field] = permitName(formerPermit);
    const worker = { instance, free: free(), ahead: ahead(), shownQueues, tokens, exchanges };
    const messages = chunk.map((admission) => {
      const { field, queue, position } = admission.delivery;
      const step = priorityStep(admission.delivery.decode().properties['priority'], settings.prioritySteps);
      return { ...admission, field, queue, position, step, permit: String((this.#permitNumber += 1)) };
    });
    try {
      return await this.#calls.retry('admit', () => ADMIT.run(redis, settings.keys, worker, messages));
    } catch (error) {
      // The limit check has failed for good. If this worker has shut down, start nothing: other workers will requeue
      // its messages. Otherwise the messages stay assigned to this worker and no other would ever run them, so run them
      // here without their limits.
      if (this.#closed.signal.aborted) return [];
      const tasks = [...new Set(chunk.map(({ task }) => task))].join(', ');
      logger.error(`Cannot check limits in Redis, so these tasks run without their limits: ${tasks}`, { error });
      for (const { delivery } of chunk) delivery.markSorted();
      return chunk.map(() => ({ permit: '' }));
    }
  }

  /**
   * Disables fair scheduling for queues that a Python worker also consumes. Fair scheduling moves all messages to wait
   * lists, so the Python worker would always find the queue empty.
   */
  async #checkForPythonWorkers(): Promise<void> {
    const { redis, settings, logger, fairQueues, memorySeconds } = this.#options;
    const fair = new Set<string>();
    for (const queue of fairQueues) {
      const others = await pythonConsumers(redis, settings.keys, queue, memorySeconds);
      if (others.length === 0) fair.add(queue);
      else if (this.fairQueues.has(queue))
        logger.warn(
          `Fair scheduling is off for queue "${queue}": ${others.join(', ')} also consumes it and does not support fairBy`,
        );
    }
    this.fairQueues = fair;
  }

  #opened(escapedQueues: readonly string[]): void {
    if (escapedQueues.length === 0) return;
    const { settings, channel, free } = this.#options;
    const own = channel.queues.map((queue) => settings.keys.escapeQueue(queue));
    if (free() <= 0 || escapedQueues.some((name) => !own.includes(name))) void this.#notifyPeers();
    else this.#hasUnannouncedOpening = true;
    this.poll();
  }

  async #notifyPeers(): Promise<void> {
    if (this.#isNotifying) return;
    this.#isNotifying = true;
    await sleep(NOTIFY_DELAY_MS, this.#closed.signal);
    this.#isNotifying = false;
    const { redis, settings } = this.#options;
    if (!this.#closed.signal.aborted)
      await redis.command('PUBLISH', admissionKeys.opened(settings.keys), '').catch(() => undefined);
  }
}

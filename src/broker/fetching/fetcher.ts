/**
 * The loop that fetches messages while the worker has capacity. It alternates between its sources, so that none starves
 * another: messages that waited for a limit (from-wait-lists.ts), messages from blocking pops (arrivals.ts), due ETA
 * messages (from-parked.ts) and the queues' lists (from-lists.ts). When all are empty, it blocks (blocking-waits.ts).
 * Iterations never overlap.
 */
import { RedisReplyError } from '../../errors.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { backoffMs } from '../../util/async/backoff.ts';
import { OutageLog } from '../../util/async/outage-log.ts';
import { Wakeup } from '../../util/async/wakeup.ts';
import { explainWithKey, errorKind, RETRY_BACKOFF } from '../base/error-hints.ts';
import type { WaitListSource } from '../base/waiting.ts';
import type { InFlight } from '../holding/in-flight.ts';
import type { Unacked } from '../holding/unacked.ts';
import { Arrivals } from './arrivals.ts';
import { Backpressure } from './backpressure.ts';
import { BlockingWaits } from './blocking-waits.ts';
import { MAX_CHUNK, type Demand } from './demand.ts';
import { FromWaitLists } from './from-wait-lists.ts';
import { FromLists, type FromListsOptions } from './from-lists.ts';
import { FromParked } from './from-parked.ts';
import { Inboxes } from './inboxes.ts';
import { Intake } from './intake.ts';
import { NO_MEMBER } from './scripts.ts';
import { ListPoller } from './list-poller.ts';

export interface FetcherOptions extends FromListsOptions {
  readonly openBlocking: () => RedisPort;
  readonly leaseSeconds: number;
  readonly demand: () => Demand;
  /**
   * Called when this worker's registration is gone from Redis. The worker must register again before it can take
   * messages.
   */
  readonly onMembershipLost: (instance: string) => void;
}

export class Fetcher {
  readonly backpressure: Backpressure;
  readonly #options: FetcherOptions;
  readonly #wakeup = new Wakeup();
  readonly #stop = new AbortController();
  readonly #intake: Intake;
  readonly #waits: BlockingWaits;
  readonly #poller: ListPoller;
  readonly #inboxes: Inboxes;
  readonly #arrivals: Arrivals;
  readonly #lists: FromLists;
  readonly #parked: FromParked;
  readonly #waitLists: FromWaitLists;
  #isParkedNext = true;
  #isRefillNext = true;
  #areFrontsNext = false;
  #openings = 0;
  /** True if a full queue has got room since the last iteration began. */
  #hasQueueOpened = false;
  /**
   * True if a blocking pop on every queue has just timed out. The queues are then known to be empty, so the next
   * iteration skips the script call that fetches a chunk.
   */
  #areListsEmpty = false;
  #mustReconcile = true;
  /** True if the reply that may have been lost is one from the wait lists. */
  #isTurnLost = false;
  #isWaitingForDemand = false;
  #done: Promise<void> | undefined;

  constructor(options: FetcherOptions, unacked: Unacked) {
    const { redis, keys, sources, logger } = options;
    this.#options = options;
    this.backpressure = new Backpressure(options);
    this.#intake = new Intake(options, unacked);
    this.#waits = new BlockingWaits({
      logger,
      leaseSeconds: options.leaseSeconds,
      inboxOf: (list) => this.#inboxes.of(list),
      instance: () => this.#intake.unacked.instance,
      numbering: options.numbering,
      intake: this.#intake,
      mayPop: () => options.demand().free > 0,
      open: options.openBlocking,
      commands: redis,
      wakeup: this.#wakeup,
    });
    this.#poller = new ListPoller({ redis, logger, onFound: () => this.wake() });
    const { filled } = this.#waits;
    this.#inboxes = new Inboxes({
      redis,
      keys,
      sources,
      filled,
      instance: () => this.#intake.unacked.instance,
      onRequeued: () => this.#waits.invalidate(),
    });
    this.#arrivals = new Arrivals({
      ...options,
      filled,
      inboxes: this.#inboxes,
      intake: this.#intake,
      mayStartAtOnce: ({ headers: { task } }, queue) => this.#mayStartAtOnce(task, queue),
    });
    // Near the memory limit, limited messages count against the demand, so that they move in small chunks.
    const waiting: FetcherOptions['waiting'] = () => (this.backpressure.isNearLimit ? undefined : options.waiting());
    this.#lists = new FromLists({ ...options, waiting }, this.#intake, this.#inboxes, (chunk) =>
      this.#mustReconcile ? this.#intake.reconcile(this.#isTurnLost, chunk) : undefined,
    );
    this.#parked = new FromParked(options, this.#intake);
    this.#waitLists = new FromWaitLists(options, this.#intake);
    redis.on('ready', () => this.recheck());
  }

  get delivered(): Promise<void> {
    return this.#lists.delivered;
  }

  get inFlight(): InFlight {
    return this.#intake.inFlight;
  }

  start(): void {
    this.#done ??= this.#loop();
  }

  /**
   * Called when the worker's capacity may have changed. Interrupts a blocking wait for messages only if a message that
   * waits for a limit may start now.
   */
  demandChanged(): void {
    if (this.#isWaitingForDemand ? this.#hasDemand() : this.#waitLists.dueInMs <= 0) this.#wakeup.notify();
    else if (!this.#isWaitingForDemand) this.#waits.resume();
  }

  /**
   * Interrupts the loop's wait, so that it fetches from the queues now. Call it when they may contain a message that
   * the running blocking pops would not return.
   */
  wake(): void {
    this.#wakeup.notify();
  }

  /** Called when a queue that had used up its concurrency has room again. */
  queueOpened(): void {
    this.#hasQueueOpened = true;
    this.#wakeup.notify();
  }

  /**
   * Schedules a comparison of the messages that this process is handling with those that Redis lists as its own. They
   * may differ after a lost connection, or after the process was considered dead.
   */
  recheck(): void {
    this.#mustReconcile = true;
    this.#wakeup.notify();
  }

  /**
   * Switches to the new id after this process has registered again in Redis. Messages taken from now on belong to that
   * id.
   */
  rejoined(unacked: Unacked): void {
    this.#intake.unacked = unacked;
    // Cancel the BLMOVEs that are in progress. They move messages into private lists named after this process's old id,
    // which is no longer registered. If this process crashed, no other worker would know about those lists, and their
    // messages would be lost.
    void this.#waits.unblock();
    this.recheck();
  }

  /**
   * Stops consuming these lists. Resolves when no more messages can arrive from them, and those already popped but not
   * delivered have been requeued.
   */
  async drop(lists: readonly string[]): Promise<void> {
    await this.#waits.drop(lists);
    await this.#lists.delivered;
    await this.#arrivals.claiming.catch(() => undefined);
    await this.#inboxes.requeue(this.#inboxes.from(lists));
  }

  /** Ensures that the loop wakes up at the ETA of a message that this worker has just stored in Redis to wait. */
  wakeAt(etaSeconds: number): void {
    if (this.#parked.pollBy(etaSeconds * 1000)) this.#wakeup.notify();
  }

  /** Delivers messages that this worker took ownership of outside the fetch loop. */
  adopt(unacked: Unacked, messages: readonly { field: string; queue: string; raw: string }[]): Promise<void> {
    const chunk = messages.map(({ field, queue, raw }) => ({ field, queue, message: raw }));
    return this.#intake.accept(unacked, chunk, 'early');
  }

  /**
   * Stops tracking a delivery, after Redis has confirmed that the worker process `instance` no longer owns the message.
   */
  forget(field: string, instance: string): void {
    if (this.#intake.inFlight.forget(field, instance)) this.backpressure.entered();
  }

  /**
   * Stops the loop and requeues the messages that were popped but not delivered. Resolves when nothing more can be
   * delivered.
   */
  async stop(): Promise<void> {
    this.#stop.abort();
    this.#wakeup.notify();
    await this.#done;
    await this.#waits.close();
    await this.#inboxes.requeue(this.#inboxes.all());
  }

  /** Stops immediately. Other workers recover any messages that were being fetched. */
  destroy(): void {
    this.#stop.abort();
    this.#wakeup.notify();
    this.#waits.destroy();
  }

  async #loop(): Promise<void> {
    const { redis, keys, logger, onMembershipLost } = this.#options;
    const outageLog = new OutageLog(logger);
    let failures = 0;
    while (!this.#stop.signal.aborted) {
      try {
        if (this.#mustReconcile) await this.#reconcile();
        if (this.#hasQueueOpened) this.#offerOpening();
        await this.#iterate();
        failures = 0;
        outageLog.recovered((seconds) => `Messages can be taken again, after ${seconds} s`);
      } catch (error) {
        this.#parked.pollBy(0);
        if (error instanceof RedisReplyError && error.reply === NO_MEMBER) {
          onMembershipLost(this.#intake.unacked.instance);
          continue;
        }
        failures += 1;
        const pauseMs = backoffMs(RETRY_BACKOFF, failures);
        const reason = await explainWithKey(error, keys, redis);
        outageLog.failed(
          errorKind(error),
          `Cannot take messages: ${reason}. Trying again in ${(pauseMs / 1000).toFixed(1)} s`,
        );
        this.#mustReconcile = true;
        // Wait on `#wakeup` instead of a plain timer, so that a reconnect or a new registration of this worker (both
        // call `recheck`) triggers the retry at once.
        await this.#wakeup.wait(pauseMs);
      }
    }
  }

  async #reconcile(): Promise<void> {
    this.#mustReconcile = false;
    await this.#inboxes.requeue(this.#inboxes.all());
    await this.#intake.reconcile(this.#isTurnLost);
    this.#isTurnLost = false;
  }

  /** Polls all sources of a queue that has room again. The first one fills that room, so they take turns at being first. */
  #offerOpening(): void {
    const first = (['waitLists', 'parked', 'lists'] as const)[this.#openings++ % 3];
    this.#hasQueueOpened = this.#areListsEmpty = false;
    this.#waitLists.setYielding(first !== 'waitLists');
    this.#isParkedNext = first !== 'lists';
    this.#parked.pollBy(0);
    this.#options.waiting()?.poll();
  }

  async #iterate(): Promise<void> {
    const { backpressure } = this;
    const areListsEmpty = this.#areListsEmpty;
    this.#areListsEmpty = false;
    if (backpressure.needsCheck) await backpressure.check();
    const waiting = this.#options.waiting();
    const sorted = waiting === undefined ? 0 : await this.#drainFairQueues(waiting);
    if (waiting !== undefined && backpressure.left(await this.#takeWaiting(waiting, this.#options.demand())) > 0)
      return;
    const demand = this.#options.demand();
    if (demand.free <= 0 && this.#waits.filled.size > 0) return this.#inboxes.requeue();
    if (demand.free <= 0 && demand.room <= 0) return sorted > 0 ? undefined : this.#waitForDemand(demand);

    const refill = this.#isRefillNext ? this.#options.throttled.next() : undefined;
    this.#isRefillNext = refill === undefined;
    if (refill !== undefined) return this.#lists.refill(refill, demand, (queue) => !backpressure.holdsBack(queue));

    let taken = this.#arrivals.receive(this.#intake.unacked, demand.free);
    if (taken > 0) {
      if (await this.#arrivals.claiming) return;
    } else {
      const limit = demand.free > 0 ? demand.free : demand.room;
      if (this.#isParkedNext && this.#parked.dueInMs <= 0 && backpressure.left(await this.#parked.take(limit)) > 0) {
        this.#isParkedNext = false;
        return;
      }
      if (!areListsEmpty) taken = await this.#takeFromLists(demand, waiting?.fairQueues);
      // Decide whether the next iteration takes due ETA messages first. With a free slot, it does. With all slots busy,
      // it does only if this iteration prefetched from the queues, which happens only when they have a backlog. Without
      // a backlog, another worker is probably idle and can start those messages sooner.
      this.#isParkedNext = demand.free > 0 || taken > 0;
      if (sorted > 0) return;
    }
    // If this iteration got fewer messages than the worker has free slots, the queues are now empty, so block until a
    // message arrives.
    if (taken < demand.free) await this.#waitForMessages(demand.free - taken);
    // All slots are busy and nothing was prefetched (the fetch script leaves short queues to other workers). Fetching
    // again would give the same result, so wait until a task finishes.
    else if (taken === 0) await this.#waitForDemand(demand);
  }

  /** Takes from the queues without fair scheduling, and from the fronts of those that are held back. */
  #takeFromLists(demand: Demand, fairQueues?: ReadonlySet<string>): Promise<number> {
    const { backpressure } = this;
    const isRegular = (queue: string): boolean => fairQueues?.has(queue) !== true && !backpressure.holdsBack(queue);
    if (backpressure.isActive) return this.#takeUnderBackpressure(isRegular);
    return this.#lists.take(demand, (fairQueues?.size ?? 0) > 0 ? isRegular : undefined);
  }

  async #takeUnderBackpressure(isRegular: (queue: string) => boolean): Promise<number> {
    const { demand, sources } = this.#options;
    const { backpressure } = this;
    // A blocking pop can outlast the moment at which its queue is held back.
    await this.#inboxes.requeue(
      this.#inboxes.filled().filter(([, list]) => backpressure.holdsBack(sources.queueOf(list))),
    );
    const takeRegular = (): Promise<number> => this.#lists.take(demand(), isRegular);
    const takeFronts = (): Promise<number> =>
      backpressure.takeFronts((queue, count) => {
        const now = demand();
        const free = Math.min(count, now.free || now.room);
        return this.#lists.take({ ...now, free, room: 0 }, (other) => other === queue);
      });
    this.#areFrontsNext = !this.#areFrontsNext;
    const [first, second] = this.#areFrontsNext ? [takeFronts, takeRegular] : [takeRegular, takeFronts];
    return (await first()) + (await second());
  }

  /** A call that is resent after a reconnect does not fail, so `#mustReconcile` shows that its reply was lost. */
  async #takeWaiting(waiting: WaitListSource, demand: Demand): Promise<number> {
    this.#isTurnLost = !this.#mustReconcile;
    const taken = await this.#waitLists.take(waiting, demand);
    this.#isTurnLost &&= this.#mustReconcile;
    return taken;
  }

  /**
   * Drains the queues that use fair scheduling, even if the worker is fully busy, because the scheduler must see all
   * messages to choose the next one.
   */
  async #drainFairQueues({ fairQueues, fairPending }: WaitListSource): Promise<number> {
    if (fairQueues.size === 0 || fairPending >= MAX_CHUNK) return 0;
    const { backpressure } = this;
    const { max = Infinity } = this.#options.demand();
    if (max === 0) return 0;
    const free = Math.min(Math.ceil(max / 2), MAX_CHUNK / (backpressure.isNearLimit ? 20 : 2));
    return this.#lists.take(
      { free, room: 0, ahead: 0, max },
      (queue) => fairQueues.has(queue) && !backpressure.holdsBack(queue),
    );
  }

  async #waitForMessages(free: number): Promise<void> {
    // `free` was computed before this iteration's messages were delivered, so check again. With no free slot, a
    // blocking pop would take a message that this worker cannot start.
    if (this.#options.demand().free <= 0) return;
    const { blocked, polled, takeInMs } = this.backpressure.restrict(this.#lists.idlePlan());
    const wait = this.#waits.wait(blocked, Math.min(this.#parked.dueInMs, this.#waitLists.dueInMs, takeInMs), free);
    const wasQuiet = await (polled.length === 0 ? wait : this.#poller.during(wait, polled));
    this.#areListsEmpty = wasQuiet && takeInMs === Infinity;
  }

  /**
   * Waits until the worker has more capacity.
   *
   * @param before - the capacity at the start of this iteration. If it has grown since, the `demandChanged` notification was
   * missed, so this returns immediately.
   */
  async #waitForDemand(before: Demand): Promise<void> {
    const { free, room } = this.#options.demand();
    if (free > before.free || room > before.room) return;
    this.#isWaitingForDemand = true;
    await this.#wakeup.wait(Math.min(1000, this.#waitLists.dueInMs));
    this.#isWaitingForDemand = false;
  }

  /**
   * Returns true if the worker could accept a message. This check is cheaper than running the loop on every capacity
   * change.
   */
  #hasDemand(): boolean {
    if (this.#options.waiting() !== undefined) return true;
    const { free, room } = this.#options.demand();
    return free > 0 || room > 0;
  }

  /**
   * Returns false if this worker leaves the task to other workers, if the message needs a position, or if a limit may
   * delay it. A message without a task name cannot be checked, so it gives false as soon as that applies to any task.
   */
  #mayStartAtOnce(task: unknown, queue: string): boolean {
    const { skippedTasks, waiting, numbering, queueRoom } = this.#options;
    if (numbering?.appliesTo(task, queue) === true || queueRoom?.has(queue) === true) return false;
    const limits = waiting();
    if (skippedTasks.text === '' && limits === undefined) return true;
    return typeof task === 'string' && !skippedTasks.has(queue, task) && limits?.mayDelay(task, queue) !== true;
  }
}

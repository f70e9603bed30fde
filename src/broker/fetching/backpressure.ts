/**
 * Stops moving a backlog out of its lists while Redis is near its memory limit (src/redis/memory/README.md). A message
 * that is parked or in a wait list needs more memory than a queued one.
 *
 * Near the limit, each of these two places of a queue may grow by a small window. Once one has, the queue is *held
 * back*: regular fetches and blocking pops leave it out, and only those messages at its front are taken that will not
 * go to that place. Nothing is taken and requeued, so the backlog keeps its order.
 *
 * A message does not show whether it will be parked for another reason than its ETA, as a duplicate of a unique task
 * is. It is expected to be if one of its task recently was.
 */
import { parseIso8601 } from '../../protocol/values/iso8601.ts';
import { checkMemory, type MemoryUsage } from '../../redis/memory/usage.ts';
import type { AwaitedMessage } from '../base/waiting.ts';
import type { Delivery } from '../holding/delivery.ts';
import { sizes } from '../places/count.ts';
import type { FromListsOptions, IdlePlan } from './from-lists.ts';
import { MOVE_TO_FRONT, PEEK_FRONT } from './scripts.ts';
import { spellings } from './skipped-tasks.ts';

/** Number of messages by which a place may grow near the limit. Memory is checked whenever half as many have moved. */
const WINDOW = 100;
/** A server that evicts keys may always be full. Its window has one message for this many bytes, about 5 % of them. */
const EVICTING_BYTES_PER_MESSAGE = 10_000;
const POLL_MS = 250;
const MAX_PEEKED = 50;
const MAX_PEEKED_BYTES = 65_536;
/** After a search for awaited messages, the next one waits this many times as long as it took. */
const SEARCH_PAUSE_FACTOR = 10;
const WARN_EVERY_MS = 600_000;
/**
 * How long the parking of a message predicts that of its task's next ones. After that a few are tried again, so the
 * queue keeps moving, whatever the parked messages wait for.
 */
const PREDICTION_MS = 10_000;

interface FullPlaces {
  readonly parked: boolean;
  readonly limited: boolean;
}

export class Backpressure {
  readonly #options: FromListsOptions;
  #heldBack = new Map<string, FullPlaces>();
  /** By key of a place: its smallest size since Redis came near its limit. */
  readonly #smallest = new Map<string, number>();
  /** By queue: the number of awaited messages that were moved to its front. */
  readonly #awaited = new Map<string, number>();
  readonly #stalled = new Set<string>();
  /** By task, as it is spelled in a message: until when its messages are expected to be parked without an ETA. */
  readonly #parksUntil = new Map<string, number>();
  /** By queue: until when such messages are taken nevertheless. */
  readonly #passesUntil = new Map<string, number>();
  #entered = 0;
  #left = 0;
  #checkAt = 0;
  #peekAt = 0;
  #searchAt = 0;
  #warnedAt = -Infinity;

  constructor(options: FromListsOptions) {
    this.#options = options;
  }

  get isNearLimit(): boolean {
    return this.#smallest.size > 0;
  }

  /** True if any queue is held back. */
  get isActive(): boolean {
    return this.#heldBack.size > 0;
  }

  get needsCheck(): boolean {
    if (!this.isActive) return this.#entered >= WINDOW / 2;
    return this.#entered + this.#left >= WINDOW / 2 || performance.now() >= this.#checkAt;
  }

  /** Removes the queues that are held back from an idle worker's plan. A blocking pop on them would return at once. */
  restrict(plan: IdlePlan): IdlePlan {
    if (!this.isActive) return plan;
    const isWatched = (list: string): boolean => !this.holdsBack(this.#options.sources.queueOf(list));
    const takeInMs = this.#peekAt === 0 ? 0 : Math.min(plan.takeInMs, POLL_MS);
    return { blocked: plan.blocked.filter(isWatched), polled: plan.polled.filter(isWatched), takeInMs };
  }

  holdsBack(queue: string): boolean {
    return this.#heldBack.has(queue);
  }

  /** Records that the worker has left a message in Redis, which may be parked or in a wait list. */
  entered(): void {
    this.#entered += 1;
  }

  /** Records that a message is being parked. Every step that parks one must call this. */
  parking(delivery: Delivery): void {
    if (delivery.isDue) return;
    const { task, eta } = delivery.decode().headers;
    if (typeof eta === 'string' && (parseIso8601(eta)?.epochMs ?? 0) > Date.now()) return;
    for (const name of typeof task === 'string' ? spellings(task) : [''])
      this.#parksUntil.set(name, performance.now() + PREDICTION_MS);
  }

  /** Records that parked messages wait for one that may be anywhere in the queue, which therefore has to move on. */
  letPass(queue: string): void {
    this.#passesUntil.set(queue, performance.now() + PREDICTION_MS);
  }

  /** Ensures that a queued message is reached, because parked ones wait for it. */
  async reach(message: AwaitedMessage): Promise<void> {
    const { queue, task } = message;
    if (!this.holdsBack(queue)) return;
    // An ordered task must not overtake others.
    if (this.#options.numbering?.isOrdered(task, queue) === true) this.letPass(queue);
    else await this.#moveToFront(message);
  }

  /** Records that the worker has taken this many messages out of those places. Returns the number. */
  left(count: number): number {
    this.#left += count;
    return count;
  }

  /** Records that ordered tasks wait for an unsorted message, which may have been requeued at the queue's front. */
  stalled(queue: string): void {
    if (this.holdsBack(queue)) this.#stalled.add(queue);
  }

  /** Decides which queues are held back. */
  async check(): Promise<void> {
    const { redis, keys } = this.#options;
    const entered = this.#entered;
    this.#entered = 0;
    this.#left = 0;
    this.#checkAt = performance.now() + POLL_MS;
    const { isNearLimit, usage } = await checkMemory(redis, `${keys.own}absent`);
    if (isNearLimit) this.#heldBack = await this.#findFullPlaces(usage, entered);
    else for (const each of [this.#heldBack, this.#smallest, this.#awaited, this.#stalled]) each.clear();
    if (!this.isActive) return;
    this.#warn(usage);
    if (performance.now() >= this.#searchAt) void this.#advanceAwaited();
  }

  /** Calls `take` for each queue that is held back, with the number of its next messages that may be taken. */
  async takeFronts(take: (queue: string, count: number) => Promise<number>): Promise<number> {
    if (performance.now() < this.#peekAt) return 0;
    let total = 0;
    for (const [queue, full] of this.#heldBack) {
      const awaited = this.#awaited.get(queue) ?? 0;
      const count = awaited || (await this.#countPassing(queue, full));
      const taken = count > 0 ? await take(queue, count) : 0;
      if (awaited > 0) this.#awaited.set(queue, Math.max(0, (this.#awaited.get(queue) ?? 0) - taken));
      total += taken;
    }
    this.#peekAt = total > 0 ? 0 : performance.now() + POLL_MS / 2;
    return total;
  }

  /** @param entered - how many messages have moved since the last check. They count against a new window. */
  async #findFullPlaces(usage: MemoryUsage | null, entered: number): Promise<Map<string, FullPlaces>> {
    const { redis, keys } = this.#options;
    const { queues } = this.#options.sources;
    const window = Math.max(WINDOW, usage?.evicts === true ? usage.limit / EVICTING_BYTES_PER_MESSAGE : 0);
    const places = queues.flatMap((queue) => [keys.parked(queue), keys.waiting(queue)]);
    const counts = await sizes(
      redis,
      places.map((key) => ['ZCARD', key]),
    );
    const areFull = places.map((key, i) => {
      const count = counts[i] ?? 0;
      const smallest = Math.min(count, this.#smallest.get(key) ?? Math.max(0, count - entered));
      this.#smallest.set(key, smallest);
      return count >= smallest + window;
    });
    const heldBack = new Map<string, FullPlaces>();
    for (const [i, queue] of queues.entries()) {
      const [parked = false, limited = false] = areFull.slice(2 * i, 2 * i + 2);
      if (parked || limited) heldBack.set(queue, { parked, limited });
    }
    return heldBack;
  }

  async #countPassing(queue: string, full: FullPlaces): Promise<number> {
    const { redis, sources, skippedTasks, waiting } = this.#options;
    const isStalled = this.#stalled.delete(queue);
    const front = await PEEK_FRONT.run(redis, sources.listsOf([queue]), MAX_PEEKED, MAX_PEEKED_BYTES);
    const now = performance.now();
    const predicts = full.parked && now >= (this.#passesUntil.get(queue) ?? 0);
    const blocked = front.findIndex(({ task, hasFutureEta, hasPosition }) => {
      // A fetch would skip this message, and take one that was not examined.
      if (skippedTasks.has(queue, task)) return true;
      if (isStalled && hasPosition) return false;
      if (predicts && now < (this.#parksUntil.get(task) ?? 0)) return true;
      return hasFutureEta ? full.parked : full.limited && (task === '' || waiting()?.mayDelay(task, queue) === true);
    });
    return blocked === -1 ? front.length : blocked;
  }

  /**
   * Moves the messages that wait lists are waiting for to the front of their queues. The retry of an ordered task is
   * behind the backlog, which cannot move until that retry has run. Never rejects.
   */
  async #advanceAwaited(): Promise<void> {
    const { waiting, logger } = this.#options;
    const startedAt = performance.now();
    this.#searchAt = Infinity;
    try {
      for (const message of (await waiting()?.findAwaited?.([...this.#heldBack.keys()])) ?? [])
        await this.#moveToFront(message);
    } catch (error) {
      logger.debug('The search for the next messages of ordered tasks failed, and will be repeated', { error });
    }
    this.#searchAt = performance.now() + (performance.now() - startedAt) * SEARCH_PAUSE_FACTOR;
  }

  async #moveToFront({ queue, list, task, raw }: AwaitedMessage): Promise<void> {
    const { redis, sources, skippedTasks } = this.#options;
    const [firstList = list] = sources.listsOf([queue]);
    if (!skippedTasks.has(queue, task) && (await MOVE_TO_FRONT.run(redis, list, firstList, raw)))
      this.#awaited.set(queue, Math.min(WINDOW, (this.#awaited.get(queue) ?? 0) + 1));
  }

  #warn(usage: MemoryUsage | null): void {
    if (performance.now() - this.#warnedAt < WARN_EVERY_MS) return;
    this.#warnedAt = performance.now();
    const level =
      usage === null ? 'is out of memory' : `uses ${Math.round((100 * usage.used) / usage.limit)} % of maxmemory`;
    const queues = [...this.#heldBack.keys()].map((queue) => JSON.stringify(queue)).join(', ');
    this.#options.logger.warn(
      `Redis ${level}, so tasks that wait for an ETA, a limit or a unique key stay in ${queues}, where they need less memory. ` +
        'Tasks behind them wait too. To avoid that, raise maxmemory',
    );
  }
}

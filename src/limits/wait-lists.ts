/**
 * The worker's side of limits over all workers: it asks whether the messages that it has taken may start, and takes those whose
 * wait is over. All counts and lines are in Redis (scripts.ts).
 *
 * A worker that frees a place first tries to start the next message itself. If it cannot, it tells the other workers by pub/sub,
 * so that none has to poll.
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
  /** The worker's current instance. */
  readonly instance: () => string;
  /** The queues that the worker consumes now. */
  readonly queues: () => readonly string[];
  /** How many more tasks could start here at once. */
  readonly free: () => number;
  /** How many more may wait here for a slot. */
  readonly ahead: () => number;
  /** The registered tasks, each with the most messages that the worker takes of it now. */
  readonly wanted: () => Record<string, number>;
  /** Whether no worker runs a task that is not registered here. False while that is being found out. */
  readonly isNobodys: (queue: string, task: string) => boolean;
  /** Limits that this worker's code no longer has. */
  readonly ended: readonly string[];
  /** What the limits of this worker's tasks and queues allow, by name. */
  readonly allowances?: ReadonlyMap<string, Allowance>;
  /** Queues with `fairBy`. */
  readonly fairQueues: readonly string[];
  /** Queues that have a backlog list. */
  readonly shownQueues: readonly string[];
  readonly isLimited: (task: string, queue: string) => boolean;
  /** No waiting message may start now. */
  readonly declined: () => void;
  /** A waiting message may be able to start here. */
  readonly look: () => void;
}

export interface Admission extends Applicant {
  readonly delivery: Delivery;
  /** True: it starts here, now. False: it waits in Redis, or this worker no longer holds it. */
  readonly answer: (starts: boolean) => void;
}

const MAX_BATCH = 200;
/** After one message of a task had to wait for a limit, the next ones are expected to for this long. */
const REFUSED_MS = 2000;
/** After a message had to wait in Redis for a free slot, none are prefetched for this long. */
const FULL_MS = 5000;
/** Lines that open within this time are announced together. */
const TELL_MS = 10;
/** Between two looks at lines that open by the clock. At high rates several messages start at each look. */
const LEAST_PAUSE_MS = 10;
/** A worker that has missed an announcement looks by itself. */
const LONGEST_PAUSE_MS = 5000;

export class Lines implements Waiting {
  readonly slots: Slots;
  readonly #options: LinesOptions;
  readonly #calls: AnsweredCalls;
  readonly #closed = new AbortController();
  readonly #admissions = new Gathering<Admission>(MAX_BATCH, (batch) => this.#admitAll(batch));
  /** Tasks of which a message had to wait, by until when the next ones are expected to. */
  readonly #refused = new Map<string, number>();
  /** Tasks in the lines that no worker runs. The next look takes their messages, so that they fail. */
  #nobodys: readonly string[] = [];
  #slotNumber = 0;
  #admitting = 0;
  #sorting = 0;
  #sorted: ReadonlySet<string>;
  #fullUntil = 0;
  #dueAt = 0;
  /** This worker has opened a line, and has not told the others. */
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

  /** Messages without an answer yet. Those of queues with turns are left out, because most of them will wait. */
  get admitting(): number {
    return this.#admitting;
  }

  /** A prefetched message would wait in Redis, and not here. */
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
    // Without this connection the worker still looks by itself, so it does not wait for one that Redis refuses.
    await Promise.race([subscriber.subscribe(settings.keys.opened), sleep(LONGEST_PAUSE_MS, this.#closed.signal)]);
  }

  /** Asks whether a message may start. */
  admit(admission: Admission): void {
    admission.delivery.isAsking = true;
    if (this.#sorted.has(admission.delivery.queue)) this.#sorting += 1;
    else this.#admitting += 1;
    this.#admissions.add(admission);
  }

  /** Resolves when each message that asked has its answer. */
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
    // A `look` during the call resets this, so that its news is not lost.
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

  /** A waiting message may be able to start here by now. */
  look(): void {
    this.#dueAt = 0;
    this.#options.look();
  }

  /** Called regularly, and when Redis may have lost its data. */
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

  /** The worker leaves, and none of its tasks runs any more. */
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
      // If the worker has left, others recover what it holds. Otherwise nobody would run these tasks.
      if (this.#closed.signal.aborted) return [];
      const tasks = [...new Set(batch.map(({ task }) => task))].join(', ');
      logger.error(`Redis cannot tell what limits allow, and these tasks run without theirs: ${tasks}`, { error });
      return batch.map(() => ({ slot: '' }));
    }
  }

  /** Turns are off while a Python worker consumes the queue, because that worker would find the list empty. */
  async #lookForPythonWorkers(): Promise<void> {
    const { redis, settings, logger, fairQueues } = this.#options;
    const sorted = new Set<string>();
    for (const queue of fairQueues) {
      const others = await foreignConsumers(redis, settings.keys, queue);
      if (others.length === 0) sorted.add(queue);
      else if (this.#sorted.has(queue))
        logger.warn(`Tasks of queue "${queue}" take no turns: ${others.join(', ')} consumes it too, and knows none`);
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

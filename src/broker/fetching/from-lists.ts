/** Takes batches of messages from the queues' lists, and from inboxes whose message could not be delivered at once. */
import type { SourceLists, Sources } from '../base/sources.ts';
import type { Waiting } from '../base/waiting.ts';
import { Delivery } from '../holding/delivery.ts';
import { AsideCheck, type AsideCheckOptions } from './aside-check.ts';
import { MAX_BATCH, MAX_BATCH_BYTES, type Demand } from './demand.ts';
import type { Inbox, Inboxes } from './inboxes.ts';
import type { Intake } from './intake.ts';
import type { PassedBy } from './skipped-tasks.ts';
import { TAKE } from './scripts.ts';
import { CommonShape } from './shape.ts';
import type { Refill, ThrottledTasks } from './throttled-tasks.ts';

/** The pause after a take whose look at passed-by messages was cut short. It leaves Redis time for other clients. */
const REST_MS = 20;
/** How often a list with passed-by messages is looked through. */
const CROWDED_MS = 250;
/** How often lists without a blocking pop are looked at. */
const UNWATCHED_MS = 1000;

export interface FromListsOptions extends AsideCheckOptions {
  readonly sources: Sources;
  /** Tasks whose messages stay in their lists. */
  readonly passedBy: PassedBy;
  readonly throttled: ThrottledTasks;
  readonly waiting: () => Waiting | undefined;
}

/** How an idle worker watches its lists. */
export interface IdlePlan {
  /** Lists that get a blocking pop. */
  readonly blocked: readonly string[];
  /** Lists that are polled, for want of sockets. */
  readonly polled: readonly string[];
  /** Milliseconds until a take must look at the remaining lists. */
  readonly takeInMs: number;
}

export class FromLists {
  readonly #options: FromListsOptions;
  readonly #intake: Intake;
  readonly #inboxes: Inboxes;
  readonly #aside: AsideCheck;
  readonly #shape = new CommonShape();
  #wrongType = new Set<string>();
  /** Lists in which the last take passed messages by. A blocking pop would bring one of those. */
  #crowded = new Set<string>();
  #isCutShort = false;
  #served = 1;

  constructor(options: FromListsOptions, intake: Intake, inboxes: Inboxes) {
    this.#options = options;
    this.#intake = intake;
    this.#inboxes = inboxes;
    this.#aside = new AsideCheck(options);
  }

  /** @param isWanted - chooses among the queues. @returns how many messages were delivered */
  async take(demand: Demand, isWanted?: (queue: string) => boolean): Promise<number> {
    const { sources } = this.#options;
    const filled = await this.#inboxes.own();
    if (isWanted === undefined) return this.#take(demand, filled, sources.withInboxes(filled));
    const inboxes = filled.filter(([, list]) => isWanted(sources.queueOf(list)));
    return this.#take(demand, inboxes, sources.withInboxes(inboxes, sources.of(isWanted)));
  }

  /** Takes messages of one throttled task, past all others. */
  async refill(refill: Refill, { free, room }: Demand): Promise<void> {
    const { sources, throttled } = this.#options;
    const wanted = Math.min(refill.wanted(), free + room);
    const taken = await this.#take({ free: wanted, room: 0, ahead: 0 }, [], sources.withInboxes([]), refill);
    if (taken < wanted && !this.#isCutShort) throttled.end(refill);
    else if (taken === 0) refill.restsUntil = Date.now() + REST_MS;
  }

  async #take(demand: Demand, inboxes: readonly Inbox[], lists: SourceLists, refill?: Refill): Promise<number> {
    if (lists.keys.length === 0) return 0;
    const { redis, keys, sources, passedBy, waiting, maxMessageBytes } = this.#options;
    const { unacked } = this.#intake;
    const request = {
      free: Math.min(demand.free, MAX_BATCH),
      room: Math.min(demand.room, MAX_BATCH),
      ahead: demand.ahead,
      maxBytes: MAX_BATCH_BYTES,
      maxMessageBytes,
      served: this.#served,
      shape: this.#shape.current,
    };
    const { text, marks } = refill ?? passedBy;
    const filters = {
      passedBy: text,
      marks: marks.text,
      limited: refill === undefined ? (waiting()?.limited ?? '') : '',
    };
    const reply = await this.#inboxes.emptying(inboxes, () =>
      TAKE.run(redis, keys, unacked.instance, lists, request, filters),
    );
    this.#served = reply.served;
    this.#shape.learn(reply.taken, reply.matched);
    this.#isCutShort = reply.isCutShort;
    this.#noteWrongTypes(reply.wrongType.map((list) => lists.keys[list] as string));

    const count = this.#intake.deliver(
      reply.taken.map(({ list, field, raw }) => {
        sources.seen(lists.keys[list] as string);
        return new Delivery(unacked, field, lists.queues[list] as string, raw);
      }),
    );
    const isInboxCrowded = this.#noteCrowded(reply.crowded, lists, new Map(inboxes), refill);
    // An inbox keeps its message if no slot was free for it, or if it was passed by.
    if (inboxes.length > demand.free || isInboxCrowded) await this.#inboxes.giveBack(inboxes);
    return count + (reply.setAside > 0 ? await this.takeAside() : 0);
  }

  /** Checks the doubtful messages in full, and delivers those that pass. @returns how many were delivered */
  async takeAside(): Promise<number> {
    const { unacked } = this.#intake;
    const admitted = await this.#aside.run(unacked.instance, (list) => this.#options.sources.queueOf(list));
    return this.#intake.deliver(admitted.map(({ field, queue, raw }) => new Delivery(unacked, field, queue, raw)));
  }

  idlePlan(): IdlePlan {
    const { sources } = this.#options;
    const watched = sources.watched();
    const blocked = watched.filter((list) => !this.#crowded.has(list));
    const polled = sources.beyond(watched).filter((list) => !this.#crowded.has(list) && !this.#wrongType.has(list));
    return { blocked, polled, takeInMs: this.#takeInMs(blocked.length + polled.length) };
  }

  #takeInMs(coveredLists: number): number {
    if (this.#isCutShort || this.#options.throttled.isWanting) return REST_MS;
    if (this.#crowded.size > 0) return CROWDED_MS;
    return coveredLists === this.#options.sources.lists.length ? Infinity : UNWATCHED_MS;
  }

  /** @param listOfInbox - the inboxes among `lists`. @returns whether a message in an inbox was passed by */
  #noteCrowded(
    crowded: readonly { list: number; mark: string }[],
    lists: SourceLists,
    listOfInbox: ReadonlyMap<string, string>,
    refill?: Refill,
  ): boolean {
    this.#crowded = new Set();
    let isInboxCrowded = false;
    for (const { list, mark } of crowded) {
      const key = lists.keys[list] as string;
      isInboxCrowded ||= listOfInbox.has(key);
      this.#crowded.add(listOfInbox.get(key) ?? key);
      if (refill === undefined) this.#options.passedBy.seen(lists.queues[list] as string, key, mark);
      else refill.marks.set(key, mark);
    }
    return isInboxCrowded;
  }

  #noteWrongTypes(lists: readonly string[]): void {
    for (const list of lists) {
      if (this.#wrongType.has(list)) continue;
      this.#options.logger.error(
        `The key ${JSON.stringify(list)} of a queue holds something that is no list: nothing is consumed from it. Rename or delete that key, or consume another queue`,
      );
    }
    this.#wrongType = new Set(lists);
  }
}

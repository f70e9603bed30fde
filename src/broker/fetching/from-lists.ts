/**
 * Takes chunks of messages from the queues' lists with the TAKE script. Also takes the messages from blocking pops
 * that could not use the fast path (arrivals.ts).
 */
import type { SourceLists, Sources } from '../base/sources.ts';
import type { WaitListSource } from '../base/waiting.ts';
import type { Unacked } from '../holding/unacked.ts';
import { ChunkPlan, type ChunkRequest } from './chunk-plan.ts';
import { MAX_CHUNK, type Demand, type QueueRoom } from './demand.ts';
import type { Inbox, Inboxes } from './inboxes.ts';
import { sizeOf, type Fetched, type Intake, type IntakeOptions } from './intake.ts';
import type { Anchors, ScanReport } from './anchors.ts';
import type { SkippedTasks } from './skipped-tasks.ts';
import { TAKE } from './scripts.ts';
import type { Refill, ThrottledTasks } from './throttled-tasks.ts';

/**
 * Delay before the next TAKE call if the last one stopped early, because it had scanned too many messages that this
 * worker leaves in the list. The delay gives Redis time for other clients.
 */
const SCAN_PAUSE_MS = 20;
/** Polling interval for lists that contain messages that this worker leaves for later or for other workers. */
const SKIPPING_POLL_MS = 250;
/** Polling interval for lists that have no blocking pop. */
const UNWATCHED_POLL_MS = 1000;
/** A removal that passes this many messages costs Redis more than the rest of the call. */
const DEEP_REMOVAL = 1000;

export interface FromListsOptions extends IntakeOptions {
  readonly sources: Sources;
  readonly queueRoom?: QueueRoom | undefined;
  /** Tasks that this worker skips. Their messages stay in the lists. */
  readonly skippedTasks: SkippedTasks;
  readonly throttled: ThrottledTasks;
  /** Returns undefined until this worker has encountered a limit. */
  readonly waiting: () => WaitListSource | undefined;
}

/** How an idle worker watches its lists. */
export interface IdlePlan {
  /** Lists that get a blocking pop. */
  readonly blocked: readonly string[];
  /** Lists that are polled with EXISTS, because the limit on blocking connections is reached. */
  readonly polled: readonly string[];
  /**
   * Milliseconds until the next regular fetch, which checks the lists that have no blocking pop and are not polled.
   * Infinity if there are no such lists.
   */
  readonly takeInMs: number;
}

/** Delivers the messages of lost replies, which are older than `chunk`. Returns undefined if none can have been lost. */
type AdoptLost = (chunk: readonly Fetched[]) => Promise<void> | undefined;

/** The parts of a fetch that all its chunks share. */
interface Fetch {
  readonly demand: Demand;
  readonly lists: SourceLists;
  readonly refill?: Refill;
}

interface Taken {
  readonly unacked: Unacked;
  readonly chunk: readonly Fetched[];
  /** True if the script may have left a message in one of the inboxes. */
  readonly hasLeftovers: boolean;
}

export class FromLists {
  readonly #options: FromListsOptions;
  readonly #intake: Intake;
  readonly #inboxes: Inboxes;
  readonly #adoptLost: AdoptLost;
  #wrongType = new Set<string>();
  /**
   * Lists in which the last fetch left messages that this worker does not want (tasks that only other workers run, or
   * that are over their rate limit). They get no blocking pop, because it would return one of those messages.
   */
  readonly #listsWithSkips = new Set<string>();
  #wasRemovalDeep = false;
  #served = 1;
  #delivered: Promise<void> = Promise.resolve();

  constructor(options: FromListsOptions, intake: Intake, inboxes: Inboxes, adoptLost: AdoptLost) {
    this.#options = options;
    this.#intake = intake;
    this.#inboxes = inboxes;
    this.#adoptLost = adoptLost;
  }

  /** Resolves when the fetch that is under way has delivered its last chunk, or has failed. */
  get delivered(): Promise<void> {
    return this.#delivered;
  }

  /** Takes and delivers messages. @param isWanted - filters the queues. @returns the number of messages taken */
  async take(demand: Demand, isWanted?: (queue: string) => boolean): Promise<number> {
    const { sources } = this.#options;
    // A deep removal costs the same for one message as for many, so the prefetched ones are used up first.
    if (this.#wasRemovalDeep && demand.free <= 0 && demand.ahead > 0) return 0;
    const filled = await this.#inboxes.own();
    if (isWanted === undefined) return this.#take({ demand, lists: sources.withInboxes([]) }, filled);
    const inboxes = filled.filter(([, list]) => isWanted(sources.queueOf(list)));
    return this.#take({ demand, lists: sources.of(isWanted) }, inboxes);
  }

  /**
   * Takes messages of one rate-limited task only, and skips all other messages.
   *
   * @param isWanted - filters the queues. Once those have no more messages of the task, it is no longer throttled.
   */
  async refill(refill: Refill, { free, room }: Demand, isWanted: (queue: string) => boolean): Promise<number> {
    const { sources, throttled } = this.#options;
    const wanted = Math.min(refill.wanted(), free + room);
    const lists = sources.of(isWanted);
    refill.anchors.keepOnly(lists.keys);
    const taken = await this.#take({ demand: { free: wanted, room: 0, ahead: 0 }, lists, refill }, []);
    const exhausted = lists.keys.filter((list) => refill.anchors.isExhausted(list));
    if (taken < wanted && !refill.anchors.isUnfinished) throttled.end(refill, exhausted);
    else if (taken === 0) refill.pausedUntil = Date.now() + SCAN_PAUSE_MS;
    return taken;
  }

  /** Requests each chunk before it decodes the previous one, so that Redis and the worker do not take turns. */
  async #take(fetch: Fetch, inboxes: readonly Inbox[]): Promise<number> {
    const maySplit = fetch.refill === undefined && this.#options.queueRoom === undefined && !this.#wasRemovalDeep;
    // A second chunk would not know that it is behind a message that the first has skipped in an inbox.
    const maySkipInInbox = inboxes.length > 0 && this.#options.skippedTasks.text !== '';
    const plan = new ChunkPlan(fetch.demand, maySplit && !maySkipInInbox);
    const done = Promise.withResolvers<undefined>();
    this.#delivered = done.promise;
    let count = 0;
    try {
      let pending: Promise<Taken> | undefined = this.#request(fetch, plan.next, inboxes);
      while (pending !== undefined) {
        const { unacked, chunk, hasLeftovers }: Taken = await pending;
        count += chunk.length;
        // A call that is resent after a reconnect takes a second chunk, which must not overtake the first.
        const adopting = this.#adoptLost(chunk);
        const bytes = chunk.reduce((sum, { message }) => sum + sizeOf(message), 0);
        const hasNext: boolean = adopting === undefined && plan.advance(chunk.length, bytes);
        pending = hasNext ? this.#request(fetch, plan.next, []) : undefined;
        // An error is thrown in the next round, after this chunk has been delivered.
        pending?.catch(() => undefined);
        // Let the acks and results that are due go out first, so that Redis has work during the decoding.
        await (hasNext ? new Promise((resolve) => setImmediate(resolve)) : adopting);
        await this.#intake.accept(unacked, chunk, 'hidden');
        // Other workers cannot see a message in an inbox.
        if (hasLeftovers) await this.#inboxes.requeue(inboxes);
      }
      return count;
    } finally {
      done.resolve(undefined);
    }
  }

  async #request(fetch: Fetch, wanted: ChunkRequest, inboxes: readonly Inbox[]): Promise<Taken> {
    const { redis, keys, sources, skippedTasks, waiting, numbering, maxMessageBytes, queueRoom } = this.#options;
    const { demand, refill } = fetch;
    const { unacked } = this.#intake;
    const { text, anchors } = refill ?? skippedTasks;
    const lists = sources.withInboxes(inboxes, fetch.lists);
    this.#forgetUnfiltered(anchors, text === '' ? [] : sources.lists);
    if (lists.keys.length === 0) return { unacked, chunk: [], hasLeftovers: false };
    const request = {
      maxMessageBytes,
      ...wanted,
      served: this.#served,
      queueRoom: queueRoom && Object.fromEntries([...queueRoom].map(([queue, room]) => [JSON.stringify(queue), room])),
    };
    const filters = {
      skipped: text,
      anchors: text === '' ? '' : anchors.request(lists.keys, refill === undefined),
      limited: refill === undefined && (demand.max ?? Infinity) >= MAX_CHUNK ? (waiting()?.limited ?? '') : '',
      numbering: numbering?.requestFor(unacked.instance) ?? '',
    };
    const reply = await this.#inboxes.emptying(inboxes, () =>
      this.#intake.taking(() => TAKE.run(redis, keys, unacked.instance, lists, request, filters)),
    );
    this.#served = reply.served;
    if (refill === undefined) this.#wasRemovalDeep = reply.removalDepth >= DEEP_REMOVAL;
    const hasSkipInInbox = text !== '' && this.#recordScans(reply.scans, lists, new Map(inboxes), anchors);
    this.#logWrongTypes(reply.wrongType.map((list) => lists.keys[list] as string));

    const leftAt = new Map(reply.leftAt.map(({ field, micros }) => [field, micros]));
    const nextBehind = reply.scans.length === 0 ? undefined : neighborsOf(reply.scans, lists, new Map(inboxes));
    const chunk = reply.taken.map(({ list, field, message }) => {
      sources.markSeen(lists.keys[list] as string);
      return {
        field,
        queue: lists.queues[list] as string,
        message,
        leftAt: leftAt.get(field),
        behind: nextBehind?.(list),
      };
    });
    return { unacked, chunk, hasLeftovers: inboxes.length > wanted.free || hasSkipInInbox || queueRoom !== undefined };
  }

  idlePlan(): IdlePlan {
    const { sources, queueRoom } = this.#options;
    const watched = sources.watched();
    const isWatchable = (list: string): boolean => !this.#listsWithSkips.has(list);
    const hasRoom = (list: string): boolean => queueRoom?.get(sources.queueOf(list)) !== 0;
    const blocked = watched.filter(isWatchable);
    const polled = sources.polled(watched).filter((list) => isWatchable(list) && !this.#wrongType.has(list));
    const takeInMs = this.#takeInMs(blocked.length + polled.length);
    return { blocked: blocked.filter(hasRoom), polled: polled.filter(hasRoom), takeInMs };
  }

  #takeInMs(coveredLists: number): number {
    if (this.#options.skippedTasks.anchors.isUnfinished || this.#options.throttled.needsRefill) return SCAN_PAUSE_MS;
    if (this.#listsWithSkips.size > 0) return SKIPPING_POLL_MS;
    return coveredLists === this.#options.sources.lists.length ? Infinity : UNWATCHED_POLL_MS;
  }

  #forgetUnfiltered(anchors: Anchors, filtered: readonly string[]): void {
    anchors.keepOnly(filtered);
    for (const list of this.#listsWithSkips) if (!filtered.includes(list)) this.#listsWithSkips.delete(list);
  }

  /**
   * Records the lists in which TAKE skipped messages, and how far it scanned each.
   *
   * @param listOfInbox - maps each inbox in `lists` to its source list
   * @returns true if a message in an inbox was skipped
   */
  #recordScans(
    scans: readonly { list: number; report: ScanReport }[],
    lists: SourceLists,
    listOfInbox: ReadonlyMap<string, string>,
    anchors: Anchors,
  ): boolean {
    const { skippedTasks } = this.#options;
    const reports = new Map(scans.map(({ list, report }) => [lists.keys[list] as string, report]));
    for (const [i, key] of lists.keys.entries()) {
      const [queue, report] = [lists.queues[i] as string, reports.get(key)];
      if (!listOfInbox.has(key)) anchors.record(key, queue, report);
      if (anchors === skippedTasks.anchors && report?.trail !== undefined) skippedTasks.recordSkip(queue);
      this.#listsWithSkips.delete(key);
    }
    for (const key of reports.keys()) this.#listsWithSkips.add(listOfInbox.get(key) ?? key);
    return [...listOfInbox.keys()].some((inbox) => reports.has(inbox));
  }

  #logWrongTypes(lists: readonly string[]): void {
    for (const list of lists) {
      if (this.#wrongType.has(list)) continue;
      this.#options.logger.error(
        `The key ${JSON.stringify(list)} of a queue is not a list: nothing is consumed from it. Rename or delete that key, or consume another queue`,
      );
    }
    this.#wrongType = new Set(lists);
  }
}

/** Returns a function that gives, for each message taken from a list in turn, the last skipped message before it. */
function neighborsOf(
  scans: readonly { list: number; report: ScanReport }[],
  lists: SourceLists,
  listOfInbox: ReadonlyMap<string, string>,
): (list: number) => Fetched['behind'] {
  const behind = new Map(scans.map(({ list, report }) => [list, report.behind?.values()]));
  // A message that was skipped in an inbox returns to the front of its list.
  const fronts = new Map(
    scans.map(({ list, report }) => [listOfInbox.get(lists.keys[list] as string), report.trail?.[0]]),
  );
  return (list) => {
    const digest = fronts.get(lists.keys[list]);
    return behind.get(list)?.next().value || (typeof digest === 'string' ? { digest, depth: 0 } : undefined);
  };
}

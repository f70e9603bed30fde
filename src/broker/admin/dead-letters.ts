/**
 * Lists, requeues and discards dead letters. A dead letter is a message that no worker could run (ADR 7), or a task
 * that failed permanently while `task_dead_letter_queue` was set. Celery has no counterpart: it drops these messages.
 */
import { randomUUID } from 'node:crypto';
import { InputError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import { printable } from '../../log/celery-log-lines.ts';
import type { Envelope } from '../../protocol/envelope.ts';
import { withoutCrashes } from '../../protocol/crashes.ts';
import { withoutSentAt } from '../../protocol/sent-at.ts';
import { isOutOfMemory } from '../../redis/base/classify-error.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { checkFilter, type FilterFields } from '../../util/values/filter.ts';
import type { Bindings } from '../routing/bindings.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { priorityStep } from '../base/priorities.ts';
import { readDeadLetterEntry } from '../places/dead-letter-entry.ts';
import { readMessage } from '../places/place.ts';
import { DeadLetterFinder, LETTER_ID } from './dead-letter-finder.ts';
import { READ_DEAD_LETTERS, RELEASE_DEAD_LETTER } from './scripts.ts';

/** A message that was stored because it could not run, or because its task failed permanently. */
export interface DeadLetter {
  /** The id to pass to `get`, `requeue` and `discard`. */
  readonly id: string;
  /** When the message became a dead letter. */
  readonly time: Date;
  /** The queue that the message came from; empty if that is unknown. */
  readonly queue: string;
  /** The reason why the message could not run, or the error that its task failed with. */
  readonly reason: string;
  /** The value of `task_dead_letter_queue` if the task failed permanently, otherwise null. */
  readonly deadLetterQueue: string | null;
  /** The name of the task, or null if the message cannot be decoded. */
  readonly taskName: string | null;
  /** The id of the task, or null if the message has no readable id. */
  readonly taskId: string | null;
  /** The original bytes of the message. For a failed task, the retry count in the message is reset. */
  readonly message: Buffer;
}

/** The filter and paging options of `app.deadLetters.page()`. */
export interface DeadLetterQuery {
  /** Returns only dead letters that came from this queue, or whose `deadLetterQueue` has this name. */
  readonly queue?: string | undefined;
  /** Maximum number of dead letters to return. @defaultValue 100 */
  readonly limit?: number | undefined;
  /** The `nextCursor` of the previous page. */
  readonly cursor?: string | null | undefined;
}

/** One page of the result of `app.deadLetters.page()`. */
export interface DeadLetterPage {
  /** The dead letters on this page, newest first. */
  readonly deadLetters: readonly DeadLetter[];
  /** The cursor of the next page; null on the last page. */
  readonly nextCursor: string | null;
}

/** Selects dead letters: by a list of dead letter ids or task ids, all of them, or all from one queue. */
export type DeadLetterChoice =
  | readonly string[]
  | 'all'
  | {
      /** Selects all dead letters of this queue. */
      readonly queue: string;
    };

export interface DeadLettersPort {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  readonly bindings: Bindings;
  readonly prioritySteps: readonly number[];
  readonly logger: Logger;
  /** Requeues a task's dead letter, and removes the traces of its failure. Returns false if nothing was sent. */
  readonly resend?: (letter: Resend) => Promise<boolean>;
  readonly onDiscarded?: (taskIds: readonly string[]) => Promise<void>;
  /** Returns why this task's dead letter must never run, or null if it may. */
  readonly whyObsolete?: (taskId: string) => Promise<string | null>;
}

export interface RequeueReport {
  readonly requeued: string[];
  /** The dead letters that were discarded instead, each with a sentence that says why. */
  readonly discarded: { readonly id: string; readonly notice: string }[];
}

export interface Resend {
  readonly letterId: string;
  readonly taskId: string;
  readonly envelope: Envelope;
  readonly text: Buffer;
  readonly lists: readonly string[];
}

/** An entry of the dead letter stream, with the exchange and routing key needed to requeue it. */
interface Entry extends DeadLetter {
  readonly exchange: string;
  readonly routingKey: string;
  readonly envelope: Envelope | null;
}

const FIELDS: FilterFields<DeadLetterQuery> = { queue: 'one', limit: 'option', cursor: 'option' };
const PAGE_SIZE = 100;
const PAGE_BYTES = 8_388_608;

/** Lists, requeues and deletes the messages that could not run or failed permanently. Use it as `app.deadLetters`. */
export class DeadLetters {
  readonly #port: () => DeadLettersPort;

  constructor(port: () => DeadLettersPort) {
    this.#port = port;
  }

  /** Returns the dead letters that match the query, newest first. */
  async list(query?: DeadLetterQuery): Promise<DeadLetter[]> {
    return Array.fromAsync(this.each(query));
  }

  /**
   * Returns the same dead letters as `list`, plus the cursor of the next page.
   *
   * @throws InputError if the cursor is invalid.
   */
  async page(query: DeadLetterQuery = {}): Promise<DeadLetterPage> {
    checkFilter('deadLetters.page', query, FIELDS);
    const { limit = 100 } = query;
    const found = await this.list({ ...query, limit: limit + 1 });
    const deadLetters = found.slice(0, limit);
    return { deadLetters, nextCursor: found.length > limit ? (deadLetters.at(-1)?.id ?? null) : null };
  }

  /**
   * Iterates over the same dead letters as `list`, but loads them a page at a time, because they can be very large.
   *
   * @throws InputError if the cursor is invalid.
   */
  async *each(query: DeadLetterQuery = {}): AsyncGenerator<DeadLetter, void, undefined> {
    checkFilter('deadLetters.list', query, FIELDS);
    const { queue, limit = 100, cursor } = query;
    let remaining = limit;
    const isFirstPage = cursor === undefined || cursor === null;
    if (!isFirstPage && !LETTER_ID.test(cursor)) {
      throw new InputError(`${JSON.stringify(cursor)} is not a cursor`, [
        { path: 'cursor', message: 'must be the next cursor of the page before' },
      ]);
    }
    if (remaining <= 0) return;
    for await (const entry of this.#read('XREVRANGE', isFirstPage ? '+' : `(${cursor}`, '-')) {
      if (queue !== undefined && !belongsTo(queue, entry)) continue;
      yield toDeadLetter(entry);
      remaining -= 1;
      if (remaining <= 0) return;
    }
  }

  /**
   * Returns the dead letter with this id or, given a task id, that task's newest dead letter. Returns null if there is
   * none.
   */
  async get(id: string): Promise<DeadLetter | null> {
    const entry = await this.finder().find(id);
    return entry === null ? null : toDeadLetter(entry);
  }

  /** Replaces `get` in a request that looks up many ids. @internal */
  finder(): DeadLetterFinder<Entry> {
    return new DeadLetterFinder((...range) => this.#read(...range));
  }

  /**
   * Sends dead letters back to the queues they came from. Sending the message and deleting the dead letter is atomic,
   * so a message is never lost or duplicated. A message that still cannot run becomes a dead letter again. For a task
   * with the `unique` option, the original send time is removed, so it counts as a new call. As after a rerun, a
   * failed task and the rest of its chain are PENDING again, and a failed job is `pending`.
   *
   * @returns the ids of the requeued dead letters. The others no longer existed, or have a warning in the log: they were
   * left in place because their queue is unknown, or discarded because their job has been resumed or restarted.
   */
  async requeue(choice: DeadLetterChoice): Promise<string[]> {
    const { requeued, discarded } = await this.requeueAndReport(choice);
    for (const { notice } of discarded) this.#port().logger.warn(printable(notice));
    return requeued;
  }

  /** Like `requeue`, for a caller that shows the notices itself. @internal */
  async requeueAndReport(choice: DeadLetterChoice): Promise<RequeueReport> {
    const reasons = new Map<string, string>();
    const released = await this.#release('requeue', choice, async (entry) => {
      const reason = entry.taskId === null ? null : await this.#port().whyObsolete?.(entry.taskId);
      if (reason == null) return this.#listsOf(entry);
      reasons.set(entry.id, reason);
      return [];
    });
    return {
      requeued: released.filter((id) => !reasons.has(id)),
      discarded: released
        .filter((id) => reasons.has(id))
        .map((id) => ({ id, notice: `Dead letter ${id} was discarded instead, because ${reasons.get(id)}.` })),
    };
  }

  /**
   * Deletes dead letters permanently. Their tasks leave the history's failures, unless they are jobs.
   * @returns the ids of the deleted dead letters.
   */
  async discard(choice: DeadLetterChoice): Promise<string[]> {
    const { onDiscarded, logger } = this.#port();
    const taskIds = new Map<string, string | null>();
    const ids = await this.#release('discard', choice, async ({ id, taskId }) => {
      taskIds.set(id, taskId);
      return [];
    });
    const discarded = ids.flatMap((id) => taskIds.get(id) ?? []);
    // Discarding frees a full Redis, so it must not fail on one.
    if (discarded.length > 0)
      await onDiscarded?.(discarded).catch((error: unknown) =>
        logger.warn('The history may still list the discarded tasks as failed', { error }),
      );
    return ids;
  }

  async #release(
    method: string,
    choice: DeadLetterChoice,
    listsOf: (entry: Entry) => Promise<string[] | null>,
  ): Promise<string[]> {
    checkChoice(method, choice);
    const { redis, keys } = this.#port();
    const released: string[] = [];
    const answers = keys.answers(randomUUID());
    let calls = 0;
    try {
      for await (const entry of this.#select(choice)) {
        const lists = await listsOf(entry);
        if (lists === null) continue;
        const letter = { ...entry, message: withoutCrashes(withoutSentAt(entry.message)) };
        const release = async (): Promise<boolean> => {
          const id = { answersKey: answers, field: 'answer:0', number: (calls += 1) };
          return (await RELEASE_DEAD_LETTER.run(redis, id, keys, letter, lists)).existed;
        };
        if ((await this.#resend(letter, lists)) ?? (await release())) released.push(entry.id);
      }
    } finally {
      // Delete the temporary hash in which the script cached its replies (so that a call resent after a lost connection
      // does not run twice). If the DEL fails, the hash expires after a day.
      if (calls > 0) await redis.command('DEL', answers).catch(() => undefined);
    }
    return released;
  }

  /** Returns undefined if the message is only to be moved, which a full Redis allows too. */
  async #resend({ id, taskId, envelope, message }: Entry, lists: readonly string[]): Promise<boolean | undefined> {
    if (taskId === null || envelope === null || lists.length === 0) return undefined;
    try {
      return await this.#port().resend?.({ letterId: id, taskId, envelope, text: message, lists });
    } catch (error) {
      if (isOutOfMemory(error)) return undefined;
      throw error;
    }
  }

  /**
   * Yields the selected dead letters. Unless they are selected by id, the oldest comes first, so that requeued messages
   * keep their order.
   */
  async *#select(choice: DeadLetterChoice): AsyncGenerator<Entry> {
    if (typeof choice === 'object' && !('queue' in choice)) {
      const finder = this.finder();
      for (const id of choice) {
        const entry = await finder.find(id);
        if (entry !== null) yield entry;
      }
      return;
    }
    const { redis, keys } = this.#port();
    const newest = (await redis.command('XREVRANGE', keys.quarantine, '+', '-', 'COUNT', 1)) as [string, unknown][];
    // Read only up to the dead letter that is the newest right now. A message that we requeue may fail again and be
    // appended to the same stream, and without an end point this loop would requeue it over and over.
    for await (const entry of newest.length === 0 ? [] : this.#read('XRANGE', '-', newest[0]?.[0] as string)) {
      if (choice === 'all' || belongsTo(choice.queue, entry)) yield entry;
    }
  }

  async *#read(command: 'XRANGE' | 'XREVRANGE', from: string, to: string): AsyncGenerator<Entry, void> {
    const { redis, keys } = this.#port();
    for (let at = from; ;) {
      const page = await READ_DEAD_LETTERS.run(redis, keys, command, at, to, { count: PAGE_SIZE, bytes: PAGE_BYTES });
      for (const { id, fields } of page) yield readEntry(id, fields);
      const last = page.at(-1)?.id;
      if (last === undefined || last === to) return;
      at = `(${last}`;
    }
  }

  /** Returns the keys of the lists to requeue a dead letter to, or null if its queue is unknown. */
  async #listsOf({ id, exchange, routingKey, envelope }: Entry): Promise<string[] | null> {
    const { keys, bindings, prioritySteps, logger } = this.#port();
    const queues = exchange === '' && routingKey === '' ? [] : await bindings.lookup(exchange, routingKey);
    if (queues.length > 0) {
      const step = priorityStep(envelope?.properties['priority'], prioritySteps);
      return queues.map((queue) => keys.list(queue, step));
    }
    const reason =
      exchange === ''
        ? 'its source queue is unknown'
        : `no queue is bound to exchange ${JSON.stringify(exchange)} for the routing key ${JSON.stringify(routingKey)}`;
    logger.warn(`Dead letter ${id} was not requeued: ${printable(reason)}`);
    return null;
  }
}

function checkChoice(method: string, choice: DeadLetterChoice): void {
  if (choice === 'all' || (typeof choice === 'object' && Symbol.iterator in Object(choice))) return;
  const filter = choice as { queue?: string } | undefined;
  if (filter?.queue === undefined) throw new TypeError(`${method}() takes a list of ids, { queue } or 'all'`);
  checkFilter(method, filter, { queue: 'one' });
}

function belongsTo(name: string, { queue, deadLetterQueue }: Entry): boolean {
  return queue === name || deadLetterQueue === name;
}

function toDeadLetter({ exchange: _exchange, routingKey: _key, envelope: _envelope, ...letter }: Entry): DeadLetter {
  return letter;
}

function readEntry(id: string, fields: readonly Buffer[]): Entry {
  const entry = readDeadLetterEntry(fields);
  // Decoding may fail: many messages are dead letters precisely because they are malformed.
  const { envelope = null, taskName = null, taskId = null } = readMessage(entry.message.toString()) ?? {};
  const { queue, reason, deadLetterQueue, ...route } = entry;
  const time = new Date(Number(id.split('-', 1)[0]));
  return { id, time, queue, reason, deadLetterQueue, taskName, taskId, envelope, ...route };
}

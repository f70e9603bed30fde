/**
 * Moves or copies messages from one broker to another. Counterpart: celery/contrib/migrate.py migrate_tasks, 5.6.3.
 *
 * A message that is being moved stays in `unacked` at the source until the destination has confirmed it. After a crash
 * it is on one of the two brokers, or at worst on both.
 *
 * Differs from Celery:
 *   - Only the selected messages leave their queue. Celery takes all messages, and requeues the unselected ones as
 *     redelivered and in a different order.
 *   - A message goes directly to the matching queue. Celery republishes it, so a message that was in two queues of one
 *     exchange arrives twice in each.
 *   - Bodies are forwarded unchanged, even if celeriac cannot decode them.
 *   - Messages that wait for an ETA (parked) or for a limit (limited) are migrated too.
 */
import { v7 as uuidv7 } from 'uuid';
import { ConfigError, DecodeError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import { printable } from '../../log/celery-log-lines.ts';
import type { Envelope } from '../../protocol/envelope.ts';
import { readdress } from '../../protocol/readdress.ts';
import { validateEnvelope } from '../../protocol/validate-envelope.ts';
import { openRedis } from '../../redis/connection/connection.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { requireServer, serverInfo, type ServerInfo } from '../../redis/connection/server-info.ts';
import { pause } from '../../util/async/sleep.ts';
import { Bindings } from '../routing/bindings.ts';
import { Transfers } from './transfers.ts';
import { EntryReader, unmarked } from '../holding/entries.ts';
import type { DeferredPlace } from '../places/place.ts';
import { Places } from '../places/places.ts';
import { newDeliveryTag } from '../base/delivery-tag.ts';
import { priorityStep } from '../base/priorities.ts';
import type { QueueDeclaration } from '../routing/queue.ts';
import { READ_LIST_PAGE, type Transfer } from './scripts.ts';
import type { BrokerSettings } from '../base/settings.ts';
import { MessageWriter } from '../routing/message-writer.ts';
import { SendMarks } from '../routing/send-marks.ts';

export interface MigrationOptions {
  readonly source: BrokerSettings;
  readonly destination: BrokerSettings;
  /** The queues to migrate, as they are declared at the source. */
  readonly queues: readonly QueueDeclaration[];
  /** Maps source queue names to destination queue names. Queues that are not listed keep their names. */
  readonly renamed: ReadonlyMap<string, string>;
  /** True to remove the messages from the source, false to copy them. */
  readonly isMove: boolean;
  readonly isWanted: (envelope: Envelope) => boolean | Promise<boolean>;
  /** Maximum number of messages to migrate. */
  readonly limit: number;
  /**
   * The migration stops when no message has arrived for this long. With Infinity, it runs until `signal` is aborted.
   */
  readonly idleSeconds: number;
  readonly signal: AbortSignal;
  readonly logger: Logger;
  readonly nodename: string;
  readonly leaseSeconds: number;
  /** Called for each message that reaches the destination. `total` is the number of messages at the start. */
  readonly onArrived: (envelope: Envelope, count: number, total: number) => void | Promise<void>;
}

/** A message that was chosen for migration. */
interface Candidate extends Transfer {
  readonly queue: string;
  readonly envelope: Envelope;
}

const PAGE_SIZE = 200;
const PAGE_BYTES = 4_194_304;
/** Interval for polling the source queues once they are empty. */
const POLL_MS = 200;

/**
 * Runs a migration.
 *
 * @returns the number of messages that reached the destination.
 * @throws ConfigError if a queue would be moved into itself, RedisReplyError if the destination rejects a message. The
 * rejected message and later ones stay at the source.
 */
export async function migrate(options: MigrationOptions): Promise<number> {
  const { source, destination } = options;
  const ports = [
    openRedis(source.target, source.connection),
    openRedis(destination.target, destination.connection),
  ] as const;
  try {
    await Promise.all(ports.map((port) => port.connect()));
    assertDifferentQueues(options, await requireServer(ports[0]), await serverInfo(ports[1]));
    return await new Migration(options, ...ports).run();
  } finally {
    await Promise.all(ports.map((port) => port.close()));
  }
}

/**
 * Throws if a queue would be migrated into itself: a move would never finish, and a copy would fill Redis. Run ids are
 * compared too, because one server can have several addresses.
 */
function assertDifferentQueues(
  { source, destination, queues, renamed }: MigrationOptions,
  sourceInfo: ServerInfo,
  destinationInfo: ServerInfo,
): void {
  const isSameServer =
    source.target.displayUrl === destination.target.displayUrl ||
    (sourceInfo.runId !== null &&
      sourceInfo.runId === destinationInfo.runId &&
      source.target.db === destination.target.db);
  const toItself = queues.find(({ name }) => (renamed.get(name) ?? name) === name);
  if (isSameServer && source.keys.prefix === destination.keys.prefix && toItself !== undefined)
    throw new ConfigError(`source and destination are the same: queue "${toItself.name}" would be moved into itself`);
}

class Migration {
  readonly #options: MigrationOptions;
  readonly #source: RedisPort;
  readonly #destination: RedisPort;
  readonly #marks: SendMarks;
  readonly #writer: MessageWriter;
  readonly #entries: EntryReader;
  readonly #places: Places;
  readonly #transfers: Transfers | null;
  /** Read cursor for each list: how many messages were read but left in the list, and the last of them. */
  readonly #cursors = new Map<string, { readonly count: number; readonly last: Buffer }>();
  #count = 0;
  #total = 0;

  constructor(options: MigrationOptions, source: RedisPort, destination: RedisPort) {
    this.#options = options;
    this.#source = source;
    this.#destination = destination;
    this.#marks = new SendMarks(destination, options.destination.keys);
    this.#writer = new MessageWriter(destination, this.#marks);
    const { keys, prioritySteps } = options.source;
    this.#entries = new EntryReader(source, keys, new Bindings(source, keys), prioritySteps);
    this.#places = new Places(source, options.source);
    this.#transfers = options.isMove ? new Transfers({ ...options, redis: source, settings: options.source }) : null;
  }

  async run(): Promise<number> {
    const { queues, idleSeconds, signal } = this.#options;
    await this.#declare();
    this.#total = await this.#countAll();
    await this.#transfers?.join();
    try {
      for (const queue of queues) await this.#migrateLists(queue.name);
      for (const queue of queues) await this.#migrateDeferred('parked', queue.name);
      for (const queue of queues) await this.#migrateDeferred('limited', queue.name);
      for (let idleSince = Date.now(); !this.#isDone() && Date.now() - idleSince < idleSeconds * 1000;) {
        await pause(POLL_MS, signal);
        const before = this.#count;
        for (const queue of queues) await this.#migrateLists(queue.name);
        if (this.#count > before) idleSince = Date.now();
      }
      return this.#count;
    } finally {
      this.#marks.discard();
      await this.#transfers?.leave();
    }
  }

  #isDone(): boolean {
    return this.#options.signal.aborted || this.#count >= this.#options.limit;
  }

  /** Binds the queues at the destination, as Celery does, so that messages published there are routed to them. */
  async #declare(): Promise<void> {
    const { queues, destination } = this.#options;
    const bindings = new Bindings(this.#destination, destination.keys);
    for (const queue of queues) {
      const { name, exchange, routingKey } = queue;
      await bindings.declare({
        ...queue,
        name: this.#nameAtDestination(name),
        exchange: exchange === name ? this.#nameAtDestination(name) : exchange,
        routingKey: routingKey === name ? this.#nameAtDestination(name) : routingKey,
      });
    }
  }

  async #countAll(): Promise<number> {
    const { queued, parked, limited } = await this.#places.countAll(this.#options.queues.map(({ name }) => name));
    return queued + parked + limited;
  }

  async #migrateLists(queue: string): Promise<void> {
    const { keys, prioritySteps } = this.#options.source;
    for (const step of prioritySteps) {
      const list = keys.list(queue, step);
      while (!this.#isDone() && (await this.#migratePage(queue, list)));
    }
  }

  /** Migrates the next page of a list. Returns false at the end of the list. */
  async #migratePage(queue: string, list: string): Promise<boolean> {
    const known = this.#cursors.get(list);
    const { behind, messages } = await READ_LIST_PAGE.run(this.#source, list, known, {
      count: PAGE_SIZE,
      bytes: PAGE_BYTES,
    });
    // While a message is being moved, it is kept in the source's `unacked` hash under the `field` generated here. If
    // this process crashes, a worker puts those messages back into the queue. Version 7 UUIDs sort by creation time,
    // which lets that worker restore them in their original order.
    const read = messages.map((message, i) => ({ field: uuidv7(), list, message, position: behind + i + 1 }));
    const wanted = await this.#select(queue, read);
    // If fewer messages were sent than selected, workers have consumed some since the page was read, and the offset
    // into the list is out of date. Leave the cursor unchanged and return true, so that the caller reads this page
    // again.
    if ((await this.#send(wanted, (transfers) => transfers.take(queue, list, wanted))) < wanted.length) return true;
    const gone = new Set(this.#transfers === null ? [] : wanted.map(({ message }) => message));
    const remaining = messages.filter((message) => !gone.has(message));
    const last = remaining.at(-1) ?? known?.last;
    if (last !== undefined) this.#cursors.set(list, { count: behind + remaining.length, last });
    return messages.length > 0;
  }

  /**
   * Migrates the messages of a queue that wait outside its list, for an ETA (`parked`) or for a concurrency or rate
   * limit (`limited`). Messages that begin to wait after this call stay at the source. At the destination, a message
   * waits again according to the limits there.
   */
  async #migrateDeferred(place: DeferredPlace, queue: string): Promise<void> {
    for await (const fields of this.#places.fieldsInOrder(place, queue)) {
      await this.#migrateFields(place, queue, fields);
      if (this.#isDone()) break;
    }
  }

  async #migrateFields(place: DeferredPlace, queue: string, fields: readonly string[]): Promise<void> {
    const { keys } = this.#options.source;
    for (let at = 0; at < fields.length && !this.#isDone(); at += PAGE_SIZE) {
      for (let left: readonly string[] = fields.slice(at, at + PAGE_SIZE); left.length > 0 && !this.#isDone();) {
        const { restorable, unrestorable, rest } = await this.#entries.read(left, unmarked);
        left = rest;
        for (const { reason } of unrestorable) this.#warnSkipped(queue, reason);
        const messages = restorable.map(({ field, lists, message }) => ({
          field,
          list: lists[0] ?? keys.list(queue, 0),
          message,
        }));
        const wanted = await this.#select(queue, messages);
        await this.#send(wanted, (transfers) => transfers.takeDeferred({ place, queue }, wanted));
      }
    }
  }

  /**
   * Returns the messages that are valid kombu envelopes and pass the `isWanted` filter, up to the migration's `limit`.
   */
  async #select<T extends Omit<Transfer, 'raw'>>(queue: string, messages: readonly T[]): Promise<(T & Candidate)[]> {
    const { isWanted, limit } = this.#options;
    const wanted: (T & Candidate)[] = [];
    for (const transfer of messages) {
      if (this.#count + wanted.length >= limit) break;
      try {
        const { raw: text, envelope } = validateEnvelope(transfer.message);
        const raw = Buffer.from(text).toString('latin1');
        if (await isWanted(envelope)) wanted.push({ ...transfer, raw, queue, envelope });
      } catch (error) {
        if (!(error instanceof DecodeError)) throw error;
        this.#warnSkipped(queue, error.message);
      }
    }
    return wanted;
  }

  #warnSkipped(queue: string, reason: string): void {
    this.#options.logger.warn(
      `A message of queue "${queue}" was not migrated, because no worker could run it: ${printable(reason)}`,
    );
  }

  /** Sends messages to the destination. @returns how many were sent. The rest were consumed by workers first. */
  async #send(wanted: readonly Candidate[], take: (transfers: Transfers) => Promise<Candidate[]>): Promise<number> {
    if (wanted.length === 0) return 0;
    const transfers = this.#transfers;
    const outgoing = transfers === null ? wanted : await take(transfers);
    const outcomes = await this.#publish(outgoing).catch(async (error: unknown) => {
      // The write to the destination failed, and we cannot tell which messages arrived. Put all of them back into their
      // source queues: a duplicate is better than a lost message.
      await transfers?.requeue(outgoing);
      throw error;
    });
    const arrived = outgoing.filter((_message, i) => !(outcomes[i] instanceof Error));
    await transfers?.ack(arrived);
    await transfers?.requeue(outgoing.filter((_message, i) => outcomes[i] instanceof Error));
    for (const { envelope } of arrived) {
      this.#count += 1;
      await this.#options.onArrived(envelope, this.#count, Math.max(this.#total, this.#count));
    }
    const failure = outcomes.find((outcome) => outcome instanceof Error);
    if (failure !== undefined) throw failure;
    return outgoing.length;
  }

  /** Pushes messages to their lists at the destination. Resolves to an Error for each message that has failed. */
  #publish(messages: readonly Candidate[]): Promise<unknown[]> {
    const { destination, renamed } = this.#options;
    const { keys, prioritySteps } = destination;
    return this.#writer.write(
      messages.map(({ queue, raw, envelope }) => {
        const step = priorityStep(envelope.properties['priority'], prioritySteps);
        // Give the message a new delivery tag. Python workers store unacknowledged messages by tag, so two copies with
        // the same tag would overwrite each other there.
        const text = readdress(raw, newDeliveryTag(), renamed);
        return {
          command: 'LPUSH',
          key: keys.list(this.#nameAtDestination(queue), step),
          text: Buffer.from(text, 'latin1'),
        };
      }),
    );
  }

  #nameAtDestination(queue: string): string {
    return this.#options.renamed.get(queue) ?? queue;
  }
}

/**
 * Reads entries of `unacked` and prepares them for requeuing: it finds each message's destination lists and, by
 * default, marks the message as redelivered. Messages are handled as latin1 strings, so that the bytes a Python worker
 * wrote are preserved.
 */
import { BrokerConnectionError, DecodeError, RedisReplyError } from '../../errors.ts';
import { decodeEnvelope } from '../../protocol/envelope.ts';
import { markRedelivered, parseEntry } from '../../protocol/redelivery.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import type { Bindings } from '../routing/bindings.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { priorityStep } from '../base/priorities.ts';
import { READ_ENTRIES, type RequeueRequest } from './scripts.ts';

export interface RestorableEntry {
  readonly field: string;
  /**
   * Full keys of the lists to requeue the message to. Empty for a broadcast, because no worker would consume the
   * requeued copy.
   */
  readonly lists: readonly string[];
  readonly message: Buffer;
  /** The entry as it was read. */
  readonly entry: Buffer;
}

/** A rewrite that leaves the message unchanged, without setting the `redelivered` flag. */
export const unmarked: Rewrite = (raw) => raw;

/** Maximum bytes of entries read per call. There may be thousands of entries, and each can be very large. */
const MAX_BYTES = 8_388_608;

/** Transforms a message (a latin1 string) before it is requeued. `field` is the message's field in `unacked`. */
export type Rewrite = (raw: string, field: string) => string;

export interface EntryReport {
  readonly restorable: RestorableEntry[];
  /** Fields that no longer exist in `unacked`. */
  readonly missing: string[];
  /** Entries that cannot be requeued, because they would crash a Python worker or have no destination queue. */
  readonly unrestorable: { readonly field: string; readonly entry: Buffer; readonly reason: string }[];
  /** Fields that were not read because the MAX_BYTES limit was reached. */
  readonly rest: readonly string[];
}

/**
 * Converts entries to the input of the requeue script, using each entry's first list. Entries that celeriac wrote have
 * exactly one list. Broadcasts have none and are omitted.
 */
export function toFirstList(entries: readonly RestorableEntry[]): RequeueRequest['messages'] {
  return entries.flatMap(({ field, lists: [list], message }) => (list === undefined ? [] : [{ field, list, message }]));
}

export class EntryReader {
  readonly #redis: RedisPort;
  readonly #keys: BrokerKeys;
  readonly #bindings: Bindings;
  readonly #steps: readonly number[];
  readonly #deadletterQueue: string | undefined;

  constructor(
    redis: RedisPort,
    keys: BrokerKeys,
    bindings: Bindings,
    steps: readonly number[],
    deadletterQueue?: string,
  ) {
    this.#redis = redis;
    this.#keys = keys;
    this.#bindings = bindings;
    this.#steps = steps;
    this.#deadletterQueue = deadletterQueue;
  }

  async read(fields: readonly string[], rewrite: Rewrite = markRedelivered): Promise<EntryReport> {
    if (fields.length === 0) return { restorable: [], missing: [], unrestorable: [], rest: [] };
    const entries = await READ_ENTRIES.run(this.#redis, this.#keys, MAX_BYTES, fields);
    const report: EntryReport = { restorable: [], missing: [], unrestorable: [], rest: fields.slice(entries.length) };
    const checkedLists = new Set<string>();
    for (const [i, entry] of entries.entries()) {
      const field = fields[i] as string;
      if (entry === null) {
        report.missing.push(field);
        continue;
      }
      try {
        const { raw, exchange, routingKey } = parseEntry(entry.toString('latin1'), true);
        const message = Buffer.from(rewrite(raw, field), 'latin1');
        const envelope = decodeEnvelope(message.toString());
        const step = priorityStep(envelope.properties['priority'], this.#steps);
        const queues = await this.#queuesFor(exchange, routingKey);
        const lists = queues.map((queue) => this.#keys.list(queue, step));
        await this.#requireLists(lists, checkedLists);
        report.restorable.push({ field, lists, message, entry });
      } catch (error) {
        // Rethrow Redis errors, because they say nothing about this message. Any other error means that the message is
        // invalid or cannot be routed, so it is reported as unrestorable, which can make it a dead letter.
        if (error instanceof RedisReplyError || error instanceof BrokerConnectionError) throw error;
        report.unrestorable.push({ field, entry, reason: errorMessage(error) });
      }
    }
    return report;
  }

  /**
   * Throws DecodeError if a destination key is not a list. The entry is then reported as invalid, and cannot block the
   * requeuing of other queues' messages.
   */
  async #requireLists(lists: readonly string[], checkedLists: Set<string>): Promise<void> {
    for (const list of lists) {
      if (checkedLists.has(list)) continue;
      try {
        await this.#redis.command('LLEN', list);
      } catch (error) {
        if (!(error instanceof RedisReplyError) || error.reply !== 'WRONGTYPE') throw error;
        throw new DecodeError(`the key ${JSON.stringify(list)} of its queue holds something that is no list`);
      }
      checkedLists.add(list);
    }
  }

  /**
   * Returns the queues for a route. If no binding matches, kombu drops the message. celeriac uses `deadletter_queue` if
   * it is set, and otherwise throws DecodeError.
   */
  async #queuesFor(exchange: string, routingKey: string): Promise<string[]> {
    if (this.#bindings.typeOf(exchange) === 'fanout') return [];
    const queues = await this.#bindings.lookup(exchange, routingKey);
    if (queues.length > 0) return queues;
    if (this.#deadletterQueue !== undefined) return [this.#deadletterQueue];
    throw new DecodeError(
      `no queue is bound to exchange ${JSON.stringify(exchange)} for the routing key ${JSON.stringify(routingKey)} any more`,
    );
  }
}

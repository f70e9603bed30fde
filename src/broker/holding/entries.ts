/**
 * Reads entries of `unacked` in order to restore them: the lists each message returns to, and its text, usually marked as
 * redelivered. It works on bytes (as latin1 text), so that nothing a Python member wrote is changed.
 */
import { BrokerConnectionError, DecodeError, RedisReplyError } from '../../errors.ts';
import { decodeEnvelope } from '../../protocol/envelope.ts';
import { markRedelivered, parseEntry } from '../../protocol/redelivery.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { Bindings } from '../routing/bindings.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { priorityStep } from '../base/priorities.ts';
import { READ_ENTRIES, type PutBack } from './scripts.ts';

export interface RestorableEntry {
  readonly field: string;
  /** Full keys of the lists it returns to. Empty for a broadcast, whose restored copy no worker would consume. */
  readonly lists: readonly string[];
  readonly message: Buffer;
}

/** Leaves the message as it is, without the mark `redelivered`. */
export const unmarked: Rewrite = (raw) => raw;

/** Bytes of entries read in one call. Thousands may be parked or held, and each can be as large as a message. */
const MAX_BYTES = 8_388_608;

/** Changes the text (latin1) of a message that is being restored. `field` is its field in `unacked`. */
export type Rewrite = (raw: string, field: string) => string;

export interface EntryReport {
  readonly restorable: RestorableEntry[];
  /** Fields whose entry is gone meanwhile. */
  readonly vanished: string[];
  /** Entries that cannot be restored: they would kill the Python member that tries, or have no queue to go to. */
  readonly poisonous: { readonly field: string; readonly entry: Buffer; readonly reason: string }[];
  /** Fields that were not read because the others reached MAX_BYTES. */
  readonly rest: readonly string[];
}

/** For PUT_BACK. An entry that celeriac wrote has one list; a broadcast, which has none, is left out. */
export function toFirstList(entries: readonly RestorableEntry[]): PutBack['messages'] {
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
    if (fields.length === 0) return { restorable: [], vanished: [], poisonous: [], rest: [] };
    const entries = await READ_ENTRIES.run(this.#redis, this.#keys, MAX_BYTES, fields);
    const report: EntryReport = { restorable: [], vanished: [], poisonous: [], rest: fields.slice(entries.length) };
    const sound = new Set<string>();
    for (const [i, entry] of entries.entries()) {
      const field = fields[i] as string;
      if (entry === null) {
        report.vanished.push(field);
        continue;
      }
      try {
        const { raw, exchange, routingKey } = parseEntry(entry.toString('latin1'), true);
        const envelope = decodeEnvelope(Buffer.from(raw, 'latin1').toString());
        const step = priorityStep(envelope.properties['priority'], this.#steps);
        const queues = await this.#queuesFor(exchange, routingKey);
        const lists = queues.map((queue) => this.#keys.list(queue, step));
        await this.#requireLists(lists, sound);
        report.restorable.push({ field, lists, message: Buffer.from(rewrite(raw, field), 'latin1') });
      } catch (error) {
        // The lookup failed, which is not the message's fault.
        if (error instanceof RedisReplyError || error instanceof BrokerConnectionError) throw error;
        report.poisonous.push({ field, entry, reason: error instanceof Error ? error.message : String(error) });
      }
    }
    return report;
  }

  /** Throws if a queue's key has the wrong type, so that its messages cannot block the restore of other queues. */
  async #requireLists(lists: readonly string[], sound: Set<string>): Promise<void> {
    for (const list of lists) {
      if (sound.has(list)) continue;
      try {
        await this.#redis.command('LLEN', list);
      } catch (error) {
        if (!(error instanceof RedisReplyError) || error.reply !== 'WRONGTYPE') throw error;
        throw new DecodeError(`the key ${JSON.stringify(list)} of its queue holds something that is no list`);
      }
      sound.add(list);
    }
  }

  /** Kombu drops a message that no binding matches. Here it goes to `deadletter_queue`, or is reported as poisonous. */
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

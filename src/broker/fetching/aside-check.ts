/**
 * The full check of doubtful messages. One that kombu could load and restore becomes a hold, and any other becomes a dead
 * letter with its bytes unchanged. Until then they are in the aside list, which recovery returns to the queues if this process
 * dies.
 */
import type { Logger } from '../../log.ts';
import { decodeEnvelope } from '../../protocol/envelope.ts';
import { assertRestorable, normalizeHeaders } from '../../protocol/redelivery.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { ADMIT, CONDEMN } from './scripts.ts';

export interface AsideCheckOptions {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  readonly logger: Logger;
  readonly maxMessageBytes: number;
  readonly quarantineMaxLength: number;
}

export interface Admitted {
  readonly field: string;
  readonly queue: string;
  readonly raw: string;
}

/** A message that may enter `unacked`, as bytes and as text. */
interface Verdict {
  readonly message: Buffer;
  readonly raw: string;
  readonly tag: string;
}

/** A verdict with the message's entry in the aside list, and its queue. */
interface Sound extends Verdict {
  readonly entry: Buffer;
  readonly queue: string;
}

/** Entries read in one call. Each can be as large as a message. */
const CHUNK = 20;

export class AsideCheck {
  readonly #options: AsideCheckOptions;

  constructor(options: AsideCheckOptions) {
    this.#options = options;
  }

  /** Empties the aside list of `instance`; returns what was admitted. */
  async run(instance: string, queueOf: (list: string) => string): Promise<Admitted[]> {
    const { redis, keys } = this.#options;
    const admitted: Admitted[] = [];
    for (;;) {
      const entries = (await redis.commandBuffers('LRANGE', keys.aside(instance), -CHUNK, -1)) as Buffer[];
      if (entries.length === 0) return admitted;
      const sound: Sound[] = [];
      for (const entry of entries.reverse()) {
        const { list, message } = splitEntry(entry);
        const queue = queueOf(list);
        const verdict = this.#judge(message);
        if ('tag' in verdict) sound.push({ entry, queue, ...verdict });
        else await this.#condemn(instance, entry, message, queue, verdict.reason);
      }
      // In one call, to shorten the time in which no Python member can restore them.
      if (sound.length > 0) admitted.push(...(await this.#admit(instance, sound)));
    }
  }

  #judge(message: Buffer): Verdict | { readonly reason: string } {
    const { maxMessageBytes } = this.#options;
    if (message.length > maxMessageBytes) {
      return {
        reason: `the message has ${message.length} bytes, over celeriac_max_message_bytes (${maxMessageBytes})`,
      };
    }
    // The scan below expects an object. For other JSON its error would only name a position.
    if (!/^\s*\{/.test(message.toString('latin1', 0, 1000)) && isJson(message))
      return { reason: 'the message is JSON, but no object' };
    try {
      // As latin1, so that bytes beyond ASCII pass through unchanged. Python runs messages with headers null, but loses
      // them when it restores them.
      const bytes = Buffer.from(normalizeHeaders(message.toString('latin1')), 'latin1');
      assertRestorable(bytes);
      const raw = bytes.toString();
      return { message: bytes, raw, tag: decodeEnvelope(raw).properties['delivery_tag'] as string };
    } catch (error) {
      return { reason: error instanceof Error ? error.message : String(error) };
    }
  }

  async #admit(instance: string, sound: readonly Sound[]): Promise<Admitted[]> {
    const { redis, keys } = this.#options;
    const fields = await ADMIT.run(redis, keys, instance, sound);
    return fields.flatMap((field, i) => {
      const { queue, raw } = sound[i] as Sound;
      return field === null ? [] : [{ field, queue, raw }];
    });
  }

  async #condemn(instance: string, entry: Buffer, message: Buffer, queue: string, reason: string): Promise<void> {
    const { redis, keys, logger, quarantineMaxLength } = this.#options;
    logger.critical(
      `Can't decode message of queue "${queue}": ${reason}. Its ${message.length} bytes are kept in ${keys.quarantine}`,
    );
    await CONDEMN.run(redis, keys, instance, quarantineMaxLength, { entry, queue, message }, reason);
  }
}

function splitEntry(entry: Buffer): { list: string; message: Buffer } {
  const colon = entry.indexOf(':');
  const end = colon + 1 + Number(entry.toString('latin1', 0, colon));
  return { list: entry.toString('utf8', colon + 1, end), message: entry.subarray(end) };
}

function isJson(message: Buffer): boolean {
  try {
    JSON.parse(message.toString());
    return true;
  } catch {
    return false;
  }
}

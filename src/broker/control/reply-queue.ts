/**
 * The queue on which a client receives the replies to a remote-control command. Counterpart: kombu/pidbox.py
 * Mailbox.reply_queue, 5.6.
 *
 * A kombu client that dies leaves its binding behind. A celeriac client also maintains a liveness key with a TTL, so
 * any celeriac worker can detect that it died and clean up (see sweepReplyQueues).
 */
import { randomUUID } from 'node:crypto';
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { parseBinding } from '../routing/bindings.ts';
import { CLOSE_REPLY_QUEUE, OPEN_REPLY_QUEUE, replyListOf, SWEEP_REPLY_QUEUES, type Requester } from './scripts.ts';

/** Routing key prefix that identifies celeriac's reply queues. kombu's routing keys are plain UUIDs. */
const ROUTING_KEY_PREFIX = 'celeriac-';
/** TTL of the requester's liveness key, which is renewed while the requester waits for replies. */
const REQUESTER_TTL_SECONDS = 30;

export interface ReplyQueueOptions {
  /** The reply exchange, such as `reply.celery.pidbox`. */
  readonly exchange: string;
  readonly keys: BrokerKeys;
  readonly redis: RedisPort;
  /** A separate connection, since `take` blocks. */
  readonly blocking: RedisPort;
}

export class ReplyQueue {
  readonly routingKey = `${ROUTING_KEY_PREFIX}${randomUUID()}`;
  readonly #options: ReplyQueueOptions;
  readonly #requester: Requester;

  constructor(options: ReplyQueueOptions) {
    this.#options = options;
    this.#requester = { exchange: options.exchange, routingKey: this.routingKey };
  }

  /** Binds the queue and sets the liveness key. Call it again to renew the key's TTL. */
  open(): Promise<void> {
    return OPEN_REPLY_QUEUE.run(this.#options.redis, this.#options.keys, this.#requester, REQUESTER_TTL_SECONDS);
  }

  /** Returns the next reply, or null if none arrives within `seconds`. Rejects if the connection is lost. */
  async take(seconds: number): Promise<string | null> {
    const { blocking, keys } = this.#options;
    const reply = (await blocking.command('BRPOP', replyListOf(keys, this.#requester), seconds)) as
      | [string, string]
      | null;
    return reply?.[1] ?? null;
  }

  /** Unbinds the queue and deletes its keys. */
  close(): Promise<void> {
    return CLOSE_REPLY_QUEUE.run(this.#options.redis, this.#options.keys, this.#requester);
  }
}

/**
 * Removes the bindings and reply lists of celeriac clients that died while waiting for replies. @returns the number
 * removed
 */
export async function sweepReplyQueues(redis: RedisPort, keys: BrokerKeys, exchange: string): Promise<number> {
  const members = (await redis.command('SMEMBERS', keys.binding(exchange))) as string[];
  const ours = members.flatMap((member) => {
    const routingKey = parseBinding(keys, member)?.routingKey;
    return routingKey?.startsWith(ROUTING_KEY_PREFIX) === true ? [{ member, routingKey }] : [];
  });
  return ours.length === 0 ? 0 : SWEEP_REPLY_QUEUES.run(redis, keys, exchange, ours);
}

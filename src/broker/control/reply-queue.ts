/**
 * The queue on which an asker waits for the replies to a broadcast. Counterpart: kombu/pidbox.py Mailbox.reply_queue, 5.6.
 *
 * A kombu asker that dies leaves its binding behind. Ours also keeps a key with a time to live, so any celeriac worker can
 * tell that the asker is dead: see sweepReplyQueues.
 */
import { randomUUID } from 'node:crypto';
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { parseBinding } from '../routing/bindings.ts';
import { CLOSE_REPLY_QUEUE, OPEN_REPLY_QUEUE, replyListOf, SWEEP_REPLY_QUEUES, type Asker } from './scripts.ts';

/** The prefix of the routing keys of celeriac's askers. Kombu's are plain UUIDs. */
const OURS = 'celeriac-';
/** Renewed while the asker waits. */
const ASKER_TTL_SECONDS = 30;

export interface ReplyQueueOptions {
  /** The exchange of replies, `reply.celery.pidbox`. */
  readonly exchange: string;
  readonly keys: BrokerKeys;
  readonly redis: RedisPort;
  /** A separate connection, since `take` blocks. */
  readonly blocking: RedisPort;
}

export class ReplyQueue {
  readonly routingKey = `${OURS}${randomUUID()}`;
  readonly #options: ReplyQueueOptions;
  readonly #asker: Asker;

  constructor(options: ReplyQueueOptions) {
    this.#options = options;
    this.#asker = { exchange: options.exchange, routingKey: this.routingKey };
  }

  /** Binds the queue, or extends its life. */
  open(): Promise<void> {
    return OPEN_REPLY_QUEUE.run(this.#options.redis, this.#options.keys, this.#asker, ASKER_TTL_SECONDS);
  }

  /** The next reply; null if none came within `seconds`. Rejects when the connection is lost. */
  async take(seconds: number): Promise<string | null> {
    const { blocking, keys } = this.#options;
    const reply = (await blocking.command('BRPOP', replyListOf(keys, this.#asker), seconds)) as [string, string] | null;
    return reply?.[1] ?? null;
  }

  /** Unbinds the queue and deletes its keys. */
  close(): Promise<void> {
    return CLOSE_REPLY_QUEUE.run(this.#options.redis, this.#options.keys, this.#asker);
  }
}

/** Removes the bindings and reply lists of celeriac askers that died while they waited. @returns how many there were */
export async function sweepReplyQueues(redis: RedisPort, keys: BrokerKeys, exchange: string): Promise<number> {
  const members = (await redis.command('SMEMBERS', keys.binding(exchange))) as string[];
  const ours = members.flatMap((member) => {
    const routingKey = parseBinding(keys, member)?.routingKey;
    return routingKey?.startsWith(OURS) === true ? [{ member, routingKey }] : [];
  });
  return ours.length === 0 ? 0 : SWEEP_REPLY_QUEUES.run(redis, keys, exchange, ours);
}

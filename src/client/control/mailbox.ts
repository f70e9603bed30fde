/**
 * Broadcasts remote control commands to workers and collects their replies. Counterpart: kombu/pidbox.py Mailbox, 5.6.
 *
 * All concurrent calls of an app share one reply queue, and each reply is matched to its call by ticket. The first call
 * binds the queue and starts a blocking reader. When the last call finishes, the binding and the list are deleted.
 *
 * As in Celery, a call finishes when `timeout` has passed since its last reply, or when it has `limit` replies.
 * Differs from Celery: the latency to Redis is measured on each call and added to `timeout`, so workers get the full
 * time.
 */
import { randomUUID } from 'node:crypto';
import { ReplyQueue } from '../../broker/control/reply-queue.ts';
import type { BrokerSettings } from '../../broker/base/settings.ts';
import type { Producer } from '../../broker/routing/producer.ts';
import type { Config } from '../../config/config.ts';
import { BrokerConnectionError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import { bodyBytes, decodeEnvelope, readBody, type Envelope } from '../../protocol/envelope.ts';
import { encodeControlRequest } from '../../protocol/control-request.ts';
import { acceptSet } from '../../protocol/serializers/serializers.ts';
import { openRedis } from '../../redis/connection/connection.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { LamportClock } from '../../util/values/lamport-clock.ts';
import { pause } from '../../util/async/sleep.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { setTimeout } from '../../util/async/timers.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { AbsentNodes } from './absent-nodes.ts';
import { received } from '../../protocol/forwarding.ts';
import { asError } from '../../redis/base/errors.ts';

/** One worker's reply, keyed by its node name. */
export type NodeReply = Readonly<Record<string, unknown>>;

/** Selects the workers that receive a remote control command, and says how to wait for their replies. */
export interface BroadcastOptions {
  /** Node names of the workers that should run the command. @defaultValue all workers */
  readonly destination?: readonly string[] | null;
  /** Selects workers by node name. It is ignored if `destination` is set. */
  readonly pattern?: string | null;
  /** Syntax of `pattern`: a shell glob, or a regular expression anchored at the start of the name. @defaultValue glob */
  readonly matcher?: 'glob' | 'pcre' | null;
  /** Whether to wait for replies. @defaultValue false */
  readonly reply?: boolean;
  /** Seconds to wait for each next reply. The measured network latency is added to this. @defaultValue 1 */
  readonly timeout?: number;
  /** Stops waiting after this many replies. @defaultValue the number of workers in `destination` */
  readonly limit?: number | null;
  /**
   * The node names that have a mailbox. `limit` is lowered for those that are known not to listen. If more workers than
   * expected receive the command, some share a name or have returned, and it is raised by the difference.
   * @internal
   */
  readonly mailboxes?: readonly string[];
  /**
   * Called with each reply as it arrives. `text` is the raw JSON (null for other formats), which preserves Python's
   * number formatting.
   */
  readonly callback?: (reply: NodeReply, text: string | null) => void;
}

export interface MailboxPorts {
  readonly config: () => Config;
  readonly logger: () => Logger;
  /** Returns the app's broker connection, which is opened on first use. */
  readonly broker: () => {
    readonly settings: BrokerSettings;
    readonly redis: RedisPort;
    readonly producer: Producer;
  };
}

/** Timeout of the reader's blocking pop. The reader can stay blocked this long after the last call finishes. */
const BLOCK_SECONDS = 1;
/** Delay before the reader retries after a connection error. */
const RETRY_MS = 100;

interface Call {
  readonly options: BroadcastOptions;
  limit: number;
  readonly replies: NodeReply[];
  readonly settle: (error?: unknown) => void;
  /** Estimated network time for the request and its reply, which is added to the timeout. */
  latencyMs: number;
  timer: NodeJS.Timeout | undefined;
}

/**
 * Number of Redis round trips added to the reply timeout: one for the request and its reply, and one in case a Lua
 * script must be loaded first.
 */
const ROUND_TRIPS = 2;

export class Mailbox {
  readonly #ports: MailboxPorts;
  /** Broadcasts that are waiting for replies, keyed by ticket (the id that each reply echoes). */
  readonly #calls = new Map<string, Call>();
  readonly #clock = new LamportClock();
  readonly #absent = new AbsentNodes();
  #reader: RedisPort | undefined;
  #queue: ReplyQueue | undefined;
  /** Promise chain that serializes opening and closing the reply queue. */
  #lastOperation: Promise<unknown> = Promise.resolve();
  /** The reply queue that a `#read` loop serves. After `close`, an old loop may still be ending. */
  #reading: ReplyQueue | undefined;
  /** The error of the last blocking pop on the reply queue, or null if that pop succeeded. */
  #readError: unknown = null;

  constructor(ports: MailboxPorts) {
    this.#ports = ports;
  }

  /**
   * Sends a command. Resolves to the replies in order of arrival, or to an empty array if `reply` is not set.
   *
   * @throws BrokerConnectionError if Redis is unreachable.
   */
  async broadcast(
    method: string,
    args: Readonly<Record<string, unknown>>,
    options: BroadcastOptions = {},
  ): Promise<NodeReply[]> {
    if (options.reply !== true) {
      await this.#publish(method, args, options, null);
      return [];
    }
    const ticket = randomUUID();
    const done = Promise.withResolvers<undefined>();
    const { mailboxes, destination } = options;
    const limit = options.limit ?? (destination?.length || Infinity);
    const call: Call = {
      options,
      // A reply can arrive before the number of recipients is known.
      limit: mailboxes === undefined ? limit : Infinity,
      replies: [],
      settle: (error) => (error === undefined ? done.resolve(undefined) : done.reject(asError(error))),
      latencyMs: 0,
      timer: undefined,
    };
    this.#calls.set(ticket, call);
    // `done` rejects if the caller's `callback` throws. A fast reply can cause that before the `await done.promise`
    // below is reached, which Node.js would report as an unhandled rejection without this handler.
    done.promise.catch(() => undefined);
    try {
      const [queue, openingMs] = await this.#serialize(() => this.#open());
      const publishedAt = performance.now();
      const recipients = await this.#publish(method, args, options, { ticket, queue });
      if (mailboxes !== undefined) {
        const unexpected = Math.max(0, recipients - (mailboxes.length - this.#absent.countIn(mailboxes)));
        call.limit = limit - this.#absent.countIn(destination ?? mailboxes) + unexpected;
      }
      if (call.replies.length >= call.limit) call.settle();
      // Estimate the network latency, which is added to the reply timeout. Opening the reply queue and publishing each
      // took a round trip to Redis. Use the shorter one, because a brief Redis stall may have inflated the other.
      call.latencyMs = ROUND_TRIPS * Math.min(openingMs, performance.now() - publishedAt);
      this.#restartTimeout(call);
      await done.promise;
      const replied = new Set(call.replies.flatMap((reply) => Object.keys(reply)));
      if (mailboxes !== undefined && call.replies.length === recipients)
        this.#absent.add(mailboxes.filter((node) => !replied.has(node)));
      this.#absent.delete([...replied]);
      return call.replies;
    } finally {
      clearTimeout(call.timer);
      this.#calls.delete(ticket);
      if (this.#calls.size === 0) await this.#serialize(() => this.#closeQueue());
    }
  }

  /**
   * Resolves all pending calls with the replies received so far, and closes the reader. A later call reopens the
   * mailbox.
   */
  async close(): Promise<void> {
    for (const call of [...this.#calls.values()]) call.settle();
    await this.#lastOperation;
    this.#reader?.destroy();
    this.#reader = undefined;
    this.#queue = undefined;
  }

  /** Restarts the call's timeout. As in Celery, each reply gets the full timeout. */
  #restartTimeout(call: Call): void {
    clearTimeout(call.timer);
    const ms = (call.options.timeout ?? 1) * 1000 + call.latencyMs;
    call.timer = setTimeout(() => call.settle(this.#readError ?? undefined), ms);
  }

  #serialize<T>(operation: () => Promise<T>): Promise<T> {
    const result = this.#lastOperation.then(operation);
    this.#lastOperation = result.catch(() => undefined);
    return result;
  }

  /** Opens the reply queue and starts the reader. Resolves to the queue and the time that Redis took to open it. */
  async #open(): Promise<[queue: ReplyQueue, ms: number]> {
    const { settings, redis } = this.#ports.broker();
    const { keys, target, connection } = settings;
    // Replies are read with a blocking pop on a connection of their own. Do not resend that pop after a reconnect:
    // Redis may already have run it and removed a reply, which repeating it cannot bring back.
    this.#reader ??= openRedis(target, {
      ...connection,
      resend: false,
      maxBlockMs: BLOCK_SECONDS * 1000,
      holdsProcess: false,
    });
    const exchange = `reply.${this.#ports.config().controlExchange}.pidbox`;
    this.#queue ??= new ReplyQueue({ exchange, keys, redis, blocking: this.#reader });
    const startedAt = performance.now();
    const opened = this.#queue.open().then(() => performance.now() - startedAt);
    const [ms] = await Promise.all([opened, this.#reading === this.#queue ? undefined : ensureConnected(this.#reader)]);
    if (this.#reading !== this.#queue) void this.#read(this.#queue);
    return [this.#queue, ms];
  }

  async #closeQueue(): Promise<void> {
    // This operation may have waited for earlier ones, so check again that no broadcast needs the reply queue. A blocking
    // pop in progress is not interrupted; if a new broadcast starts before it returns, the same `#read` loop continues.
    if (this.#calls.size === 0) await this.#queue?.close();
  }

  /** Reads replies until no calls are pending. Never rejects. */
  async #read(queue: ReplyQueue): Promise<void> {
    this.#reading = queue;
    let openedAt = Date.now();
    while (this.#calls.size > 0 && this.#queue === queue) {
      try {
        const raw = await queue.take(BLOCK_SECONDS);
        this.#readError = null;
        if (raw !== null) await this.#receive(raw);
        // Workers delete the reply queue of a client whose liveness key in Redis has expired, because they take that
        // client for dead. `open()` renews the key, so call it every 10 seconds during a long wait for replies.
        if (Date.now() - openedAt > 10_000) {
          openedAt = Date.now();
          // The last broadcast may have finished and closed the reply queue during the pop above. Renew only if one is
          // still waiting, or this would register a queue that nothing closes again.
          await this.#serialize(async () => {
            if (this.#calls.size > 0) await queue.open();
          });
        }
      } catch (error) {
        if (this.#queue === queue) this.#readError = error;
        await pause(RETRY_MS);
      }
    }
    if (this.#reading === queue) this.#reading = undefined;
  }

  async #receive(raw: string): Promise<void> {
    const { config, logger } = this.#ports;
    const { acceptContent, celeriacMaxMessageBytes } = config();
    let envelope: Envelope;
    let body: unknown;
    try {
      envelope = decodeEnvelope(raw);
      body = await readBody(envelope, { accept: acceptSet(acceptContent), maxBytes: celeriacMaxMessageBytes });
      body = received(body);
      if (!isObjectNotArray(body)) throw new TypeError('it is not an object keyed by node name');
    } catch (error) {
      const reason = errorMessage(error);
      logger().warn(`A reply to remote control can't be read and is dropped: ${reason}`);
      return;
    }
    const { clock, expires, ticket } = envelope.headers;
    this.#clock.adjust(clock);
    if (typeof expires === 'number' && expires !== 0 && Date.now() / 1000 > expires) return;
    const call = typeof ticket === 'string' ? this.#calls.get(ticket) : undefined;
    // Drop a late reply: the broadcast that it answers (identified by `ticket`) has ended, or already has as many
    // replies as its `limit`.
    if (call === undefined || call.replies.length >= call.limit) return;
    call.replies.push(body);
    try {
      call.options.callback?.(body, textOf(envelope));
    } catch (error) {
      call.settle(error);
      return;
    }
    if (call.replies.length >= call.limit) call.settle();
    else this.#restartTimeout(call);
  }

  /** Resolves to the number of subscribers that received the command. */
  async #publish(
    method: string,
    args: Readonly<Record<string, unknown>>,
    options: BroadcastOptions,
    replyTo: { readonly ticket: string; readonly queue: ReplyQueue } | null,
  ): Promise<number> {
    const { config, broker } = this.#ports;
    const { controlExchange, taskSerializer } = config();
    const { settings, producer } = broker();
    const { timeout = 1 } = options;
    const exchange = `${controlExchange}.pidbox`;
    const message = {
      method,
      arguments: args,
      ...addressOf(options),
      ...(replyTo === null
        ? {}
        : {
            ticket: replyTo.ticket,
            reply_to: { exchange: `reply.${exchange}`, routing_key: replyTo.queue.routingKey },
          }),
    };
    return producer.publishFanout(
      encodeControlRequest(message, {
        exchange,
        serializer: taskSerializer,
        clock: this.#clock.forward(),
        timeoutSeconds: timeout,
      }),
      settings.fanout.channel(exchange),
    );
  }
}

/**
 * Resolves once the reader's connection is usable. A proxy or firewall may have silently dropped it since the last
 * call.
 */
async function ensureConnected(reader: RedisPort): Promise<void> {
  try {
    await reader.command('PING');
  } catch (error) {
    if (!(error instanceof BrokerConnectionError)) return;
    await reader.connect();
  }
}

export function addressOf({ destination = null, pattern = null, matcher }: BroadcastOptions) {
  // Differs from Celery: kombu drops a pattern without a matcher, so that all workers run the command.
  return { destination, pattern, matcher: pattern === null ? null : (matcher ?? 'glob') };
}

/** @throws TypeError if `destination`, `timeout` or `limit` is invalid */
export function checkBroadcast({ destination, timeout, limit }: BroadcastOptions): void {
  const isNames = Array.isArray(destination) && destination.every((name) => typeof name === 'string');
  if (destination !== undefined && destination !== null && !isNames)
    throw new TypeError(`destination must be a list of node names, not ${JSON.stringify(destination)}`);
  if (timeout !== undefined && !(timeout >= 0 && timeout < 2 ** 31 / 1000))
    throw new TypeError(`timeout must be a number of seconds from 0, not ${JSON.stringify(timeout)}`);
  if (limit !== undefined && limit !== null && !(Number.isInteger(limit) && limit > 0))
    throw new TypeError(`limit must be a whole number from 1, not ${JSON.stringify(limit)}`);
}

function textOf(envelope: Envelope): string | null {
  const isPlainJson = envelope.contentType === 'application/json' && envelope.headers['compression'] === undefined;
  return isPlainJson ? bodyBytes(envelope).toString() : null;
}

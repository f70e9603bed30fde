/**
 * Broadcasts to the workers' mailboxes, and gathers their answers. Counterpart: kombu/pidbox.py Mailbox, 5.6.
 *
 * One reply queue serves all calls of the app that wait at the same time; an answer finds its call by its ticket.
 *
 *   closed -first call-> open: queue bound, one reader blocks -last call ended-> closed: binding and list are gone
 *
 * As with Celery's, a call ends when `timeout` has passed since its last answer, or with the answer that `limit` allows.
 * Differs from Celery: `timeout` is the workers' time. What the line to Redis needs is measured with each call, and comes on top.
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
import { deferred } from '../../util/async/deferred.ts';
import { LamportClock } from '../../util/values/lamport-clock.ts';
import { pause } from '../../util/async/sleep.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { setTimeout } from '../../util/async/timers.ts';

/** One worker's answer, by its node name. */
export type NodeReply = Readonly<Record<string, unknown>>;

export interface BroadcastOptions {
  /** Node names; only these act. @defaultValue all */
  readonly destination?: readonly string[] | null;
  /** With `matcher`: which node names act, unless there is a `destination`. */
  readonly pattern?: string | null;
  /** How `pattern` is read: a shell pattern, or a regular expression from the name's start. */
  readonly matcher?: 'glob' | 'pcre' | null;
  /** Wait for answers. @defaultValue false */
  readonly reply?: boolean;
  /** Seconds that workers have for the next answer; on a slow line the way there and back comes on top. @defaultValue 1 */
  readonly timeout?: number;
  /** Answers after which waiting ends. @defaultValue as many as there are in `destination` */
  readonly limit?: number | null;
  /** Called with each answer as it arrives; `text` is its JSON as it came, for who prints numbers as Python does. */
  readonly callback?: (reply: NodeReply, text: string | null) => void;
}

export interface MailboxPorts {
  readonly config: () => Config;
  readonly logger: () => Logger;
  /** Opened with the first call. */
  readonly broker: () => {
    readonly settings: BrokerSettings;
    readonly redis: RedisPort;
    readonly producer: Producer;
  };
}

/** Longest block of the reader; so long after the last call its connection may still wait. */
const BLOCK_SECONDS = 1;
/** Pause of the reader when the connection was lost. */
const RETRY_MS = 100;

interface Call {
  readonly options: BroadcastOptions;
  readonly limit: number;
  readonly replies: NodeReply[];
  readonly settle: (error?: unknown) => void;
  /** What the way to the workers and back takes. */
  lineMs: number;
  timer: NodeJS.Timeout | undefined;
}

/** Of Redis: to the worker and back, and once more where it has to load a script first. */
const TRIPS = 2;

export class Mailbox {
  readonly #ports: MailboxPorts;
  /** By ticket. */
  readonly #calls = new Map<string, Call>();
  readonly #clock = new LamportClock();
  #reader: RedisPort | undefined;
  #queue: ReplyQueue | undefined;
  /** Opening and closing the queue, one after the other. */
  #turn: Promise<unknown> = Promise.resolve();
  #isReading = false;
  /** Why the reader can't read now. */
  #trouble: unknown = null;

  constructor(ports: MailboxPorts) {
    this.#ports = ports;
  }

  /**
   * Sends a command. Resolves to the answers in the order they came; to none where none was asked for.
   *
   * @throws TypeError for a destination or timeout that is none; BrokerConnectionError when Redis is away.
   */
  async broadcast(
    method: string,
    args: Readonly<Record<string, unknown>>,
    options: BroadcastOptions = {},
  ): Promise<NodeReply[]> {
    check(options);
    if (options.reply !== true) {
      await this.#publish(method, args, options, null);
      return [];
    }
    return this.#call(method, args, options);
  }

  /** Ends the waiting of all calls; they resolve to what they have. Another call opens it again. */
  async close(): Promise<void> {
    for (const call of [...this.#calls.values()]) call.settle();
    await this.#turn;
    this.#reader?.destroy();
    this.#reader = undefined;
    this.#queue = undefined;
  }

  async #call(
    method: string,
    args: Readonly<Record<string, unknown>>,
    options: BroadcastOptions,
  ): Promise<NodeReply[]> {
    const ticket = randomUUID();
    const done = deferred<undefined>();
    const call: Call = {
      options,
      limit: options.limit ?? (options.destination?.length || Infinity),
      replies: [],
      settle: (error) => (error === undefined ? done.resolve(undefined) : done.reject(asError(error))),
      lineMs: 0,
      timer: undefined,
    };
    this.#calls.set(ticket, call);
    // A callback may fail while the call is still being published.
    done.promise.catch(() => undefined);
    try {
      const [queue, openingMs] = await this.#inTurn(() => this.#open());
      const publishedAt = performance.now();
      await this.#publish(method, args, options, { ticket, queue });
      // The shorter one: Redis may have stood still for a moment.
      call.lineMs = TRIPS * Math.min(openingMs, performance.now() - publishedAt);
      this.#arm(call);
      await done.promise;
      return call.replies;
    } finally {
      clearTimeout(call.timer);
      this.#calls.delete(ticket);
      if (this.#calls.size === 0) await this.#inTurn(() => this.#closeQueue());
    }
  }

  /** Once more the whole time: Celery waits so long for each answer. */
  #arm(call: Call): void {
    clearTimeout(call.timer);
    const ms = (call.options.timeout ?? 1) * 1000 + call.lineMs;
    call.timer = setTimeout(() => call.settle(this.#trouble ?? undefined), ms);
  }

  #inTurn<T>(step: () => Promise<T>): Promise<T> {
    const result = this.#turn.then(step);
    this.#turn = result.catch(() => undefined);
    return result;
  }

  /** Settles with how long Redis took to answer, too. */
  async #open(): Promise<[queue: ReplyQueue, ms: number]> {
    const { settings, redis } = this.#ports.broker();
    const { keys, target, connection } = settings;
    // What a pop brought and nobody heard is lost, so it is never sent again.
    this.#reader ??= openRedis(target, {
      ...connection,
      resend: false,
      longestBlockMs: BLOCK_SECONDS * 1000,
      holdsProcess: false,
    });
    const exchange = `reply.${this.#ports.config().controlExchange}.pidbox`;
    this.#queue ??= new ReplyQueue({ exchange, keys, redis, blocking: this.#reader });
    const askedAt = performance.now();
    const opened = this.#queue.open().then(() => performance.now() - askedAt);
    const [ms] = await Promise.all([opened, this.#isReading ? undefined : hears(this.#reader)]);
    if (!this.#isReading) void this.#read(this.#queue);
    return [this.#queue, ms];
  }

  async #closeQueue(): Promise<void> {
    // Somebody has called meanwhile. The reader may block a little longer; whoever calls then finds it at its place.
    if (this.#calls.size === 0) await this.#queue?.close();
  }

  /** Reads until nobody waits any more. Never rejects. */
  async #read(queue: ReplyQueue): Promise<void> {
    this.#isReading = true;
    let openedAt = Date.now();
    while (this.#calls.size > 0) {
      try {
        const raw = await queue.take(BLOCK_SECONDS);
        this.#trouble = null;
        if (raw !== null) await this.#receive(raw);
        // A call may wait for longer than a queue is known.
        if (Date.now() - openedAt > 10_000) {
          openedAt = Date.now();
          // The last call may have ended since, and taken it away.
          await this.#inTurn(async () => {
            if (this.#calls.size > 0) await queue.open();
          });
        }
      } catch (error) {
        this.#trouble = error;
        await pause(RETRY_MS);
      }
    }
    this.#isReading = false;
  }

  async #receive(raw: string): Promise<void> {
    const { config, logger } = this.#ports;
    const { acceptContent, celeriacMaxMessageBytes } = config();
    let envelope: Envelope;
    let body: unknown;
    try {
      envelope = decodeEnvelope(raw);
      body = await readBody(envelope, { accept: acceptSet(acceptContent), maxBytes: celeriacMaxMessageBytes });
      if (!isReply(body)) throw new TypeError('it is no object of node names');
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      logger().warn(`A reply to remote control can't be read and is dropped: ${reason}`);
      return;
    }
    const { clock, expires, ticket } = envelope.headers;
    this.#clock.adjust(clock);
    if (typeof expires === 'number' && expires !== 0 && Date.now() / 1000 > expires) return;
    const call = typeof ticket === 'string' ? this.#calls.get(ticket) : undefined;
    // Too late for its call.
    if (call === undefined || call.replies.length >= call.limit) return;
    call.replies.push(body);
    try {
      call.options.callback?.(body, textOf(envelope));
    } catch (error) {
      call.settle(error);
      return;
    }
    if (call.replies.length >= call.limit) call.settle();
    else this.#arm(call);
  }

  async #publish(
    method: string,
    args: Readonly<Record<string, unknown>>,
    options: BroadcastOptions,
    answer: { readonly ticket: string; readonly queue: ReplyQueue } | null,
  ): Promise<void> {
    const { config, broker } = this.#ports;
    const { controlExchange, taskSerializer } = config();
    const { settings, producer } = broker();
    const { destination = null, pattern = null, matcher = null, timeout = 1 } = options;
    const exchange = `${controlExchange}.pidbox`;
    // Kombu sends both only where both are given.
    const matched = pattern !== null && matcher !== null;
    const message = {
      method,
      arguments: args,
      destination,
      pattern: matched ? pattern : null,
      matcher: matched ? matcher : null,
      ...(answer === null
        ? {}
        : {
            ticket: answer.ticket,
            reply_to: { exchange: `reply.${exchange}`, routing_key: answer.queue.routingKey },
          }),
    };
    await producer.publishFanout(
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

/** Settles when answers can arrive: since the last call something on the way may have forgotten the connection. */
async function hears(reader: RedisPort): Promise<void> {
  try {
    await reader.command('PING');
  } catch (error) {
    if (!(error instanceof BrokerConnectionError)) return;
    await reader.connect();
  }
}

function check({ destination, timeout, limit }: BroadcastOptions): void {
  const isNames = Array.isArray(destination) && destination.every((name) => typeof name === 'string');
  if (destination !== undefined && destination !== null && !isNames)
    throw new TypeError(`destination must be a list of node names, not ${JSON.stringify(destination)}`);
  if (timeout !== undefined && !(timeout >= 0 && timeout < 2 ** 31 / 1000))
    throw new TypeError(`timeout must be a number of seconds from 0, not ${JSON.stringify(timeout)}`);
  if (limit !== undefined && limit !== null && !(Number.isInteger(limit) && limit > 0))
    throw new TypeError(`limit must be a whole number from 1, not ${JSON.stringify(limit)}`);
}

function isReply(body: unknown): body is NodeReply {
  return isObjectNotArray(body);
}

function textOf(envelope: Envelope): string | null {
  const isPlainJson = envelope.contentType === 'application/json' && envelope.headers['compression'] === undefined;
  return isPlainJson ? bodyBytes(envelope).toString() : null;
}

function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown));
}

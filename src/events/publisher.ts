/**
 * Publishes events on a best-effort basis: callers never wait for an event, and a lost event fails nothing. While Redis
 * is unavailable, a limited number of events is buffered and sent after the reconnect.
 *
 * Counterpart: EventDispatcher._publish in celery/events/dispatcher.py, 5.6.3, whose outbound buffer is unbounded.
 */
import { randomUUID } from 'node:crypto';
import type { FanoutChannels } from '../broker/base/fanout.ts';
import type { Logger } from '../log.ts';
import { encodeEnvelope, envelopeOf } from '../protocol/envelope.ts';
import { encodePayload } from '../protocol/serializers/serializers.ts';
import type { RedisCommand, RedisPort } from '../redis/base/port.ts';
import { OutageLog } from '../util/async/outage-log.ts';
import { errorMessage } from '../util/values/error-message.ts';
import type { Event, JsonEvents } from './event.ts';

export interface EventPublisherOptions {
  readonly redis: RedisPort;
  readonly channels: Pick<FanoutChannels, 'channel'>;
  /** The `event_exchange` setting. */
  readonly exchange: string;
  /** The `event_serializer` setting. */
  readonly serializer: string;
  /** Node name of the sender. Receivers use it to recognize their own events. */
  readonly hostname: string;
  readonly logger: Logger;
}

type Payload = Event | readonly Event[] | JsonEvents;

/** A serialized message envelope, split where the body and the delivery tag are inserted. */
type Frame = readonly [head: string, middle: string, tail: string];

interface BufferedEvent {
  readonly payload: Payload;
  readonly routingKey: string;
}

/** Maximum number of events buffered while they cannot be sent. The oldest are dropped first. */
const MAX_BUFFERED = 10_000;
/** Maximum number of PUBLISH commands awaiting a reply. Further events are buffered. */
const MAX_IN_FLIGHT = 200;
/**
 * Maximum number of cached envelope templates. There are few built-in event types, but tasks can send any number of
 * custom types.
 */
const MAX_FRAMES = 100;

export class EventPublisher {
  readonly #options: EventPublisherOptions;
  readonly #outageLog: OutageLog;
  /** Cached envelope templates by routing key, one per event type. */
  readonly #frames = new Map<string, Frame>();
  readonly acceptsJson: boolean;
  /**
   * Commands queued during the current event loop iteration. They are sent in one write, because socket writes are the
   * main cost under load.
   */
  #pendingCommands: RedisCommand[] = [];
  #buffer: BufferedEvent[] = [];
  #bufferedCount = 0;
  #lost = 0;
  #inFlight = 0;
  readonly #idleWaiters: (() => void)[] = [];

  constructor(options: EventPublisherOptions) {
    this.#options = options;
    this.#outageLog = new OutageLog(options.logger);
    this.acceptsJson = options.serializer === 'json';
    options.redis.on('ready', () => this.#flushBuffer());
  }

  /** Publishes one event or a chunk, or buffers it if it cannot be sent now. */
  publish(payload: Payload, routingKey: string): void {
    if (this.#buffer.length > 0 || !this.#canSend()) this.#addToBuffer(payload, routingKey);
    else this.#send(payload, routingKey);
  }

  /** Resolves when Redis has replied to every event that can currently be sent. */
  async idle(): Promise<void> {
    if (this.#inFlight > 0) await new Promise<void>((resolve) => this.#idleWaiters.push(resolve));
  }

  #canSend(): boolean {
    return this.#options.redis.isReady && this.#inFlight < MAX_IN_FLIGHT;
  }

  #send(payload: Payload, routingKey: string): void {
    const { channels, exchange } = this.#options;
    let text: string;
    try {
      text = this.#encode(payload, routingKey);
    } catch (error) {
      // Split a chunk, so that only the faulty event is dropped.
      if (Array.isArray(payload) && payload.length > 1) for (const event of payload) this.#send([event], routingKey);
      else this.#options.logger.error(`An event could not be serialized: ${errorMessage(error)}`);
      return;
    }
    this.#inFlight += 1;
    if (this.#pendingCommands.push(['PUBLISH', channels.channel(exchange, routingKey), text]) > 1) return;
    setImmediate(() => this.#write());
  }

  #write(): void {
    const commands = this.#pendingCommands;
    this.#pendingCommands = [];
    this.#options.redis.pipeline(commands).then(
      (replies) => this.#onReplies(replies.find((reply) => reply instanceof Error) ?? null, commands.length),
      (error: unknown) => this.#onReplies(error, commands.length),
    );
  }

  #encode(payload: Payload, routingKey: string): string {
    const { serializer } = this.#options;
    const isJson = 'json' in payload && typeof payload.json === 'string';
    const { data, contentType, contentEncoding } = isJson
      ? { data: payload.json, contentType: 'application/json', contentEncoding: 'utf-8' }
      : encodePayload(payload, serializer);
    let frame = this.#frames.get(routingKey);
    if (frame === undefined) {
      frame = this.#frame(routingKey, contentType, contentEncoding);
      if (this.#frames.size < MAX_FRAMES) this.#frames.set(routingKey, frame);
    }
    const [head, middle, tail] = frame;
    // Convert the body to base64. Pre-serialized JSON contains only ASCII, because the serializer escapes all other
    // characters. Its latin1 bytes therefore equal its UTF-8 bytes, and latin1 encoding is twice as fast.
    const body = Buffer.from(data as string, isJson ? 'latin1' : 'utf8').toString('base64');
    return `${head}${body}${middle}${randomUUID()}${tail}`;
  }

  #frame(routingKey: string, contentType: string, contentEncoding: string): Frame {
    const { exchange, hostname } = this.#options;
    const envelope = envelopeOf({ data: '', contentType, contentEncoding }, { hostname }, { exchange, routingKey }, 1);
    const placeholder = envelope.properties['delivery_tag'] as string;
    return encodeEnvelope({ ...envelope, body: placeholder }).split(placeholder) as unknown as Frame;
  }

  #onReplies(error: unknown, count: number): void {
    this.#inFlight -= count;
    // Log when publishing starts to fail (no permission to publish, or a closed connection), and when it works again.
    // Events whose PUBLISH failed are lost: they are not sent a second time.
    if (error === null) this.#outageLog.recovered((seconds) => `Events can be sent again, after ${seconds} s`);
    else this.#outageLog.failed(errorMessage(error), `Events cannot be sent: ${errorMessage(error)}`);
    this.#flushBuffer();
    if (this.#inFlight === 0) for (const resolve of this.#idleWaiters.splice(0)) resolve();
  }

  #addToBuffer(payload: Payload, routingKey: string): void {
    this.#buffer.push({ payload, routingKey });
    this.#bufferedCount += countOf(payload);
    while (this.#bufferedCount > MAX_BUFFERED) {
      const oldest = countOf((this.#buffer.shift() as BufferedEvent).payload);
      this.#bufferedCount -= oldest;
      this.#lost += oldest;
    }
  }

  #flushBuffer(): void {
    if (this.#buffer.length === 0 || !this.#canSend()) return;
    if (this.#lost > 0) {
      this.#options.logger.warn(`${this.#lost} event(s) were dropped while Redis could not take them`);
      this.#lost = 0;
    }
    let sent = 0;
    for (const { payload, routingKey } of this.#buffer) {
      if (!this.#canSend()) break;
      this.#send(payload, routingKey);
      this.#bufferedCount -= countOf(payload);
      sent += 1;
    }
    this.#buffer.splice(0, sent);
  }
}

function countOf(payload: Payload): number {
  if ('json' in payload && 'count' in payload && typeof payload.count === 'number') return payload.count;
  return Array.isArray(payload) ? payload.length : 1;
}

/**
 * Carries events to whoever listens. Nobody waits for an event, and nothing fails for the lack of one: while Redis is away
 * they are kept, up to a number, and sent when it is back. Counterpart: EventDispatcher._publish with its outbound buffer,
 * celery/events/dispatcher.py, 5.6.3, whose buffer has no end.
 */
import { randomUUID } from 'node:crypto';
import type { FanoutChannels } from '../broker/base/fanout.ts';
import type { Logger } from '../log.ts';
import { encodeEnvelope } from '../protocol/envelope.ts';
import { encodePayload } from '../protocol/serializers/serializers.ts';
import type { RedisCommand, RedisPort } from '../redis/base/port.ts';
import { LastingTrouble } from '../util/async/outage-log.ts';
import type { Event, JsonEvents } from './event.ts';

export interface EventPublisherOptions {
  readonly redis: RedisPort;
  readonly channels: Pick<FanoutChannels, 'channel'>;
  /** Setting `event_exchange`. */
  readonly exchange: string;
  /** Setting `event_serializer`. */
  readonly serializer: string;
  /** Node name of the sender, by which a receiver knows its own. */
  readonly hostname: string;
  readonly logger: Logger;
}

type Payload = Event | readonly Event[] | JsonEvents;

/** An envelope's text around its body and its delivery tag. */
type Frame = readonly [head: string, middle: string, tail: string];

interface Kept {
  readonly payload: Payload;
  readonly routingKey: string;
}

/** Events kept while they cannot be sent; the oldest go first. */
const MAX_KEPT = 10_000;
/** Messages that may be without an answer before the next are kept. */
const MAX_UNANSWERED = 200;
/** Types of events are few; those that tasks make up need not be. */
const MAX_FRAMES = 100;

export class EventPublisher {
  readonly #options: EventPublisherOptions;
  readonly #trouble: LastingTrouble;
  /** By routing key; there are as many as types of events. */
  readonly #frames = new Map<string, Frame>();
  readonly takesJson: boolean;
  /** What this turn of the event loop made: it travels in one write, since under load the writes are what costs. */
  #turn: RedisCommand[] = [];
  #kept: Kept[] = [];
  #keptEvents = 0;
  #lost = 0;
  #unanswered = 0;
  #idle: (() => void)[] = [];

  constructor(options: EventPublisherOptions) {
    this.#options = options;
    this.#trouble = new LastingTrouble(options.logger);
    this.takesJson = options.serializer === 'json';
    options.redis.on('ready', () => this.#sendKept());
  }

  /** One event, or several as an array. */
  publish(payload: Payload, routingKey: string): void {
    if (this.#kept.length > 0 || !this.#canSend()) this.#keep(payload, routingKey);
    else this.#send(payload, routingKey);
  }

  /** Settles when all that can be sent now was. */
  async idle(): Promise<void> {
    if (this.#unanswered > 0) await new Promise<void>((resolve) => this.#idle.push(resolve));
  }

  #canSend(): boolean {
    return this.#options.redis.isReady && this.#unanswered < MAX_UNANSWERED;
  }

  #send(payload: Payload, routingKey: string): void {
    const { channels, exchange } = this.#options;
    let text: string;
    try {
      text = this.#encode(payload, routingKey);
    } catch (error) {
      this.#options.logger.error(`An event could not be written: ${messageOf(error)}`);
      return;
    }
    this.#unanswered += 1;
    if (this.#turn.push(['PUBLISH', channels.channel(exchange, routingKey), text]) > 1) return;
    setImmediate(() => this.#write());
  }

  #write(): void {
    const commands = this.#turn;
    this.#turn = [];
    this.#options.redis.pipeline(commands).then(
      (replies) => this.#answered(replies.find((reply) => reply instanceof Error) ?? null, commands.length),
      (error: unknown) => this.#answered(error, commands.length),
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
    // JSON as `dumps` writes it has no character beyond ASCII, and is copied in half the time when that is said.
    const body = Buffer.from(data as string, isJson ? 'latin1' : 'utf8').toString('base64');
    return `${head}${body}${middle}${randomUUID()}${tail}`;
  }

  #frame(routingKey: string, contentType: string | null, contentEncoding: string | null): Frame {
    const { exchange, hostname } = this.#options;
    const place = randomUUID();
    const text = encodeEnvelope({
      body: place,
      contentType,
      contentEncoding,
      headers: { hostname },
      properties: {
        delivery_mode: 1,
        delivery_info: { exchange, routing_key: routingKey },
        priority: 0,
        body_encoding: 'base64',
        delivery_tag: place,
      },
    });
    return text.split(place) as unknown as Frame;
  }

  #answered(error: unknown, count: number): void {
    this.#unanswered -= count;
    // The user may not publish there, or the connection was given up: these events are lost, and that is all.
    if (error === null) this.#trouble.over((seconds) => `Events can be sent again, after ${seconds} s`);
    else this.#trouble.met(messageOf(error), `Events cannot be sent: ${messageOf(error)}`);
    this.#sendKept();
    if (this.#unanswered > 0) return;
    const waiting = this.#idle;
    this.#idle = [];
    for (const resolve of waiting) resolve();
  }

  #keep(payload: Payload, routingKey: string): void {
    this.#kept.push({ payload, routingKey });
    this.#keptEvents += countOf(payload);
    while (this.#keptEvents > MAX_KEPT) {
      const oldest = countOf((this.#kept.shift() as Kept).payload);
      this.#keptEvents -= oldest;
      this.#lost += oldest;
    }
  }

  #sendKept(): void {
    if (this.#kept.length === 0 || !this.#canSend()) return;
    if (this.#lost > 0) {
      this.#options.logger.warn(`${this.#lost} event(s) were dropped while Redis could not take them`);
      this.#lost = 0;
    }
    let sent = 0;
    for (const { payload, routingKey } of this.#kept) {
      if (!this.#canSend()) break;
      this.#send(payload, routingKey);
      this.#keptEvents -= countOf(payload);
      sent += 1;
    }
    this.#kept.splice(0, sent);
  }
}

function countOf(payload: Payload): number {
  if ('json' in payload && 'count' in payload && typeof payload.count === 'number') return payload.count;
  return Array.isArray(payload) ? payload.length : 1;
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

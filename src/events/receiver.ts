/**
 * Hears what the cluster tells of itself. Counterpart: celery/events/receiver.py EventReceiver, 5.6.3.
 *
 * On Redis events are published and not kept, so there is no queue to declare: kombu binds one that carries nothing, and
 * that stays behind when the monitor dies. Whatever others send, an event that is none is dropped and told, never thrown.
 */
import type { FanoutChannels } from '../broker/base/fanout.ts';
import type { Logger } from '../log.ts';
import { decodeEnvelope, readBody } from '../protocol/envelope.ts';
import type { SubscriberPort } from '../redis/base/port.ts';
import { LamportClock } from '../util/values/lamport-clock.ts';
import { hoursAway, type Event } from './event.ts';
import { UnreadableEvents } from './unreadable.ts';

export interface ReceivedEvent extends Event {
  /** In the time of this process' zone: Celery shifts it by the difference of the two zones, and so do we. */
  readonly timestamp: number;
  /** Always a number: ours, where the event had none. */
  readonly clock: number;
  /** Unix seconds here. */
  readonly local_received: number;
}

export type EventHandler = (event: ReceivedEvent) => void;

export interface EventReceiverOptions {
  readonly subscriber: SubscriberPort;
  readonly channels: FanoutChannels;
  /** Setting `event_exchange`. */
  readonly exchange: string;
  /** Content types of events. */
  readonly accept: ReadonlySet<string>;
  readonly maxBytes: number;
  readonly logger: Logger;
  readonly clock?: LamportClock;
  /** By type; `*` for those without one of their own. */
  readonly handlers: Readonly<Record<string, EventHandler>>;
  /** Which types, with dots for dashes: `worker.#`. @defaultValue `#` */
  readonly routingKey?: string;
  /** Called when it listens, first time or again: so that workers may be asked to announce themselves. */
  readonly onListening?: () => void;
}

export class EventReceiver {
  readonly #options: EventReceiverOptions;
  readonly #clock: LamportClock;
  readonly #unreadable: UnreadableEvents;

  constructor(options: EventReceiverOptions) {
    this.#options = options;
    this.#clock = options.clock ?? new LamportClock();
    this.#unreadable = new UnreadableEvents(options.logger);
  }

  /** Settles when nothing that is published from now on is missed. */
  async start(): Promise<void> {
    const { subscriber, channels, exchange, routingKey = '#', onListening } = this.#options;
    subscriber.onMessage((_channel, payload) => this.#receive(payload));
    await subscriber.connect();
    await subscriber.psubscribe(channels.pattern(exchange, routingKey));
    subscriber.on('ready', () => onListening?.());
    onListening?.();
  }

  async stop(): Promise<void> {
    await this.#options.subscriber.close();
  }

  #receive(payload: Buffer): void {
    const { accept, maxBytes } = this.#options;
    try {
      if (payload.length > maxBytes) throw new RangeError(`it has ${payload.length} bytes`);
      const body = readBody(decodeEnvelope(payload.toString()), { accept, maxBytes });
      if (body instanceof Promise) {
        body.then(
          (value: unknown) => this.#hear(value),
          (error: unknown) => this.#unreadable.drop(error),
        );
      } else this.#hear(body);
    } catch (error) {
      this.#unreadable.drop(error);
    }
  }

  /** One event, or several sent together. */
  #hear(body: unknown): void {
    for (const event of Array.isArray(body) ? (body as unknown[]) : [body]) {
      const received = this.#read(event);
      if (received === null) this.#unreadable.drop(new TypeError('it has no type, or no node name'));
      else this.#handle(received);
    }
  }

  #read(event: unknown): ReceivedEvent | null {
    if (typeof event !== 'object' || event === null) return null;
    const { type, hostname, clock, timestamp, utcoffset: offset } = event as Record<string, unknown>;
    if (typeof type !== 'string' || typeof hostname !== 'string') return null;
    const now = Date.now() / 1000;
    const isDated = typeof timestamp === 'number' && Number.isFinite(timestamp);
    const shift = typeof offset === 'number' && Number.isFinite(offset) ? hoursAway(offset) * 3600 : 0;
    return {
      ...event,
      type,
      hostname,
      clock: this.#timeOf(type, clock),
      timestamp: isDated ? timestamp - shift : now,
      local_received: now,
    } as ReceivedEvent;
  }

  /** Clients keep no time, so what they say is dated just before now. */
  #timeOf(type: string, clock: unknown): number {
    if (type === 'task-sent') {
      const now = Math.max(this.#clock.value, 1) - 1;
      this.#clock.adjust(now);
      return now;
    }
    const time = this.#clock.adjust(clock);
    return typeof clock === 'number' && Number.isSafeInteger(clock) ? clock : time;
  }

  #handle(event: ReceivedEvent): void {
    const { handlers, logger } = this.#options;
    const handler = Object.hasOwn(handlers, event.type) ? handlers[event.type] : handlers['*'];
    try {
      handler?.(event);
    } catch (error) {
      logger.error(`A handler of ${event.type} failed: ${error instanceof Error ? error.message : String(error)}`);
    }
  }
}

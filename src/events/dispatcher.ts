/**
 * Sends monitoring events, or does nothing if events are disabled. Counterpart: celery/events/dispatcher.py
 * EventDispatcher, 5.6.3.
 *
 * A worker's task events are buffered and sent after 200 events or 10 ms, like those of Python workers with an event
 * loop. Each event keeps the timestamp and clock value from when it happened. Other events are sent one by one.
 *
 * Code on the hot path checks `sendsTasks` before it builds an event. That only reads a field, so disabled events cost
 * nothing.
 */
import type { LamportClock } from '../util/values/lamport-clock.ts';
import { dumps } from '../protocol/serializers/json.ts';
import {
  eventGroup,
  eventRoutingKey,
  multiRoutingKey,
  utcoffset,
  type Event,
  type EventFields,
  type JsonEvents,
} from './event.ts';
import { setTimeout } from '../util/async/timers.ts';

/** Destination for outgoing events. Implemented by EventPublisher. */
export interface EventSink {
  /**
   * True if the sink accepts pre-serialized JSON. Buffered events are then serialized immediately, which takes half the
   * time of serializing them at the flush.
   */
  readonly acceptsJson?: boolean;
  publish(payload: Event | readonly Event[] | JsonEvents, routingKey: string): void;
  idle(): Promise<void>;
}

export interface EventDispatcherOptions {
  readonly sink: EventSink;
  /** Node name of the sender. */
  readonly hostname: string;
  readonly clock: LamportClock;
  /** If false, no events are sent. @defaultValue true */
  readonly isEnabled?: boolean;
  /** The event groups to send, such as `task` or `worker`. Null enables all groups permanently. @defaultValue null */
  readonly groups?: readonly string[] | null;
  /** The event groups that are sent in chunks. @defaultValue none */
  readonly buffered?: readonly string[];
}

/**
 * Maximum number of events per chunk. Celery's equivalent, EventDispatcher.buffer_limit, is 24.
 *
 * Measured CPU time to send one task's events: 6 us with chunks of 50, 3 us with 200, and 8 us with 300. Bigger
 * chunks are slower because V8 treats strings over 128 KiB as large objects, and base64 adds a third to the size.
 */
const MAX_CHUNK_SIZE = 200;
const MAX_CHUNK_CHARS = 70_000;
/**
 * Maximum time an event waits in a chunk. Celery flushes on every loop iteration, but a Node.js iteration is much
 * shorter and was measured to produce only one or two events.
 */
const CHUNK_DELAY_MS = 10;
/** How long the UTC offset is cached. The offset changes only twice a year. */
const OFFSET_CACHE_MS = 60_000;

/** A pending chunk of one group's events. Stored in `json` if the sink accepts JSON, otherwise in `events`. */
interface EventChunk {
  readonly events: Event[];
  json: string;
  count: number;
}

export class EventDispatcher {
  readonly hostname: string;
  readonly isEnabled: boolean;
  readonly #sink: EventSink;
  readonly #clock: LamportClock;
  readonly #groups: Set<string> | null;
  readonly #chunks: ReadonlyMap<string, EventChunk>;
  #sendsTasks: boolean;
  #isFlushScheduled = false;
  #utcoffset = 0;
  #utcoffsetUntilMs = 0;
  /** Cached JSON prefix shared by all events, up to the value of `clock`. */
  #jsonPrefix = '';
  #lastMs = 0;
  #lastSeconds = '';

  constructor({ sink, hostname, clock, isEnabled = true, groups = null, buffered = [] }: EventDispatcherOptions) {
    this.hostname = hostname;
    this.isEnabled = isEnabled;
    this.#sink = sink;
    this.#clock = clock;
    this.#groups = groups === null ? null : new Set(groups);
    this.#chunks = new Map(buffered.map((group) => [group, { events: [], json: '', count: 0 }]));
    this.#sendsTasks = this.#sends('task');
  }

  /** True if task events are enabled. */
  get sendsTasks(): boolean {
    return this.#sendsTasks;
  }

  /**
   * Sends an event, or adds it to its group's chunk.
   *
   * @param type - `<group>-<subject>`, such as `task-started`.
   * @param fields - must be serializable. Otherwise the event is dropped and an error is logged.
   * @param group - the group with whose events it is enabled and kept in order, if that is not its own.
   * @param atMs - when it happened, if it is sent later.
   */
  send(type: string, fields: EventFields = {}, group = eventGroup(type), atMs = Date.now()): void {
    if (!this.#sends(group)) return;
    const chunk = this.#chunks.get(group);
    if (chunk === undefined) {
      this.#sink.publish(this.#event(type, fields, atMs), eventRoutingKey(type));
      return;
    }
    try {
      if (this.#sink.acceptsJson === true) chunk.json += this.#serialize(type, fields, atMs);
      else chunk.events.push(this.#event(type, fields, atMs));
    } catch {
      // Keep the event out of the chunk. The sink logs and drops an event that it cannot serialize.
      this.#sink.publish(this.#event(type, fields), eventRoutingKey(type));
      return;
    }
    chunk.count += 1;
    const isFull = chunk.count >= MAX_CHUNK_SIZE || chunk.json.length >= MAX_CHUNK_CHARS;
    if (isFull) this.#flushGroup(group, chunk);
    else this.#flushSoon();
  }

  /**
   * Sends a custom event from task code immediately, without buffering, even if its group is disabled. Celery:
   * Task.send_event, 5.6.3.
   */
  sendCustom(type: string, fields: EventFields, routingKey = eventRoutingKey(type)): void {
    this.#sink.publish(this.#event(type, fields), routingKey);
  }

  /** Enables an event group. Returns false if it was already enabled. */
  enable(group: string): boolean {
    if (this.#groups === null || this.#groups.has(group)) return false;
    this.#groups.add(group);
    this.#sendsTasks = this.#sends('task');
    return true;
  }

  /** Disables an event group. Returns false if it was already disabled, or if all groups are permanently enabled. */
  disable(group: string): boolean {
    if (this.#groups?.delete(group) !== true) return false;
    this.#sendsTasks = this.#sends('task');
    return true;
  }

  /** Sends all pending chunks. */
  flush(): void {
    for (const [group, chunk] of this.#chunks) if (chunk.count > 0) this.#flushGroup(group, chunk);
  }

  /** Flushes pending chunks and resolves when every event that Redis can currently accept has been sent. */
  async idle(): Promise<void> {
    this.flush();
    await this.#sink.idle();
  }

  #sends(group: string): boolean {
    return this.isEnabled && (this.#groups === null || this.#groups.has(group));
  }

  #offset(nowMs: number): number {
    if (nowMs >= this.#utcoffsetUntilMs) {
      this.#utcoffset = utcoffset();
      this.#utcoffsetUntilMs = nowMs + OFFSET_CACHE_MS;
      const head = dumps({ hostname: this.hostname, utcoffset: this.#utcoffset, pid: process.pid });
      this.#jsonPrefix = `, ${head.slice(0, -1)}, "clock": `;
    }
    return this.#utcoffset;
  }

  /** Serializes an event as `dumps` would, with a leading comma so that it can be appended to a chunk. */
  #serialize(type: string, fields: EventFields, now: number): string {
    this.#offset(now);
    let text = `${this.#jsonPrefix}${this.#clock.forward()}`;
    for (const name in fields) text += `, ${jsonOf(name)}: ${jsonOf(fields[name])}`;
    return `${text}, "timestamp": ${this.#secondsOf(now)}, "type": "${type}"}`;
  }

  /**
   * Formats a timestamp as seconds. The result is cached because many events share a millisecond and number formatting
   * is the slowest step.
   */
  #secondsOf(nowMs: number): string {
    if (nowMs !== this.#lastMs) {
      this.#lastMs = nowMs;
      this.#lastSeconds = String(nowMs / 1000);
    }
    return this.#lastSeconds;
  }

  #event(type: string, fields: EventFields, now = Date.now()): Event {
    // Keep the fields in the order in which Python Celery writes them in its events.
    return {
      hostname: this.hostname,
      utcoffset: this.#offset(now),
      pid: process.pid,
      clock: this.#clock.forward(),
      ...fields,
      timestamp: now / 1000,
      type,
    };
  }

  #flushSoon(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    setTimeout(() => {
      this.#isFlushScheduled = false;
      this.flush();
    }, CHUNK_DELAY_MS);
  }

  #flushGroup(group: string, chunk: EventChunk): void {
    const { json, count } = chunk;
    const events = chunk.events.splice(0);
    chunk.json = '';
    chunk.count = 0;
    this.#sink.publish(json === '' ? events : { json: `[${json.slice(2)}]`, count }, multiRoutingKey(group));
  }
}

function jsonOf(value: unknown): string {
  if (value === null) return 'null';
  // A string of printable ASCII characters without `"` or `\` needs no JSON escaping, so skip the slower serializer.
  if (typeof value === 'string' && !/[^ !#-[\]-~]/u.test(value)) return `"${value}"`;
  return dumps(value);
}

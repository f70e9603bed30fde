/**
 * Wakes a suspended task when one of its calls has ended. The worker that has parked the message watches the calls, which
 * is fast, but lasts only as long as that process. So the workers of a queue also take turns to sweep it: they read the
 * states of all awaited tasks, hundreds at a time.
 */
import { SuspendedMessages } from '../../../broker/places/suspended.ts';
import { takeTurn } from '../../../redis/base/turn.ts';
import { setTimeout } from '../../../util/async/timers.ts';
import type { Parts } from '../../../worker/parts.ts';
import { endOfTurn } from '../../../util/async/turns.ts';
import { fieldsWithEndedCalls } from '../store/journal/ended-calls.ts';

type Ports = Pick<Parts, 'backend' | 'broker' | 'channel' | 'logger' | 'signal'>;

const SWEEP_MS = 20_000;
/**
 * Beyond these, the oldest calls are left to the sweep, so that a backlog does not delay a new job whose child is quick.
 * Redis publishes results, while other backends are polled.
 */
const MAX_WATCHED_IDS = { published: 50_000, polled: 5000 };
/** Each costs the peer a check, which delays its other tasks. The rest is left to the sweep. */
const MAX_HANDED_OVER = 1000;
/** A wake-up is delayed for each call that is still open, which bounds the replays of a fan-out. */
const DELAY_MS = { perCall: 10, max: 10_000 };

interface Watch {
  readonly queue: string;
  readonly size: number;
  /** When the message is due anyway. Another worker may have taken it long before. */
  readonly dueMs: number;
  readonly stop: () => void;
}

export class CallWatcher {
  readonly #ports: Ports;
  /** By the field of the parked message. */
  readonly #watches = new Map<string, Watch>();
  /** By queue, the fields that are woken at the end of this turn. */
  readonly #waking = new Map<string, string[]>();
  #watchedIds = 0;

  constructor(ports: Ports) {
    this.#ports = ports;
  }

  watch(
    { queue, field }: { readonly queue: string; readonly field: string },
    ids: readonly string[],
    dueMs: number,
  ): void {
    const { backend } = this.#ports;
    const max = backend.redis === null ? MAX_WATCHED_IDS.polled : MAX_WATCHED_IDS.published;
    this.forget(field);
    if (ids.length === 0 || ids.length > max) return;
    for (const oldest of this.#watches.keys()) {
      if (this.#watchedIds + ids.length <= max) break;
      this.forget(oldest);
    }
    let [open, wakeAtMs] = [ids.length, Infinity];
    let timer: NodeJS.Timeout | undefined;
    const unwatch = backend.watch(ids, () => {
      open -= 1;
      wakeAtMs = Math.min(wakeAtMs, Date.now() + Math.min(open * DELAY_MS.perCall, DELAY_MS.max));
      clearTimeout(timer);
      timer = setTimeout(() => this.wakeSoon(queue, field), Math.max(wakeAtMs - Date.now(), 0));
    });
    const stop = (): void => {
      unwatch();
      clearTimeout(timer);
    };
    this.#watches.set(field, { queue, size: ids.length, dueMs, stop });
    this.#watchedIds += ids.length;
  }

  forget(field: string): void {
    const watch = this.#watches.get(field);
    if (watch === undefined) return;
    watch.stop();
    this.#watches.delete(field);
    this.#watchedIds -= watch.size;
  }

  /** The messages that are woken in one turn of the event loop share a call. */
  wakeSoon(queue: string, field: string): void {
    this.forget(field);
    const fields = this.#waking.getOrInsertComputed(queue, () => []);
    if (fields.push(field) === 1) void endOfTurn().then(() => this.wake(queue, fields.splice(0)));
  }

  /** Never rejects. The sweep, or the time at which each message is due, makes up for an error. */
  async wake(queue: string, fields: readonly string[]): Promise<void> {
    const { channel, logger } = this.#ports;
    if (fields.length === 0) return;
    for (const field of fields) this.forget(field);
    await this.#messages.wake(queue, fields).catch((error: unknown) => {
      logger.warn(`Suspended tasks of queue "${queue}" could not be woken, and go on later`, { error });
    });
    channel.wakeAt(0);
  }

  /** Wakes the latest messages that this worker watches, so that a peer takes their watches over. */
  async close(): Promise<void> {
    const watches = [...this.#watches].slice(-MAX_HANDED_OVER);
    for (const field of this.#watches.keys()) this.forget(field);
    for (const [queue, fields] of this.#waking) await this.wake(queue, fields.splice(0));
    for (const [queue, own] of Map.groupBy(watches, ([, watch]) => watch.queue))
      await this.wake(
        queue,
        own.map(([field]) => field),
      );
  }

  async sweepIfDue(): Promise<void> {
    const { broker, channel } = this.#ports;
    for (const [field, { dueMs }] of this.#watches) if (dueMs < Date.now()) this.forget(field);
    // This spares an idle worker the commands.
    if (!channel.hasParked) return;
    for (const queue of channel.queues)
      if (await takeTurn(channel.redis, broker.keys.awaitedSweep(queue), SWEEP_MS)) await this.#sweep(queue);
  }

  get #messages(): SuspendedMessages {
    return new SuspendedMessages(this.#ports.channel.redis, this.#ports.broker.keys);
  }

  async #sweep(queue: string): Promise<void> {
    const { backend, signal } = this.#ports;
    for await (const fields of fieldsWithEndedCalls(this.#messages, backend, queue)) {
      if (signal.aborted) return;
      if (fields.length > 0) await this.wake(queue, fields);
    }
  }
}

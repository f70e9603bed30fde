/**
 * Writes the task events of all workers to Redis. Every job manager process runs a recorder, but only the one that
 * holds an expiring lock in Redis (the lease) subscribes to events. It subscribes after acquiring the lease, and each
 * write checks the lease, so no event is recorded twice. The time between one recorder and the next is stored as a gap
 * in the history.
 */
import { randomUUID } from 'node:crypto';
import type { EventReceiver, ReceivedEvent } from '../events/receiver.ts';
import type { Logger } from '../log.ts';
import type { RedisPort } from '../redis/base/port.ts';
import { infoFields, infoText } from '../redis/connection/server-info.ts';
import { sleep } from '../util/async/sleep.ts';
import { encodeBatch, type Gap } from './batch.ts';
import { changeOf } from './changes.ts';
import { Tally } from './counters.ts';
import type { HistoryKeys } from './keys.ts';
import type { Change } from './record.ts';
import { BEGIN_RECORDING, RECORD, type Bounds, type Recording } from './scripts.ts';

export interface RecorderPorts {
  readonly redis: RedisPort;
  readonly keys: HistoryKeys;
  readonly bounds: Bounds;
  readonly hidesArguments: boolean;
  readonly logger: Logger;
  /**
   * Creates the event receiver. `onListening` is called each time the subscription starts, including after a reconnect.
   */
  readonly receiver: (onEvent: (event: ReceivedEvent) => void, onListening: () => void) => EventReceiver;
}

const WRITE_EVERY_MS = 250;
const LEASE_MS = 10_000;
/**
 * Interval at which an idle recorder renews its lease (the lock that allows it to record), and at which other processes
 * try to acquire the lease.
 */
const IDLE_MS = 3000;
const BATCH_CHANGES = 3000;
/** Maximum number of buffered events. If Redis does not accept writes fast enough, further events are dropped. */
const MAX_PENDING = 100_000;
/** Maximum fraction of Redis' `maxmemory` that the history may use. */
const MEMORY_SHARE = 0.1;
const WARN_EVERY_MS = 60_000;

export class Recorder {
  readonly #ports: RecorderPorts;
  readonly #stopping = new AbortController();
  #running: Promise<void> | undefined;
  #pending: Change[] = [];
  #gaps: Gap[] = [];
  /** Time at which the recorder started to drop events, in Unix milliseconds. Null if no events are being dropped. */
  #droppingSince: number | null = null;
  #warnedAt = -Infinity;

  constructor(ports: RecorderPorts) {
    this.#ports = ports;
  }

  start(): void {
    if (this.#ports.bounds.bytes > 0) this.#running ??= this.#run();
  }

  /** Writes the buffered events and releases the recording lock, so that another process can take over. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { redis, keys } = this.#ports;
    const { signal } = this.#stopping;
    let token = randomUUID();
    while (!signal.aborted) {
      try {
        const recordedUntil = await BEGIN_RECORDING.run(redis, keys, token, LEASE_MS);
        if (recordedUntil !== null) {
          await this.#record(token, recordedUntil);
          token = randomUUID();
        }
      } catch (error) {
        if (!this.#isStopping()) this.#warn(`Cannot record the task history: ${String(error)}`);
      }
      await sleep(IDLE_MS, signal);
    }
  }

  /**
   * Records events until the recorder is stopped, fails, or loses the recording lock to another process. Events that
   * are still unwritten then are lost, and the history shows that period as a gap.
   */
  async #record(token: string, recordedUntil: number): Promise<void> {
    const { redis, keys, receiver: open } = this.#ports;
    const bounds = await this.#boundsOnThisServer();
    const tally = new Tally();
    [this.#pending, this.#gaps, this.#droppingSince] = [[], [], null];
    // Each time the subscription starts, the second callback below records the time since `listenedUntil` as a gap (a
    // period without recording). After a reconnect, events can arrive just before that callback. If they advanced
    // `listenedUntil` directly, the outage would vanish from the history. So they set only `lastEventAt`, which the
    // write loop copies later.
    let [listenedUntil, lastEventAt] = [recordedUntil, 0];
    let reason: Gap['reason'] = 'no-recorder';
    const receiver = open(
      (event) => {
        lastEventAt = Date.now();
        this.#onEvent(event);
      },
      () => {
        if (listenedUntil > 0) this.#gaps.push({ fromMs: listenedUntil, toMs: Date.now(), reason });
        [listenedUntil, reason] = [Date.now(), 'disconnected'];
      },
    );
    // Unsubscribe from events as soon as the recorder is stopped, instead of relying on the `finally` below. If Redis
    // is unreachable, the loop may be stuck in a write and never get there.
    const stopListening = (): void => void receiver.stop();
    this.#stopping.signal.addEventListener('abort', stopListening);
    try {
      if (!this.#isStopping()) await receiver.start();
      for (let number = 1, writtenAt = -Infinity; ;) {
        if (this.#pending.length < BATCH_CHANGES) await sleep(WRITE_EVERY_MS, this.#stopping.signal);
        listenedUntil = Math.max(listenedUntil, lastEventAt);
        const isLast = this.#isStopping() && this.#pending.length <= BATCH_CHANGES;
        const isIdle = this.#pending.length + this.#gaps.length === 0;
        if (isIdle && !isLast && performance.now() - writtenAt < IDLE_MS) continue;
        const recording = { token, number: number++, leaseMs: isLast ? 0 : LEASE_MS, ...this.#nextBatch(tally) };
        if (!(await RECORD.run(redis, keys, recording, bounds)) || isLast) return;
        writtenAt = performance.now();
      }
    } finally {
      this.#stopping.signal.removeEventListener('abort', stopListening);
      await receiver.stop();
    }
  }

  #onEvent(event: ReceivedEvent): void {
    if (this.#pending.length >= MAX_PENDING) {
      this.#droppingSince ??= Date.now();
      this.#warn(
        'The task history has fallen behind and is dropping events. The affected periods are recorded as gaps',
      );
      return;
    }
    const change = changeOf(event, this.#ports.hidesArguments);
    if (change !== null) this.#pending.push(change);
  }

  #nextBatch(tally: Tally): Omit<Recording, 'token' | 'number' | 'leaseMs'> {
    if (this.#droppingSince !== null)
      this.#gaps.push({ fromMs: this.#droppingSince, toMs: Date.now(), reason: 'fell-behind' });
    this.#droppingSince = null;
    const changes = this.#pending.splice(0, BATCH_CHANGES);
    const gaps = this.#gaps.splice(0);
    return {
      untilMs: Math.min(Date.now(), this.#pending[0]?.[2] ?? Infinity),
      batch: changes.length + gaps.length === 0 ? null : encodeBatch({ changes, gaps }),
      finishedTasks: changes.filter(([, state]) => state === 'SUCCESS' || state === 'FAILURE' || state === 'REVOKED')
        .length,
      increments: tally.count(changes),
    };
  }

  async #boundsOnThisServer(): Promise<Bounds> {
    const { redis, bounds } = this.#ports;
    const maxmemory = Number(infoFields(await infoText(redis)).get('maxmemory'));
    return maxmemory > 0 ? { ...bounds, bytes: Math.min(bounds.bytes, Math.floor(maxmemory * MEMORY_SHARE)) } : bounds;
  }

  #isStopping(): boolean {
    return this.#stopping.signal.aborted;
  }

  #warn(text: string): void {
    if (performance.now() - this.#warnedAt < WARN_EVERY_MS) return;
    this.#warnedAt = performance.now();
    this.#ports.logger.warn(text);
  }
}

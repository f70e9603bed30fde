/**
 * Writes the task events of all workers to Redis. Every manager runs a recorder, and the one with the lease listens.
 * It subscribes only after it has the lease, and each write checks the lease, so no event is recorded twice. The time
 * between two recorders is recorded as a gap.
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
  /** `onListening` is called each time the subscription begins, also after a reconnect. */
  readonly receiver: (onEvent: (event: ReceivedEvent) => void, onListening: () => void) => EventReceiver;
}

const WRITE_EVERY_MS = 250;
const LEASE_MS = 10_000;
/** How often a recorder without events renews its lease, and a manager without the lease asks for it. */
const IDLE_MS = 3000;
const BATCH_CHANGES = 3000;
/** Events beyond these are dropped while Redis does not take the earlier ones. */
const MOST_PENDING = 100_000;
/** The history takes at most this share of Redis' `maxmemory`. */
const MEMORY_SHARE = 0.1;
const WARN_EVERY_MS = 60_000;

export class Recorder {
  readonly #ports: RecorderPorts;
  readonly #stopping = new AbortController();
  #running: Promise<void> | undefined;
  #pending: Change[] = [];
  #gaps: Gap[] = [];
  /** Unix milliseconds since which events are dropped. */
  #droppingSince: number | null = null;
  #warnedAt = -Infinity;

  constructor(ports: RecorderPorts) {
    this.#ports = ports;
  }

  start(): void {
    if (this.#ports.bounds.bytes > 0) this.#running ??= this.#run();
  }

  /** Writes the events that it has heard, and gives the lease up. */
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
        if (!this.#isStopping()) this.#warn(`The history of tasks is not recorded now: ${String(error)}`);
      }
      await sleep(IDLE_MS, signal);
    }
  }

  /** Until the stop, the loss of the lease, or an error. Whatever is not written then becomes a gap. */
  async #record(token: string, recordedUntil: number): Promise<void> {
    const { redis, keys, receiver: open } = this.#ports;
    const bounds = await this.#boundsOnThisServer();
    const tally = new Tally();
    [this.#pending, this.#gaps, this.#droppingSince] = [[], [], null];
    // The first events of a subscription can arrive just before `onListening`. They must not shorten the gap, so a gap
    // begins at the last event before the previous tick of the loop below.
    let [heardAt, lastEventAt] = [recordedUntil, 0];
    let reason: Gap['reason'] = 'no-recorder';
    const receiver = open(
      (event) => {
        lastEventAt = Date.now();
        this.#hear(event);
      },
      () => {
        if (heardAt > 0) this.#gaps.push({ fromMs: heardAt, toMs: Date.now(), reason });
        [heardAt, reason] = [Date.now(), 'disconnected'];
      },
    );
    // Redis may be away, and a write may never end.
    const stopListening = (): void => void receiver.stop();
    this.#stopping.signal.addEventListener('abort', stopListening);
    try {
      if (!this.#isStopping()) await receiver.start();
      for (let number = 1, writtenAt = -Infinity; ;) {
        if (this.#pending.length < BATCH_CHANGES) await sleep(WRITE_EVERY_MS, this.#stopping.signal);
        heardAt = Math.max(heardAt, lastEventAt);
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

  #hear(event: ReceivedEvent): void {
    if (this.#pending.length >= MOST_PENDING) {
      this.#droppingSince ??= Date.now();
      this.#warn('The history of tasks has fallen behind, and drops events. Its gaps show when');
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
      endedTasks: changes.filter(([, state]) => state === 'SUCCESS' || state === 'FAILURE' || state === 'REVOKED')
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

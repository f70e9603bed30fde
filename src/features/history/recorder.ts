/**
 * Writes the task events of all workers to Redis, with the statistics. Every job manager process runs a recorder, but
 * only the one that holds an expiring lock in Redis (the lease) subscribes to events. It subscribes after acquiring the
 * lease, and each write checks the lease, so no event is recorded twice. The time between one recorder and the next is
 * stored as a gap in the history.
 */
import { randomUUID } from 'node:crypto';
import type { PlaceSettings } from '../../broker/places/place.ts';
import type { EventReceiver, ReceivedEvent } from '../../events/receiver.ts';
import type { Logger } from '../../log.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { infoFields, infoText } from '../../redis/connection/server-info.ts';
import { sleep } from '../../util/async/sleep.ts';
import { AnnouncedSends } from './announced-sends.ts';
import { encodeChunk, type Gap } from './chunk.ts';
import { changeOf } from './changes.ts';
import { incrementsOf } from './counters.ts';
import type { HistoryKeys } from './keys.ts';
import { Flags } from './flags.ts';
import type { Change, TaskRecord } from './record.ts';
import type { RecordedTasks } from './recorded-tasks.ts';
import { BEGIN_RECORDING, RECORD, type Appending, type Bounds, type Recording } from './scripts.ts';
import type { SecretNames } from '../../util/values/secret-names.ts';
import { Collector } from './statistics/collector.ts';
import { Tracker } from './tracker.ts';
import { throttledWarning } from '../../log/throttled-warning.ts';

export interface RecorderPorts {
  readonly redis: RedisPort;
  readonly keys: HistoryKeys;
  readonly places: PlaceSettings;
  /** The limits for the events. `bytes` is also the limit for the statistics. */
  readonly bounds: Bounds;
  readonly failureBounds: Bounds;
  readonly hidesArguments: boolean;
  readonly secretNames: SecretNames;
  /** Returns the up-to-date view of what has been recorded. */
  readonly recorded: () => Promise<RecordedTasks>;
  /** Returns the names of the queues whose depth is sampled. */
  readonly queues: () => Promise<readonly string[]>;
  readonly logger: Logger;
  /**
   * Creates the event receiver. `onListening` is called each time the subscription starts, including after a reconnect.
   */
  readonly receiver: (onEvent: (event: ReceivedEvent) => void, onListening: () => void) => EventReceiver;
  /** Gets the events too, so that it need not decode them again. `setFed` tells it when a subscription starts and ends. */
  readonly observer?: { observe(event: ReceivedEvent): void; setFed(isFed: boolean): void };
}

/** The state of one period in which this process holds the lease. */
interface Term {
  readonly bounds: Bounds;
  readonly failureBounds: Bounds;
  readonly tracker: Tracker;
  readonly collector: Collector;
}

const WRITE_EVERY_MS = 250;
const SAMPLE_EVERY_MS = 5000;
/** Maximum number of failures in one write of `catchUp`. */
const CHUNK_FAILURES = 500;
const LEASE_MS = 10_000;
/**
 * Interval at which an idle recorder renews its lease (the lock that allows it to record), and at which other processes
 * try to acquire the lease.
 */
const IDLE_MS = 3000;
const CHUNK_CHANGES = 3000;
/** Maximum number of buffered events. If Redis does not accept writes fast enough, further events are dropped. */
const MAX_PENDING = 100_000;
/** Maximum fraction of Redis' `maxmemory` that the events may use. The failures and statistics may each use half as much. */
const MEMORY_SHARE = 0.1;

export class Recorder {
  readonly #ports: RecorderPorts;
  readonly #stopping = new AbortController();
  readonly #announced = new AnnouncedSends();
  #running: Promise<void> | undefined;
  #pending: Change[] = [];
  #gaps: Gap[] = [];
  /** Time at which the recorder started to drop events, in Unix milliseconds. Null if no events are being dropped. */
  #droppingSince: number | null = null;
  readonly #warn: (text: string) => void;

  constructor(ports: RecorderPorts) {
    this.#ports = ports;
    this.#warn = throttledWarning(ports.logger);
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
    const { redis, keys, receiver: open, observer } = this.#ports;
    const maxBytes = await this.#maxBytesOnThisServer();
    const ended = new AbortController();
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
        observer?.observe(event);
      },
      () => {
        if (listenedUntil > 0) this.#gaps.push({ fromMs: listenedUntil, toMs: Date.now(), reason });
        [listenedUntil, reason] = [Date.now(), 'disconnected'];
        if (!ended.signal.aborted) observer?.setFed(true);
      },
    );
    // Unsubscribe from events as soon as the recorder is stopped, instead of relying on the `finally` below. If Redis
    // is unreachable, the loop may be stuck in a write and never get there.
    const stopListening = (): void => void receiver.stop();
    this.#stopping.signal.addEventListener('abort', stopListening);
    try {
      if (!this.#isStopping()) await receiver.start();
      const sinceMs = Date.now();
      const recorded = await this.#ports.recorded();
      const { bounds, failureBounds } = this.#ports;
      const term: Term = {
        bounds: { ...bounds, bytes: Math.min(bounds.bytes, maxBytes) },
        failureBounds: { ...failureBounds, bytes: Math.min(failureBounds.bytes, Math.floor(maxBytes / 2)) },
        tracker: new Tracker((id) => recorded.get(id)),
        collector: await Collector.open(this.#ports, Math.min(bounds.bytes, maxBytes / 2), sinceMs),
      };
      let number = 1;
      for (const copies of catchUp(term, recorded)) {
        const recording = { token, number: number++, leaseMs: LEASE_MS, untilMs: recordedUntil, ...copies };
        if (!(await RECORD.run(redis, keys, recording))) return;
      }
      void this.#sample(term.collector, AbortSignal.any([ended.signal, this.#stopping.signal]));
      for (let writtenAt = -Infinity; ;) {
        if (this.#pending.length < CHUNK_CHANGES) await sleep(WRITE_EVERY_MS, this.#stopping.signal);
        listenedUntil = Math.max(listenedUntil, lastEventAt);
        const isLast = this.#isStopping() && this.#pending.length <= CHUNK_CHANGES;
        const isIdle = this.#pending.length + this.#gaps.length === 0 && !term.collector.isDue;
        if (isIdle && !isLast && performance.now() - writtenAt < IDLE_MS) continue;
        const chunk = await this.#nextChunk(term, isLast);
        const recording = { token, number: number++, leaseMs: isLast ? 0 : LEASE_MS, ...chunk };
        if (!(await RECORD.run(redis, keys, recording)) || isLast) return;
        writtenAt = performance.now();
      }
    } finally {
      ended.abort();
      observer?.setFed(false);
      this.#stopping.signal.removeEventListener('abort', stopListening);
      await receiver.stop();
    }
  }

  async #sample(collector: Collector, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        const queues = await this.#ports.queues();
        signal.throwIfAborted();
        await collector.sample(queues);
      } catch (error) {
        if (!this.#isStopping() && error !== signal.reason) this.#warn(`Cannot sample the queues: ${String(error)}`);
      }
      await sleep(SAMPLE_EVERY_MS, signal);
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
    this.#announced.observe(event);
    const change = changeOf(event, this.#ports.hidesArguments, this.#ports.secretNames);
    if (change !== null) this.#pending.push(this.#announced.complete(change));
  }

  /** Removes the reason `expired` from the tasks whose messages expired only because they were revoked. */
  async #correctRevokes(changes: readonly Change[]): Promise<void> {
    const expired = changes.filter(([, , , , facts]) => facts?.revokeReason === 'expired');
    const ids = expired.map(([id]) => id);
    const revoked = await new Flags(this.#ports.redis, this.#ports.keys).read('revoked', ids);
    for (const [id, , , , facts] of expired) if (revoked.has(id)) delete facts?.revokeReason;
  }

  async #nextChunk(term: Term, isLast: boolean): Promise<Omit<Recording, 'token' | 'number' | 'leaseMs'>> {
    if (this.#droppingSince !== null)
      this.#gaps.push({ fromMs: this.#droppingSince, toMs: Date.now(), reason: 'fell-behind' });
    this.#droppingSince = null;
    const changes = this.#pending.splice(0, CHUNK_CHANGES);
    const gaps = this.#gaps.splice(0);
    const untilMs = Math.min(Date.now(), this.#pending[0]?.[2] ?? Infinity);
    // The changes have left `#pending`, so an error here must not lose them.
    await this.#correctRevokes(changes).catch(() => undefined);
    const { secretNames } = this.#ports;
    const chunk = changes.length + gaps.length === 0 ? null : encodeChunk({ changes, gaps, secretNames });
    const finished = changes.filter(([, state]) => state === 'SUCCESS' || state === 'FAILURE' || state === 'REVOKED');
    const { occurrences, failed, resolved } = term.tracker.observe(changes, Date.now());
    term.collector.count(occurrences, gaps);
    // Readers take the time of the stream entry, which is on the clock of Redis.
    const copies = failed.map(({ recordedAtMs: _, ...record }) => record);
    return {
      untilMs,
      events: { chunk, tasks: finished.length, bounds: term.bounds },
      failures: failuresOf(term, copies, resolved),
      increments: incrementsOf(occurrences),
      replacements: await term.collector.flush(untilMs, isLast),
    };
  }

  async #maxBytesOnThisServer(): Promise<number> {
    const maxmemory = Number(infoFields(await infoText(this.#ports.redis)).get('maxmemory'));
    return maxmemory > 0 ? Math.floor(maxmemory * MEMORY_SHARE) : Infinity;
  }

  #isStopping(): boolean {
    return this.#stopping.signal.aborted;
  }
}

function failuresOf({ failureBounds }: Term, failed: readonly TaskRecord[], resolved: readonly string[]): Appending {
  const chunk = failed.length + resolved.length === 0 ? null : encodeChunk({ failed, resolved });
  return { chunk, tasks: failed.length, bounds: failureBounds };
}

/** Yields the writes that migrate format 3, which has its failures only among the events. */
function* catchUp(
  term: Term,
  recorded: RecordedTasks,
): Generator<Omit<Recording, 'token' | 'number' | 'leaseMs' | 'untilMs'>> {
  const failed = recorded.uncopied().slice(-term.failureBounds.tasks);
  while (failed.length > 0) {
    yield {
      events: { chunk: null, tasks: 0, bounds: term.bounds },
      failures: failuresOf(term, failed.splice(0, CHUNK_FAILURES), []),
      increments: [],
      replacements: [],
    };
  }
}

/** Collects the statistics while one manager records, and returns what that manager has to store. */
import type { PlaceSettings } from '../../../broker/places/place.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import type { Gap } from '../chunk.ts';
import type { HistoryKeys } from '../keys.ts';
import type { Replacement } from '../scripts.ts';
import type { Occurrence } from '../tracker.ts';
import { FLOW, type Flow } from './flow.ts';
import { QueueSampler } from './queue-sampler.ts';
import { countRun, RUNS_BY_NAME, RUNS_BY_QUEUE, UNKNOWN, type Runs } from './runs.ts';
import { encodeSpan, readSpan, withGaps, type Span } from './span.ts';
import { TableWriter } from './table-writer.ts';

export interface CollectorPorts {
  readonly redis: RedisPort;
  readonly keys: HistoryKeys;
  readonly places: PlaceSettings;
}

/**
 * Buckets are replaced whole, so large ones are written less often. That limits the manager's CPU time, and the traffic
 * to the replicas and the append-only file of Redis.
 */
const FLUSH = { minMs: 1000, maxMs: 15_000, bytesPerMs: 20 };

export class Collector {
  readonly #keys: HistoryKeys;
  readonly #byName: TableWriter<Runs>;
  readonly #byQueue: TableWriter<Runs>;
  readonly #flow: TableWriter<Flow>;
  readonly #sampler: QueueSampler;
  #span: Span;
  #nextFlushAt = -Infinity;

  /**
   * @param bytes - the limit for the size of all statistics
   * @param sinceMs - when this manager began to receive events
   */
  static async open(ports: CollectorPorts, bytes: number, sinceMs: number): Promise<Collector> {
    const stored = await readSpan(ports.redis, ports.keys);
    const span =
      stored === null
        ? { sinceMs, untilMs: sinceMs, gaps: [] }
        : withGaps(stored, [{ fromMs: Math.min(stored.untilMs, sinceMs), toMs: sinceMs, reason: 'no-recorder' }]);
    return new Collector(ports, bytes, span);
  }

  private constructor({ redis, keys, places }: CollectorPorts, bytes: number, span: Span) {
    this.#keys = keys;
    this.#byName = new TableWriter(redis, keys, RUNS_BY_NAME, bytes);
    this.#byQueue = new TableWriter(redis, keys, RUNS_BY_QUEUE, bytes);
    this.#flow = new TableWriter(redis, keys, FLOW, bytes);
    this.#sampler = new QueueSampler(redis, places);
    this.#span = span;
  }

  /** True if there are changes, and it is time to store them. */
  get isDue(): boolean {
    return this.#flow.hasChanges || (this.#byName.hasChanges && performance.now() >= this.#nextFlushAt);
  }

  count(occurrences: readonly Occurrence[], gaps: readonly Gap[]): void {
    for (const occurrence of occurrences) {
      const { kind, atMs, task } = occurrence;
      countRun(this.#byName.row(atMs, task.name ?? UNKNOWN), occurrence);
      countRun(this.#byQueue.row(atMs, task.queue ?? UNKNOWN), occurrence);
      if (kind === 'started' && task.queue !== undefined) this.#sampler.countStart(task.queue);
    }
    // The time before this manager began is already a gap.
    const own = gaps.filter(({ reason }) => reason !== 'no-recorder');
    if (own.length > 0) this.#span = withGaps(this.#span, own);
  }

  async sample(queues: readonly string[]): Promise<void> {
    const flows = await this.#sampler.sample(queues);
    const nowMs = Date.now();
    for (const [queue, flow] of flows) FLOW.add(this.#flow.row(nowMs, queue), flow);
  }

  /**
   * Returns the keys to replace. The caller must store them, or discard this collector.
   * @param untilMs - the time up to which all events have been counted
   * @param isLast - true to return all changes, even if they are not due
   */
  async flush(untilMs: number, isLast: boolean): Promise<Replacement[]> {
    const depths = await this.#flow.flush(Date.now());
    if (this.#byName.hasChanges && !isLast && performance.now() < this.#nextFlushAt) return depths;
    const runs = [...(await this.#byName.flush(Date.now())), ...(await this.#byQueue.flush(Date.now()))];
    if (runs.length > 0) {
      const bytes = runs.reduce((sum, { value }) => sum + value.length, 0);
      this.#nextFlushAt = performance.now() + Math.min(FLUSH.maxMs, Math.max(FLUSH.minMs, bytes / FLUSH.bytesPerMs));
    }
    this.#span = { ...this.#span, untilMs };
    return [...depths, ...runs, encodeSpan(this.#keys, this.#span)];
  }
}

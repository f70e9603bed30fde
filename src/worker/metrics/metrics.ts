/**
 * The worker's Prometheus metrics. They use the same names as other Celery exporters where possible (see
 * docs/reference/metrics.md). Values are collected on each scrape. Between scrapes, only the counters in task-counters.ts
 * are updated.
 */
import { collectDefaultMetrics, Counter, Gauge, Registry, type Metric } from 'prom-client';
import { appMetricsText } from './app-metrics.ts';
import type { WorkerSnapshot } from './snapshot.ts';
import { LoopDelayMeter } from './loop-delay.ts';
import { BUCKETS, type Histogram, type TaskStats, type TaskCounters } from './task-counters.ts';
import type { QueueStats } from './queue-watch.ts';

export interface MetricsPorts {
  readonly tally: TaskCounters;
  /** Returns the names of the currently registered tasks. */
  readonly taskNames: () => readonly string[];
  readonly figures: () => WorkerSnapshot;
  /** Updates the figures that come from Redis, before each scrape. */
  readonly refresh?: () => Promise<void>;
  /** Returns the statistics of each queue, or undefined while Redis is unreachable. */
  readonly queues: () => Promise<ReadonlyMap<string, QueueStats> | undefined>;
}

export class WorkerMetrics {
  readonly #ports: MetricsPorts;
  readonly #registry = new Registry();
  readonly #queueGauges = {
    length: this.#queueGauge('celery_queue_length', 'Messages that wait in the queue, of all priorities.'),
    limited: this.#queueGauge(
      'celery_queue_limited',
      'Messages in the queue that wait for a limit or for fair scheduling.',
    ),
    seeds: this.#queueGauge('redis_queue_length', 'The same as celery_queue_length.'),
    oldest: this.#queueGauge(
      'celery_queue_oldest_message_age_seconds',
      'How long the oldest message of the queue has waited.',
    ),
  };
  readonly #loop = new LoopDelayMeter();

  constructor(ports: MetricsPorts) {
    this.#ports = ports;
    collectDefaultMetrics({ register: this.#registry });
    this.#tasks();
    this.#worker();
    this.#loopDelay();
  }

  get contentType(): string {
    return this.#registry.contentType;
  }

  /** Returns the worker's and the app's metrics in Prometheus text format. */
  async text(): Promise<string> {
    this.#ports.tally.initCounters(this.#ports.taskNames());
    // The queue gauges are set here instead of in their own `collect` callbacks, so that one Redis query serves all of
    // them.
    await Promise.all([this.#updateQueueGauges(), this.#ports.refresh?.()]);
    return (await this.#registry.metrics()) + (await appMetricsText(this.#registry));
  }

  stop(): void {
    this.#loop.stop();
  }

  #tasks(): void {
    const { tally } = this.#ports;
    this.#counter('celery_tasks_total', 'Finished tasks, by name and state.', ['task_name', 'status'], (counter) => {
      for (const [task_name, { ended }] of tally.tasks)
        for (const [status, count] of ended) counter.inc({ task_name, status }, count);
    });
    this.#counter('celery_task_total', 'Finished tasks, by state.', ['status'], (counter) => {
      for (const { ended } of tally.tasks.values()) for (const [status, count] of ended) counter.inc({ status }, count);
    });
    this.#counter('celery_task_retries_total', 'Task retries, by name.', ['task_name'], (counter) => {
      for (const [task_name, { ended }] of tally.tasks) counter.inc({ task_name }, ended.get('RETRY') ?? 0);
    });
    const durations = (of: (numbers: TaskStats) => Histogram) => () =>
      // Export duration histograms only for tasks that have run on this worker. An empty histogram would still add
      // twenty time series per task name.
      [...tally.tasks].map(([name, numbers]) => [name, of(numbers)] as const).filter(([, { count }]) => count > 0);
    this.#histogram(
      'celery_task_duration_seconds',
      'How long tasks ran.',
      durations(({ duration }) => duration),
    );
    this.#histogram(
      'celery_task_wait_seconds',
      'How long tasks waited in this worker, from receipt to start.',
      durations(({ wait }) => wait),
    );
  }

  /**
   * Registers a histogram that exposes precomputed bucket counts. prom-client's own Histogram accepts only one
   * observation at a time.
   */
  #histogram(name: string, help: string, numbers: () => readonly (readonly [string, Histogram])[]): void {
    const get = (): Promise<unknown> =>
      Promise.resolve({ name, help, type: 'histogram', aggregator: 'sum', values: numbers().flatMap(valuesOf(name)) });
    this.#registry.registerMetric({ name, get, reset: () => undefined } as unknown as Metric);
  }

  #worker(): void {
    const { figures } = this.#ports;
    this.#gauge('celery_worker_consuming', 'Whether the worker takes messages: 1 or 0.', () =>
      Number(figures().isConsuming),
    );
    this.#gauge('celery_reserved_tasks', 'Tasks received that wait for a slot.', () => figures().reserved);
    this.#gauge('celery_rate_limited_tasks', 'Tasks received that wait for their rate limit.', () => figures().limited);
    this.#gauge('celery_prefetch_count', 'Messages that may be held; 0: no limit.', () => figures().prefetchCount);
    this.#gauge('celery_held_messages', 'Messages held by a lease, not acknowledged yet.', () => figures().held);
    this.#gauge('celery_pool_size', 'Processes, threads or slots of the pool.', () => figures().pool.size);
    this.#gauge('celery_pool_concurrency', 'Target number of concurrent tasks.', () => figures().pool.concurrency);
    this.#gauge(
      'celery_pool_capacity',
      'Number of tasks that can currently run at once.',
      () => figures().pool.capacity,
    );
    this.#gauge(
      'celery_broker_may_evict',
      'Whether Redis may evict tasks or results when its memory is full: 1 or 0.',
      () => Number(figures().mayEvict),
    );
    this.#counter('celery_broker_reconnects_total', 'Number of reconnections to the broker.', [], (counter) =>
      counter.inc(figures().reconnects),
    );
    this.#counter(
      'celery_lease_losses_total',
      'Messages that other workers took over from this worker.',
      [],
      (counter) => counter.inc(figures().leaseLosses),
    );
    new Gauge({
      name: 'celery_active_tasks',
      help: 'Tasks that run now, by the queue they came from.',
      labelNames: ['queue'] as const,
      registers: [this.#registry],
      collect() {
        this.reset();
        for (const [queue, count] of figures().active) this.set({ queue }, count);
      },
    });
  }

  async #updateQueueGauges(): Promise<void> {
    const { length, limited, seeds: lengthAlias, oldest } = this.#queueGauges;
    const figures = await this.#ports.queues();
    for (const gauge of [length, limited, lengthAlias, oldest]) gauge.reset();
    for (const [queue, found] of figures ?? []) {
      length.set({ queue }, found.length);
      limited.set({ queue }, found.limited);
      lengthAlias.set({ queue }, found.length);
      if (found.oldestSeconds !== null) oldest.set({ queue }, found.oldestSeconds);
    }
  }

  #queueGauge(name: string, help: string): Gauge<'queue'> {
    return new Gauge({ name, help, labelNames: ['queue'], registers: [this.#registry] });
  }

  #loopDelay(): void {
    const loop = this.#loop;
    new Gauge({
      name: 'celery_event_loop_delay_seconds',
      help: 'Event loop delay since the last scrape.',
      labelNames: ['stat'] as const,
      registers: [this.#registry],
      collect() {
        const delay = loop.read();
        for (const stat of ['mean', 'p50', 'p99', 'max'] as const) this.set({ stat }, delay[stat]);
        loop.reset();
      },
    });
  }

  #gauge(name: string, help: string, value: () => number): void {
    new Gauge({
      name,
      help,
      registers: [this.#registry],
      collect() {
        this.set(value());
      },
    });
  }

  /** @param fill - is called at each scrape, with the counter at 0 */
  #counter(name: string, help: string, labelNames: string[], fill: (counter: Counter) => void): void {
    new Counter({
      name,
      help,
      labelNames,
      registers: [this.#registry],
      collect() {
        this.reset();
        fill(this);
      },
    });
  }
}

interface Value {
  readonly metricName: string;
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
}

function valuesOf(name: string): (entry: readonly [string, Histogram]) => Value[] {
  return ([task_name, { counts, sum, count }]) => {
    let cumulative = 0;
    const buckets = [...BUCKETS, '+Inf'].map((le, at): Value => {
      cumulative += counts[at] ?? 0;
      return { metricName: `${name}_bucket`, labels: { le, task_name }, value: cumulative };
    });
    return [
      ...buckets,
      { metricName: `${name}_sum`, labels: { task_name }, value: sum },
      { metricName: `${name}_count`, labels: { task_name }, value: count },
    ];
  };
}

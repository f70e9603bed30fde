/**
 * Prometheus metrics of the API. Request durations are recorded continuously. Job counts and queue lengths are read on
 * each scrape.
 */
import { Gauge, Histogram, Registry } from 'prom-client';
import type { JobManager } from '../manager.ts';
import type { Health } from './health.ts';
import type { System } from './system.ts';

export class ApiMetrics {
  readonly #registry = new Registry();
  readonly #requests: Histogram<'method' | 'route' | 'status'>;

  constructor(manager: JobManager, hasJobs: boolean, system: System, health: Health) {
    this.#requests = new Histogram({
      name: 'celeriac_manager_request_duration_seconds',
      help: 'How long requests took',
      labelNames: ['method', 'route', 'status'],
      buckets: [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 5],
      registers: [this.#registry],
    });
    new Gauge({
      name: 'celeriac_condition',
      help: 'Is 1 for each present condition of Redis, a queue, a task type, a worker or a schedule',
      labelNames: ['kind', 'severity', 'subject'],
      registers: [this.#registry],
      async collect() {
        const conditions = await health.conditions();
        this.reset();
        for (const { kind, severity, subject } of conditions) this.set({ kind, severity, subject: subject ?? '' }, 1);
      },
    });
    new Gauge({
      name: 'celeriac_jobs',
      help: 'Jobs by status, as the index has them',
      labelNames: ['status'],
      registers: [this.#registry],
      async collect() {
        if (!hasJobs) return;
        for (const [status, count] of Object.entries(await manager.countJobs())) this.set({ status }, count);
      },
    });
    new Gauge({
      name: 'celeriac_queue_length',
      help: 'Messages that wait in a queue',
      labelNames: ['queue'],
      registers: [this.#registry],
      async collect() {
        const queues = await system.scrapedQueues();
        // An empty queue without a consumer is not listed, and must not keep its last length.
        this.reset();
        for (const { name, waiting } of queues) this.set({ queue: name }, waiting);
      },
    });
  }

  observe(method: string, route: string, status: number, seconds: number): void {
    this.#requests.observe({ method, route, status: String(status) }, seconds);
  }

  get contentType(): string {
    return this.#registry.contentType;
  }

  text(): Promise<string> {
    return this.#registry.metrics();
  }
}

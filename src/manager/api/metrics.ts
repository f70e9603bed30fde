/**
 * Prometheus metrics of the API. Request durations are recorded continuously. Job counts and queue lengths are read on
 * each scrape.
 */
import { Gauge, Histogram, type Registry } from 'prom-client';
import type { RequestHandler } from 'express';
import type { ApiContext } from './context.ts';

/** Returns middleware that records the duration of each request. */
export function measureRequests(registry: Registry): RequestHandler {
  const durations = new Histogram({
    name: 'celeriac_manager_request_duration_seconds',
    help: 'How long requests took',
    labelNames: ['method', 'route', 'status'],
    buckets: [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 5],
    registers: [registry],
  });
  return (request, response, next) => {
    const end = durations.startTimer();
    response.on('finish', () => {
      const route = request.route as { path?: unknown } | undefined;
      // Label the metric with the route pattern (`/jobs/:id`), or `none` if no route matched. With the actual path,
      // clients could create any number of Prometheus time series.
      const name = typeof route?.path === 'string' ? route.path : 'none';
      end({ method: request.method, route: name, status: String(response.statusCode) });
    });
    next();
  };
}

export function addGauges({ metrics: registry, manager, hasJobs, system, health }: ApiContext): void {
  new Gauge({
    name: 'celeriac_condition',
    help: 'Is 1 for each present condition of Redis, a queue, a task type, a worker or a schedule',
    labelNames: ['kind', 'severity', 'subject'],
    registers: [registry],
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
    registers: [registry],
    async collect() {
      if (!hasJobs) return;
      for (const [status, count] of Object.entries(await manager.countJobs())) this.set({ status }, count);
    },
  });
  new Gauge({
    name: 'celeriac_queue_length',
    help: 'Messages that wait in a queue',
    labelNames: ['queue'],
    registers: [registry],
    async collect() {
      const queues = await system.scrapedQueues();
      // An empty queue without a consumer is not listed, and must not keep its last length.
      this.reset();
      for (const { name, waiting } of queues) this.set({ queue: name }, waiting);
    },
  });
}

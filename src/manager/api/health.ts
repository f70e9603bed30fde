/** Routes for health checks, metrics, and the lists of tasks, queues and workers. */
import { Router, type Response } from 'express';
import { Gauge, Histogram, Registry } from 'prom-client';
import { snakeCaseKeys } from '../../util/values/snake-case.ts';
import { pathId, principalOf, type ApiContext } from './context.ts';
import { notAllowed } from './jobs.ts';
import { mustBeAdmin, mustSeeAll } from './principal.ts';
import { problem, sendProblem } from './problem.ts';
import { toReadMiddleware, type RouteHandler } from './reply.ts';

const MASK = '***';

/**
 * Returns the health check routes. They need no authentication, so they reveal only whether the service works. The
 * fields for URLs and worker names exist for clients that expect them, but their values are masked.
 */
export function healthRoutes({ system, redisHealth }: ApiContext): Router {
  const router = Router();
  router
    .route('/health-check/celery')
    .get(async (_request, response) => {
      const workers = (await redisHealth.isAvailable()) ? await system.workers.names().catch(() => null) : null;
      if (workers === null) sendUnhealthy(response, 'the broker is not responding');
      else if (workers.length === 0) sendUnhealthy(response, 'no Celery workers available');
      else response.json({ status: 'healthy', workers: workers.map(() => MASK), timestamp: new Date().toISOString() });
    })
    .all(notAllowed('GET'));
  router
    .route('/health-check/redis')
    .get(async (_request, response) => {
      if (!(await redisHealth.isAvailable())) {
        sendUnhealthy(response, 'Redis is not responding');
        return;
      }
      response.json({ status: 'healthy', redis_url: MASK, result_backend: MASK, timestamp: new Date().toISOString() });
    })
    .all(notAllowed('GET'));
  return router;
}

function sendUnhealthy(response: Response, detail: string): void {
  sendProblem(response, problem(503, detail));
}

/**
 * Prometheus metrics of the API. Request durations are recorded continuously. Job counts and queue lengths are read on
 * each scrape.
 */
export class ApiMetrics {
  readonly #registry = new Registry();
  readonly #requests: Histogram<'method' | 'route' | 'status'>;

  constructor({ manager, hasJobs, system }: ApiContext) {
    this.#requests = new Histogram({
      name: 'celeriac_manager_request_duration_seconds',
      help: 'How long requests took',
      labelNames: ['method', 'route', 'status'],
      buckets: [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 5],
      registers: [this.#registry],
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
        for (const { name, waiting } of await system.queues()) this.set({ queue: name }, waiting);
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

export function systemRoutes({ manager, system, redisHealth }: ApiContext, metrics: ApiMetrics): Router {
  const router = Router();
  const routes: Readonly<Record<string, RouteHandler>> = {
    '/tasks': async () => ({ body: { tasks: await system.tasks() } }),
    '/tasks/:id/why': async (request) => {
      mustSeeAll(principalOf(request), 'searching for a task');
      return { body: snakeCaseKeys(await manager.app.why(pathId(request))) };
    },
    '/queues': async () => ({ body: { queues: await system.queues() } }),
    '/workers': async () => ({ body: { workers: await system.workers.names() } }),
    '/metrics': async (request) => {
      mustBeAdmin(principalOf(request), 'reading metrics');
      return { headers: { 'Content-Type': metrics.contentType }, body: await metrics.text() };
    },
  };
  for (const [path, handle] of Object.entries(routes)) {
    router.route(path).get(toReadMiddleware(redisHealth, handle)).all(notAllowed('GET'));
  }
  return router;
}

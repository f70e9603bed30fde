/**
 * Routes for metrics and health checks. Health checks need no authentication, so they reveal only whether the service
 * works. Their fields for URLs and worker names exist for clients that expect them, but the values are masked.
 */
import { HealthDocument, MetricsText } from '../documents.ts';
import { httpError } from '../problem.ts';
import { operation } from './operation.ts';
import { Reply } from './reply.ts';

const MASK = '***';
const HEALTH_CHECK = { access: 'public', needsRedis: false, output: HealthDocument } as const;
const HEALTH_RESPONSES = { 200: 'Healthy', 429: 'Not sent: health checks are not limited' };

export const MONITORING_OPERATIONS = [
  operation({
    id: 'getMetrics',
    path: '/metrics',
    summary: 'Get metrics for Prometheus',
    subject: 'reading metrics',
    output: MetricsText,
    docs: { contentType: 'text/plain', responses: { 200: 'Metrics' } },
    handle: async ({ metrics }) =>
      new Reply(await metrics.metrics(), { headers: { 'Content-Type': metrics.contentType } }),
  }),
  operation({
    ...HEALTH_CHECK,
    id: 'checkCelery',
    path: '/health-check/celery',
    summary: 'Check whether workers are online',
    docs: { responses: { ...HEALTH_RESPONSES, 503: 'No workers' } },
    async handle({ system, redisHealth }) {
      const workers = (await redisHealth.isAvailable()) ? await system.workers.names().catch(() => null) : null;
      if (workers === null) throw httpError(503, 'the broker is not responding');
      if (workers.length === 0) throw httpError(503, 'no Celery workers available');
      return { status: 'healthy', workers: workers.map(() => MASK), timestamp: new Date().toISOString() };
    },
  }),
  operation({
    ...HEALTH_CHECK,
    id: 'checkRedis',
    path: '/health-check/redis',
    summary: 'Check whether Redis is reachable',
    docs: { responses: { ...HEALTH_RESPONSES, 503: 'No Redis' } },
    async handle({ redisHealth }) {
      if (!(await redisHealth.isAvailable())) throw httpError(503, 'Redis is not responding');
      return { status: 'healthy', redis_url: MASK, result_backend: MASK, timestamp: new Date().toISOString() };
    },
  }),
];

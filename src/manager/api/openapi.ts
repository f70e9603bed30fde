/** Generates the OpenAPI 3.1 document from the same Zod schemas that define the requests and responses. */
import { OpenAPIRegistry, OpenApiGeneratorV31, type RouteConfig } from '@asteasolutions/zod-to-openapi';
import { z } from 'zod';
import { packageVersion } from '../../util/system/package-version.ts';
import { OPERATIONS } from './operations/operations.ts';
import * as schemas from './schemas.ts';

type Responses = RouteConfig['responses'];

export function openApiDocument(): object {
  const registry = new OpenAPIRegistry();
  const job = schemas.JobDocument;
  const jobs = schemas.JobListDocument;
  const newJob = schemas.CreateJob;
  const logs = schemas.LogDocument;
  const problems = schemas.ProblemDocument;
  registry.registerComponent('securitySchemes', 'bearer', { type: 'http', scheme: 'bearer' });
  registry.registerComponent('securitySchemes', 'apiKey', { type: 'apiKey', in: 'header', name: 'X-API-Key' });
  const security = [{ bearer: [] }, { apiKey: [] }];
  const errorResponse = (description: string): Responses[string] => ({
    description,
    content: { 'application/problem+json': { schema: problems } },
  });
  const common: Responses = {
    400: errorResponse('The request is invalid. `errors` has the details'),
    401: errorResponse('No valid API key or token'),
    429: errorResponse('Too many requests'),
    500: errorResponse('An internal error'),
    503: errorResponse('Redis is unavailable'),
  };
  const jobErrors: Responses = {
    ...common,
    403: errorResponse('The job belongs to another user'),
    404: errorResponse('There is no such job'),
  };
  const params = z.object({ id: schemas.JobId.meta({ description: "The job's id" }) });
  const idempotencyHeader = z.object({
    'Idempotency-Key': z
      .string()
      .min(1)
      .max(255)
      .optional()
      .meta({ description: 'Repeated requests with the same key and body return the same job' }),
  });
  const json = (schema: z.ZodType, description: string): Responses[string] => ({
    description,
    content: { 'application/json': { schema } },
  });

  registry.registerPath({
    method: 'post',
    path: '/api/v1/jobs',
    operationId: 'createJob',
    summary: 'Create a job',
    security,
    request: {
      headers: idempotencyHeader,
      body: { required: true, content: { 'application/json': { schema: newJob } } },
    },
    responses: {
      ...common,
      201: json(job, 'The job'),
      403: errorResponse('You may not create this job'),
      409: errorResponse('A job with this id exists'),
      413: errorResponse('The body is too large'),
      415: errorResponse('The body must be JSON'),
    },
  });
  registry.registerPath({
    method: 'get',
    path: '/api/v1/jobs',
    operationId: 'listJobs',
    summary: 'List jobs, the latest first',
    security,
    request: { query: schemas.ListQuery },
    responses: { ...common, 200: json(jobs, 'One page of jobs'), 403: errorResponse('You may see only your own jobs') },
  });
  for (const [path, operationId] of [
    ['/api/v1/jobs/{id}', 'getJob'],
    ['/api/v1/jobs/{id}/status', 'getJobStatus'],
  ] as const) {
    registry.registerPath({
      method: 'get',
      path,
      operationId,
      summary: 'Get a job. With If-None-Match: 304 if it has not changed',
      security,
      request: { params },
      responses: { ...jobErrors, 200: json(job, 'The job'), 304: { description: 'The job has not changed' } },
    });
  }
  const verbs = {
    pause: 'Pause a job. A running job stops at its next pause point',
    resume: 'Continue a job from its checkpoint, as a new job',
    restart: 'Run a job again from the start, as a new job',
    cancel: 'Cancel a job',
  };
  for (const [verb, summary] of Object.entries(verbs)) {
    registry.registerPath({
      method: 'post',
      path: `/api/v1/jobs/{id}/${verb}`,
      operationId: `${verb}Job`,
      summary,
      security,
      request: { params, ...(verb === 'resume' || verb === 'restart' ? { headers: idempotencyHeader } : {}) },
      responses: {
        ...jobErrors,
        200: json(job, 'The job'),
        409: errorResponse('The status of the job does not allow this'),
      },
    });
  }
  registry.registerPath({
    method: 'delete',
    path: '/api/v1/jobs/{id}',
    operationId: 'deleteJob',
    summary: `${verbs.cancel}. With forget=true: delete everything that is stored about a finished job`,
    security,
    request: { params, query: schemas.DeleteQuery },
    responses: {
      ...jobErrors,
      200: json(job, 'The job'),
      409: errorResponse('The job has not finished, so it cannot be deleted'),
    },
  });
  registry.registerPath({
    method: 'get',
    path: '/api/v1/jobs/{id}/checkpoint',
    operationId: 'getJobCheckpoint',
    summary: 'Get the checkpoint from which a resume continues',
    security,
    request: { params },
    responses: {
      ...jobErrors,
      200: json(schemas.CheckpointDocument, 'The checkpoint'),
      409: errorResponse('The checkpoint cannot be read'),
    },
  });
  registry.registerPath({
    method: 'get',
    path: '/api/v1/jobs/{id}/logs',
    operationId: 'getJobLogs',
    summary: 'Get the log of a job',
    security,
    request: { params, query: schemas.LogQuery },
    responses: { ...jobErrors, 200: json(logs, 'The last lines, the oldest first') },
  });
  registry.registerPath({
    method: 'get',
    path: '/api/v1/jobs/{id}/events',
    operationId: 'streamJob',
    summary: 'Follow a job until it finishes, as server-sent events, or over a WebSocket at the same path',
    security,
    request: { params },
    responses: {
      ...jobErrors,
      204: {
        description:
          'The job has finished, and the client already has its final state. An EventSource does not reconnect',
      },
      200: { description: 'Events named job', content: { 'text/event-stream': { schema: z.string() } } },
    },
  });
  const lists = [
    ['tasks', 'List the tasks that workers run', schemas.TasksDocument],
    ['queues', 'List queues, with the number of waiting messages', schemas.QueuesDocument],
    ['workers', 'List the workers that are online', schemas.WorkersDocument],
  ] as const;
  for (const [name, summary, schema] of lists) {
    registry.registerPath({
      method: 'get',
      path: `/api/v1/${name}`,
      operationId: `list${name.replace(/^./u, (first) => first.toUpperCase())}`,
      summary,
      security,
      responses: { ...common, 200: json(schema, summary) },
    });
  }
  registry.registerPath({
    method: 'get',
    path: '/api/v1/tasks/{id}/why',
    operationId: 'explainTask',
    summary: 'Explain where a task is and what it waits for. For admins and viewers',
    security,
    request: { params: z.object({ id: schemas.JobId.meta({ description: 'The id of a task or job' }) }) },
    responses: {
      ...common,
      200: json(schemas.WhereaboutsDocument, 'The explanation, even if the task was not found'),
      403: errorResponse('For admins and viewers'),
    },
  });
  registry.registerPath({
    method: 'get',
    path: '/api/v1/me',
    operationId: 'getCaller',
    summary: "Get the caller's user and role",
    security,
    responses: {
      ...common,
      200: json(z.object({ user: z.string(), role: z.enum(['admin', 'viewer', 'user']) }), 'The caller'),
    },
  });
  for (const { id, method, path, summary, input, output } of OPERATIONS) {
    const callers = method === 'get' ? 'For admins and viewers' : 'For admins';
    const body = { required: Object.keys(input.shape).length > 0, content: { 'application/json': { schema: input } } };
    registry.registerPath({
      method,
      path: `/api/v1${path}`,
      operationId: id,
      summary: `${summary}. ${callers}`,
      security,
      request: {
        ...(path.includes('{id}') && { params: z.object({ id: schemas.JobId }) }),
        ...(method === 'get' ? { query: input } : { body }),
      },
      responses: {
        ...common,
        200: json(output, summary),
        403: errorResponse(callers),
        ...(path.includes('{id}') && { 404: errorResponse('Nothing with this id was found') }),
        ...(method === 'post' && {
          413: errorResponse('The body is too large'),
          415: errorResponse('The body must be JSON'),
        }),
      },
    });
  }
  registry.registerPath({
    method: 'get',
    path: '/api/v1/metrics',
    operationId: 'getMetrics',
    summary: 'Get metrics for Prometheus. For admins',
    security,
    responses: {
      ...common,
      200: { description: 'Metrics', content: { 'text/plain': { schema: z.string() } } },
      403: errorResponse('For admins'),
    },
  });
  for (const [path, operationId] of [
    ['celery', 'checkCelery'],
    ['redis', 'checkRedis'],
  ] as const) {
    registry.registerPath({
      method: 'get',
      path: `/api/v1/health-check/${path}`,
      operationId,
      summary: path === 'celery' ? 'Check whether workers are online' : 'Check whether Redis is reachable',
      responses: {
        200: json(schemas.HealthDocument, 'Healthy'),
        429: errorResponse('Not sent: health checks are not limited'),
        500: errorResponse('An internal error'),
        503: errorResponse(path === 'celery' ? 'No workers' : 'No Redis'),
      },
    });
  }
  return new OpenApiGeneratorV31(registry.definitions).generateDocument({
    openapi: '3.1.0',
    info: { title: 'celeriac job manager', version: packageVersion(), description: 'Jobs on top of Celery tasks.' },
    servers: [{ url: '/' }],
  });
}

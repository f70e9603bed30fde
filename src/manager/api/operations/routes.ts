/**
 * Builds an Express router from operations. The checks of a request run in this order: the availability of Redis, the
 * caller's role, the input, and the owner of the job. The body is read only after the role, so a refusal costs little.
 */
import { Router, type Request, type RequestHandler } from 'express';
import type { Job } from '../../job.ts';
import { refuseBehindPause, refuseUnsent } from '../../unsent.ts';
import { readJsonBody } from '../body.ts';
import { pathId, principalOf, type ApiContext } from '../context.ts';
import { describeAudience } from '../exit.ts';
import { read } from '../input.ts';
import { assertJobAccess, assertMaySend, mustBeAdmin, mustSeeAll, seesAll } from '../principal.ts';
import { httpError } from '../problem.ts';
import { audited, type Handled } from './audited.ts';
import { accessOf, NoInput, type Operation } from './operation.ts';
import { Reply, type Stream } from './reply.ts';

export function operationRoutes(context: ApiContext, operations: readonly Operation[]): Router {
  const router = Router();
  for (const path of new Set(operations.map((operation) => operation.path))) {
    const route = router.route(path.replace('{id}', ':id'));
    const atPath = operations.filter((operation) => operation.path === path);
    for (const operation of atPath) route[operation.method](middlewareOf(context, operation));
    const methods = ['get', 'post', 'delete'].filter((name) => atPath.some(({ method }) => method === name));
    route.all(notAllowed(methods.join(', ').toUpperCase()));
  }
  return router;
}

export function notAllowed(allow: string): RequestHandler {
  return (_request, response): void => {
    response.setHeader('Allow', allow);
    throw httpError(405, 'this method is not allowed for this path');
  };
}

function middlewareOf(context: ApiContext, operation: Operation): RequestHandler {
  const { redisHealth } = context;
  const { method, needsRedis = true, status } = operation;
  const handle = (request: Request): Promise<Handled> => {
    const work = () => perform(context, operation, request);
    if (method !== 'get') return redisHealth.failOnOutage(audited(context, operation, request, work));
    return needsRedis ? redisHealth.failOnOutage(redisHealth.assertAvailable().then(work)) : work();
  };
  return async (request, response) => {
    const { reply } = await handle(request);
    if (reply instanceof Reply) reply.send(response, operation.output, status);
    else await reply(response);
  };
}

async function perform(context: ApiContext, operation: Operation, request: Request): Promise<Handled> {
  const { manager } = context;
  const { method, subject = method === 'get' ? 'this view' : 'this change' } = operation;
  const access = accessOf(operation);
  if (access === 'admins') mustBeAdmin(principalOf(request), subject);
  if (access === 'viewers') mustSeeAll(principalOf(request), subject);
  if (method === 'post') await readJsonBody(request, manager.app.config.celeriacManagerMaxBodyBytes);
  const input = inputOf(operation, request);
  const id = pathId(request);
  const job = access === 'owner' ? await jobOf(context, operation, request) : undefined;
  if (job !== undefined) {
    describeAudience(request, { owner: job.userId });
    assertJobAccess(principalOf(request), job);
  }
  const maySend = (taskName: string): void => assertMaySend(manager.app.config, principalOf(request), taskName);
  const result = await operation.handle({
    ...context,
    app: manager.app,
    request,
    id,
    input,
    maySend,
    ...(job && { job }),
  });
  if (result === null) throw httpError(404, `${JSON.stringify(id)} was not found`);
  if (typeof result === 'function') return { input, reply: result as Stream };
  return { input, reply: result instanceof Reply ? result : new Reply(result) };
}

function jobOf({ manager }: ApiContext, { id: operationId, jobAction }: Operation, request: Request): Promise<Job> {
  const id = pathId(request);
  return manager.getJob(id).catch((error: unknown) => {
    // Only a caller who sees all jobs gets an explanation, because its search reads all queues, and may find another
    // user's job.
    if (!seesAll(principalOf(request))) throw error;
    if (jobAction !== undefined) return refuseUnsent(manager, id, jobAction(request), error);
    if (operationId === 'getJob' || operationId === 'getJobStatus') return refuseBehindPause(manager, id, error);
    throw error;
  });
}

function inputOf({ method, input, parse, jobAction }: Operation, request: Request): Record<string, unknown> {
  if (parse !== undefined) return parse(request);
  if (input === undefined) return {};
  if (method !== 'post') return read(input, { ...request.query }, 'the query');
  // Otherwise `POST /cluster/queues/mails/purge?name=x` would ignore its filter, and delete every message.
  if (jobAction === undefined) read(NoInput, { ...request.query }, 'the query');
  return read(input, request.body ?? {}, 'the body');
}

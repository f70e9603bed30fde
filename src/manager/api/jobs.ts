/**
 * The `/jobs` routes. Each route parses its input, calls one `JobManager` method and formats the result. The business
 * rules are in the manager.
 */
import { createHash } from 'node:crypto';
import { Router, type Request, type RequestHandler } from 'express';
import { ForbiddenError } from '../../errors.ts';
import type { Job } from '../job.ts';
import { audited } from './audited.ts';
import { locationOf, pathId, principalOf, queryOf, type ApiContext } from './context.ts';
import { create } from './create.ts';
import { findClaim, storeKey, REPLAYED } from './idempotency.ts';
import { read } from './input.ts';
import { assertJobAccess, seesAll } from './principal.ts';
import { toMiddleware, toReadMiddleware, type Change, type Reply } from './reply.ts';
import { DeleteQuery, jsonReplacer, ListQuery, LogQuery, toJson } from './schemas.ts';
import { takeOver } from './upgrade.ts';

type Verb = 'pause' | 'resume' | 'restart' | 'cancel';

export function jobRoutes(context: ApiContext): Router {
  const { redisHealth } = context;
  const router = Router();
  const read = (handle: (context: ApiContext, request: Request) => Promise<Reply>) =>
    toReadMiddleware(redisHealth, (request) => handle(context, request));
  const change = (action: string, work: (context: ApiContext, request: Request) => Promise<Change>) =>
    toMiddleware(
      redisHealth,
      audited(context, action, (request) => work(context, request)),
    );
  const actionRoute = (verb: Verb) => change(verb, (_context, request) => act(context, verb, request));
  router.route('/jobs').get(read(list)).post(change('create', create)).all(notAllowed('GET, POST'));
  const [cancelling, forgetting] = [actionRoute('cancel'), change('forget', forget)];
  const remove: RequestHandler = (request, response, next) =>
    (isForgetRequest(request) ? forgetting : cancelling)(request, response, next);
  router.route('/jobs/:id').get(read(show)).delete(remove).all(notAllowed('GET, DELETE'));
  router.route('/jobs/:id/status').get(read(show)).all(notAllowed('GET'));
  for (const verb of ['pause', 'resume', 'restart', 'cancel'] as const) {
    router.route(`/jobs/:id/${verb}`).post(actionRoute(verb)).all(notAllowed('POST'));
  }
  router.route('/jobs/:id/checkpoint').get(read(checkpoint)).all(notAllowed('GET'));
  router.route('/jobs/:id/logs').get(read(logs)).all(notAllowed('GET'));
  router
    .route('/jobs/:id/events')
    .get(async (request, response) => {
      await redisHealth.assertAvailable();
      const job = await redisHealth.failOnOutage(getAuthorizedJob(context, request));
      const upgrade = takeOver(request, response);
      if (upgrade === undefined) await context.streams.stream(job, request, response);
      else context.sockets.accept(job.jobId, request, upgrade);
    })
    .all(notAllowed('GET'));
  return router;
}

export function notAllowed(allow: string): RequestHandler {
  return (_request, response): void => {
    response.setHeader('Allow', allow);
    throw Object.assign(new Error('this method is not allowed for this path'), { status: 405 });
  };
}

/**
 * Returns the job named in the request path, if the caller may access it.
 * @throws JobNotFoundError, ForbiddenError
 */
async function getAuthorizedJob({ manager }: ApiContext, request: Request): Promise<Job> {
  const job = await manager.getJob(pathId(request));
  assertJobAccess(principalOf(request), job);
  return job;
}

async function show(context: ApiContext, request: Request): Promise<Reply> {
  const text = JSON.stringify(toJson(await getAuthorizedJob(context, request)), jsonReplacer);
  const tag = `"${createHash('sha256').update(text).digest('base64url').slice(0, 27)}"`;
  const headers = { ETag: tag };
  // Check `If-None-Match` manually, because Express never responds with 304 to clients that send `Cache-Control:
  // no-cache`, as Node's `fetch` does.
  const ifNoneMatch = request.get('if-none-match') ?? '';
  const isNotModified =
    ifNoneMatch === '*' || ifNoneMatch.split(',').some((item) => item.trim().replace(/^W\//u, '') === tag);
  return isNotModified ? { status: 304, headers } : { headers, body: text };
}

async function list({ manager }: ApiContext, request: Request): Promise<Reply> {
  const principal = principalOf(request);
  const {
    status,
    job_type: jobType,
    task_name: taskName,
    restarted,
    user_id: requestedUser,
    since,
    until,
    limit,
    cursor,
  } = read(ListQuery, restoreOffsets(queryOf(request)), 'the query');
  if (requestedUser !== undefined && requestedUser !== principal.user && !seesAll(principal)) {
    throw new ForbiddenError('you can only list your own jobs');
  }
  const userId = seesAll(principal) ? requestedUser : principal.user;
  const page = await manager.listJobs({
    limit,
    ...(status === undefined ? {} : { status }),
    ...(jobType === undefined ? {} : { jobType }),
    ...(taskName === undefined ? {} : { taskName }),
    ...(restarted === undefined ? {} : { isRestarted: restarted === 'true' }),
    ...(userId === undefined ? {} : { userId }),
    ...(since === undefined ? {} : { since: new Date(since) }),
    ...(until === undefined ? {} : { until: new Date(until) }),
    ...(cursor === undefined ? {} : { cursor }),
  });
  const { length: count } = page.jobs;
  return { body: { jobs: page.jobs.map(toJson), count, total: count, next_cursor: page.nextCursor } };
}

/**
 * Restores the `+` in `since` and `until`. In a time such as 2026-12-31T23:59:00+01:00, an unescaped `+` is decoded as
 * a space.
 */
function restoreOffsets(query: Record<string, unknown>): Record<string, unknown> {
  const restorePlus = (name: string): object => {
    const text = query[name];
    return typeof text === 'string' ? { [name]: text.replace(/ (?=\d\d:\d\d$)/u, '+') } : {};
  };
  return { ...query, ...restorePlus('since'), ...restorePlus('until') };
}

async function act(context: ApiContext, verb: Verb, request: Request): Promise<Change> {
  const { manager } = context;
  const job = await getAuthorizedJob(context, request);
  const { jobId } = job;
  // Restarting a job or resuming a failed one starts new work, so check the task permission again. A paused job only
  // continues work that was already allowed.
  if (verb === 'restart' || (verb === 'resume' && job.status === 'failed')) {
    const { store } = await manager.parts();
    const taskName = (await store.messageIfValid(jobId))?.task ?? job.taskName;
    if (taskName !== null) context.mayRun(principalOf(request), taskName);
  }
  switch (verb) {
    case 'pause':
      return { jobId, reply: { body: toJson(await manager.pauseJob(jobId)) } };
    case 'cancel':
      return { jobId, reply: { body: toJson(await manager.cancelJob(jobId)) } };
    case 'resume':
    case 'restart': {
      const { id, headers } = await runIdempotent(context, request, `${verb} ${jobId} `, () =>
        verb === 'resume' ? manager.resumeJob(jobId) : manager.restartJob(jobId),
      );
      const body = { ...toJson(await manager.getJob(id)), new_job_id: id };
      return { jobId, reply: { headers, location: locationOf(id), body } };
    }
  }
}

/**
 * Runs `work`, which creates a job, and returns the new job's id. If an earlier request used the same idempotency key,
 * returns that request's job instead.
 */
async function runIdempotent(
  { manager }: ApiContext,
  request: Request,
  scope: string,
  work: () => Promise<string>,
): Promise<{ readonly id: string; readonly headers: Readonly<Record<string, string>> }> {
  const key = request.get('idempotency-key');
  if (key === undefined) return { id: await work(), headers: {} };
  const { store } = await manager.parts();
  const keyed = { principal: principalOf(request), key, scope, body: null };
  const earlier = await findClaim(store, keyed);
  if (earlier !== null && (await manager.findJob(earlier.jobId)) !== null)
    return { id: earlier.jobId, headers: REPLAYED };
  const id = await work();
  await storeKey(store, keyed, id);
  return { id, headers: {} };
}

/**
 * True if the query has `forget=true`, which deletes the job instead of canceling it.
 * @throws InputError if the query is invalid.
 */
function isForgetRequest(request: Request): boolean {
  return read(DeleteQuery, queryOf(request), 'the query').forget === 'true';
}

/** Deletes a finished job and responds with its last state. */
async function forget(context: ApiContext, request: Request): Promise<Change> {
  const job = await getAuthorizedJob(context, request);
  await context.manager.forgetJob(job.jobId);
  return { jobId: job.jobId, reply: { body: toJson(job) } };
}

async function checkpoint(context: ApiContext, request: Request): Promise<Reply> {
  const { jobId } = await getAuthorizedJob(context, request);
  const { savedAt, data } = await context.manager.getJobCheckpoint(jobId);
  return { body: { job_id: jobId, saved_at: savedAt, data } };
}

async function logs(context: ApiContext, request: Request): Promise<Reply> {
  const { tail } = read(LogQuery, queryOf(request), 'the query');
  const { jobId } = await getAuthorizedJob(context, request);
  return { body: { job_id: jobId, logs: await context.manager.getJobLogs(jobId, { tail }) } };
}

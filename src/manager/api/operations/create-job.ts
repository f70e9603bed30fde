/**
 * Handles `POST /jobs`: checks that the caller may create the job and determines its owner. A job that could never run
 * is rejected before anything is stored.
 */
import type { z } from 'zod';
import { ForbiddenError, InputError, JobConflictError } from '../../../errors.ts';
import { METADATA_HEADER } from '../../../protocol/job-message.ts';
import { dumps } from '../../../protocol/serializers/json.ts';
import { validateEnvelope } from '../../../protocol/validate-envelope.ts';
import { errorMessage } from '../../../util/values/error-message.ts';
import type { CreateJobOptions } from '../../manager.ts';
import { locationOf, principalOf, type ApiContext } from '../context.ts';
import type { JobDocument } from '../documents.ts';
import type { Source } from '../to-document.ts';
import { idempotencyKey, REPLAYED } from '../idempotency.ts';
import { assertMayCreate, type Principal } from '../principal.ts';
import { problemOf } from '../problem.ts';
import { rejectReservedFields } from '../reserved.ts';
import type { CreateJob } from '../schemas.ts';
import type { Call } from './operation.ts';
import { Reply } from './reply.ts';
import { scopedKey } from '../../../protocol/scope.ts';
import { currentHeaders, sendingForOperator } from '../../../tasks/context/passed-headers.ts';
import { isBuiltinTask, SEND_TO_JOB } from '../../../protocol/builtin-tasks.ts';
import { definedOnly } from '../../../util/values/defined-only.ts';

type RawBody = z.output<typeof CreateJob>;
/** The request body with its null fields removed. */
type Body = { readonly [Name in keyof RawBody]: Exclude<RawBody[Name], null> };
type JobReply = Reply<Source<typeof JobDocument>>;

export async function create(context: Call<RawBody>): Promise<JobReply> {
  const { manager, system, request, input: rawBody, maySend } = context;
  const principal = principalOf(request);
  const body = Object.fromEntries(Object.entries(rawBody).filter(([, value]) => value !== null)) as Body;
  const header = request.get('idempotency-key');
  // An application that mounts the API can handle each request in a scope.
  const scope = scopedKey(context.app.config, currentHeaders(), '');
  const { store } = await manager.parts();
  const key = header === undefined ? null : idempotencyKey(store, { principal, key: header, scope, body: rawBody });
  // If an earlier request with the same `Idempotency-Key` header created a job, return that job. Do this before the
  // checks below, which could fail for a retry although they passed the first time: `expires` may have passed, or the
  // workers may have stopped.
  const earlierId = key && (await key.find());
  if (earlierId !== null && (await manager.findJob(earlierId)) !== null)
    return replayCreation(context, earlierId, body);
  // An earlier request with this `Idempotency-Key` created a job that has since been deleted. Remove the job id stored
  // for that header value, so that the job created below gets a fresh id. The deleted job's message may still be
  // queued, and with the same id a worker would take it for the new job's message.
  if (earlierId !== null && (await store.readOne(earlierId)).meta?.forgotten === true) await key?.release();
  const options = optionsOf(body, principal);
  rejectReservedFields(body);
  assertRunnable(body);
  // Non-admins may send only to a queue that is configured or that a worker consumes. The message is pushed to the
  // Redis key with the queue's name, so a free choice of name would let them write to arbitrary keys.
  if (principal.role !== 'admin' && body.queue !== undefined && !(await system.isQueue(body.queue))) {
    throw new ForbiddenError(`no worker consumes the queue ${body.queue}`);
  }
  assertMayCreate(context.app.config, principal, body.task_name);
  // Celery's built-in tasks run the tasks that their arguments name.
  if (isBuiltinTask(body.task_name) && dumps([options.args ?? [], options.kwargs]).includes(SEND_TO_JOB))
    maySend(SEND_TO_JOB);
  const warnings = await warningsFor(context, body);
  const [warning] = warnings;
  if (body.strict === true && warning !== undefined)
    throw new InputError(warning, [{ path: 'task_name', message: warning }]);
  const createJob = (given: typeof options): Promise<string> =>
    sendingForOperator(context.app.config, () => manager.createJob(body.task_name, given));
  if (key === null) return created(context, await createJob(options), warnings);
  const claim = await key.claim();
  try {
    await createJob({ ...options, jobId: claim.jobId });
  } catch (error) {
    // A concurrent request with the same idempotency key created the job first.
    if (error instanceof JobConflictError) return replayCreation(context, claim.jobId, body);
    // The request itself was invalid (4xx), so no job was created. Delete the job id that this request stored for its
    // `Idempotency-Key`. Otherwise a corrected request with the same header would be refused for having a different
    // body.
    if (!claim.isRepeated && (problemOf(error)?.status ?? 500) < 500) await key.release();
    throw error;
  }
  return created(context, claim.jobId, warnings, claim.isRepeated ? REPLAYED : {});
}

/**
 * Responds to a repeated request with the job that the first request created. Also sends the job's message if the
 * manager that handled the first request crashed before sending it.
 */
async function replayCreation(context: ApiContext, jobId: string, body: Body): Promise<JobReply> {
  await (await context.manager.parts()).sender.ensureSent(jobId);
  return created(context, jobId, await warningsFor(context, body), REPLAYED);
}

async function warningsFor({ system }: ApiContext, { task_name: name }: Body): Promise<string[]> {
  const warning = await system.workers.warningFor(name).catch(() => null);
  return warning === null ? [] : [warning];
}

async function created({ manager }: ApiContext, jobId: string, warnings: string[], headers = {}): Promise<JobReply> {
  const body = { ...(await manager.getJob(jobId)), warnings };
  return new Reply(body, { headers, location: locationOf(jobId) });
}

/**
 * Rejects a job that could never run.
 * @throws InputError if every worker would reject its metadata, or if it would expire before it can start.
 */
function assertRunnable({ metadata, countdown = 0, eta, expires }: Body): void {
  try {
    // The metadata travels in a message header, and workers reject any message that Python's kombu could not parse and
    // requeue. Run the same check now on a dummy message, so that the client gets an error instead of a job that never
    // runs.
    const properties = { delivery_info: {}, delivery_tag: '' };
    validateEnvelope(dumps({ body: '', headers: { [METADATA_HEADER]: metadata ?? {} }, properties }));
  } catch (cause) {
    const message = errorMessage(cause);
    throw new InputError('the metadata cannot be sent in a task message', [{ path: 'metadata', message }]);
  }
  if (expires === undefined) return;
  const now = Date.now();
  const startMs = countdown > 0 || eta === undefined ? now + countdown * 1000 : Math.max(now, Date.parse(eta));
  const endMs = typeof expires === 'number' ? now + expires * 1000 : Date.parse(expires);
  if (endMs > startMs) return;
  throw new InputError('the job would expire before it may start', [
    { path: 'expires', message: "must be after the job's earliest start time" },
  ]);
}

function optionsOf(body: Body, principal: Principal): CreateJobOptions {
  const { args, parameters, kwargs, description, priority, queue, countdown, eta, expires } = body;
  const { job_type: jobType, time_limit: timeLimit, soft_time_limit: softTimeLimit } = body;
  const owner = ownerOf(body, principal);
  return definedOnly({
    ...{ args, jobType, priority, queue, countdown, timeLimit, softTimeLimit },
    kwargs: { ...kwargs, ...parameters },
    userId: String(owner),
    metadata: { ...body.metadata, ...definedOnly({ description }), user_id: owner },
    eta: eta === undefined ? undefined : new Date(eta),
    expires: typeof expires === 'string' ? new Date(expires) : expires,
  });
}

/**
 * Returns the owner of the new job with the type that the request used, since user ids may be numbers. If the request
 * names no owner, or null, the caller is the owner.
 * @throws ForbiddenError if a caller other than an admin names another user.
 */
function ownerOf({ user_id: requested, metadata }: Body, { role, user }: Principal): string | number | bigint {
  const owner = requested ?? metadata?.['user_id'] ?? user;
  if (typeof owner !== 'string' && typeof owner !== 'number' && typeof owner !== 'bigint') {
    throw new InputError('the user id is invalid', [
      { path: 'metadata.user_id', message: 'must be a string or an integer' },
    ]);
  }
  if (role !== 'admin' && String(owner) !== user)
    throw new ForbiddenError('only admins can create jobs for other users');
  return owner;
}

/**
 * Zod schemas of the API's requests and responses. They are used both for validation and to generate the OpenAPI
 * document.
 */
import { z } from 'zod';
import { PLACES } from '../../broker/places/place.ts';
import { TASK_PLACES } from '../../client/operations/task-location.ts';
import { JOB_STATUSES } from '../../jobs/status.ts';
import type { Job } from '../job.ts';
import { CURSOR } from '../list.ts';

const time = z.iso.datetime({
  offset: true,
  error: 'must be a time in ISO 8601 with its time zone, such as 2026-12-31T23:59:00+01:00',
});
/** An integer of any size, because Python applications can have user ids beyond JavaScript's safe integer range. */
const wholeNumber = z
  .custom<number | bigint>((value) => typeof value === 'bigint' || Number.isSafeInteger(value))
  .meta({ type: 'integer' });
const anyObject = z.record(z.string(), z.unknown());

/**
 * Name of a task, queue or job type. Surrounding whitespace is trimmed. The regex has no flags, because OpenAPI
 * patterns do not support them.
 */
const name = z.string().min(1, { abort: true }).max(255).regex(/\S/, 'must not be blank').trim();

export const JobId = z.string().min(1);

/** Body of `POST /jobs`. A null field is treated as omitted, because many clients serialize unset fields as null. */
export const CreateJob = z
  .strictObject({
    task_name: name.describe('Name of the task, in any language'),
    args: z.array(z.unknown()).nullish().describe('Positional arguments'),
    parameters: anyObject.nullish().describe('Keyword arguments'),
    kwargs: anyObject.nullish().describe('The same as parameters, which are used if both are given'),
    job_type: name.nullish(),
    description: z.string().max(10_000).nullish().describe('Kept in the metadata'),
    metadata: anyObject.nullish().describe('Stored with the job, and sent to its task'),
    user_id: z
      .union([z.string().min(1).max(255), wholeNumber])
      .nullish()
      .describe('Owner of the job; only admins may name another user. Null: the caller'),
    priority: z.int().min(0).max(9).nullish().describe('0 is served first'),
    queue: name.nullish(),
    countdown: z.number().min(0).max(31_536_000).nullish().describe('Start after this many seconds'),
    eta: time.nullish().describe('Start at this time; ignored if there is a countdown'),
    expires: z
      .union([z.number().min(0).max(31_536_000), time])
      .nullish()
      .describe('Do not start after this many seconds, or this time'),
    strict: z
      .boolean()
      .nullish()
      .describe('Reject a task that no running worker has registered. Otherwise the response has a warning'),
    time_limit: z.number().positive().max(31_536_000).nullish(),
    soft_time_limit: z
      .number()
      .positive()
      .max(31_536_000)
      .nullish()
      .describe('Seconds after which the task is asked to stop; at most time_limit'),
  })
  .refine(({ time_limit: hard, soft_time_limit: soft }) => !hard || !soft || soft <= hard, {
    path: ['soft_time_limit'],
    error: 'must not exceed time_limit',
  })
  .meta({ id: 'CreateJob', description: 'A job to create' });

export const JobDocument = z
  .object({
    job_id: z.string(),
    task_name: z.string().nullable(),
    status: z.enum(JOB_STATUSES),
    state: z.string().describe("Celery's state of the task"),
    job_type: z.string().nullable(),
    user_id: z.string().nullable(),
    created_at: z.string().nullable(),
    started_at: z.string().nullable(),
    completed_at: z.string().nullable(),
    eta: z.string().nullable(),
    progress: anyObject.nullable().describe('current, total, percentage, message, and fields of the task'),
    result: z.unknown(),
    result_omitted: z
      .boolean()
      .describe('In lists: the result or error is larger than 64 KiB and left out. GET /jobs/{id} has it'),
    error: z.object({ type: z.string(), message: z.string(), traceback: z.string().nullable() }).nullable(),
    metadata: anyObject,
    original_job_id: z.string().nullable(),
    resumed_from: z.string().nullable(),
    resumed_at: z.string().nullable(),
    resumed_as: z.string().nullable(),
    restarted_as: z.string().nullable().describe('The last job that ran this one again, after it had finished'),
    new_job_id: z.string().optional().describe('After resume and restart: the id of this new job'),
    warnings: z.array(z.string()).optional().describe('After creating a job: why it may never run'),
    pause_requested: z.boolean(),
    worker: z.string().nullable(),
    problems: z.array(z.object({ key: z.string(), message: z.string() })),
  })
  .meta({ id: 'Job' });

export type JobJson = z.infer<typeof JobDocument>;

export const JobListDocument = z
  .object({
    jobs: z.array(JobDocument),
    count: z.int().describe('How many jobs this page has'),
    total: z.int().describe('Same as count; use count instead').meta({ deprecated: true }),
    next_cursor: z.string().nullable(),
  })
  .meta({ id: 'JobList' });

export const ListQuery = z.strictObject({
  status: z.enum(JOB_STATUSES).optional(),
  job_type: name.optional(),
  task_name: name.optional().describe('The full name of a task'),
  restarted: z.enum(['true', 'false']).optional().describe('If false, excludes finished jobs that were restarted'),
  user_id: z.string().min(1).max(255).optional().describe('Only for admins. Others see their own jobs'),
  since: time.optional().describe('Created at this time or later'),
  until: time.optional().describe('Created before this time'),
  limit: z.coerce.number().int().min(1).max(1000).default(100),
  cursor: z
    .string()
    .regex(CURSOR, 'must be the next_cursor of the last page')
    .optional()
    .describe('next_cursor of the last page'),
});

export const DeleteQuery = z.object({
  forget: z.enum(['true', 'false']).optional().describe('Delete everything that is stored about a finished job'),
});

export const CheckpointDocument = z
  .object({
    job_id: z.string(),
    saved_at: z.string().nullable(),
    data: z.unknown().describe('What the task saved; null if there is nothing'),
  })
  .meta({ id: 'JobCheckpoint' });

/** Query of `GET /jobs/{id}/logs`. The maximum of `tail` equals the largest log length that can be configured. */
export const LogQuery = z.strictObject({ tail: z.coerce.number().int().min(1).max(100_000).default(100) });

export const LogDocument = z
  .object({
    job_id: z.string(),
    logs: z.array(
      z.looseObject({ timestamp: z.string().nullable(), level: z.string().nullable(), message: z.string() }),
    ),
  })
  .meta({ id: 'JobLogs' });

export const ProblemDocument = z
  .looseObject({
    type: z.string(),
    title: z.string(),
    status: z.int(),
    detail: z.string().optional(),
    code: z.string().optional(),
    errors: z.array(z.object({ path: z.string(), message: z.string() })).optional(),
    job_status: z.string().optional(),
  })
  .meta({ id: 'Problem', description: 'RFC 9457' });

const WaitsFor = z.discriminatedUnion('kind', [
  z.object({ kind: z.enum(['consumer', 'slot', 'queue-resume', 'job-resume', 'recovery']) }),
  z.object({ kind: z.literal('time'), until: z.string() }),
  z.object({ kind: z.literal('turn'), key: z.string().nullable() }),
  z.object({
    kind: z.literal('limit'),
    name: z.string(),
    key: z.string().nullable(),
    concurrency: z.int().nullable(),
    running: z.int(),
    rate: z.string().nullable(),
  }),
  z.object({ kind: z.literal('unique'), key: z.string(), holder: z.string().nullable() }),
  z.object({ kind: z.literal('task'), task_id: z.string() }),
  z.object({
    kind: z.literal('chord'),
    group_id: z.string(),
    size: z.int().nullable(),
    ended: z.int(),
    missing: z.array(z.object({ task_id: z.string(), place: z.enum(TASK_PLACES) })),
  }),
]);

export const WhereaboutsDocument = z
  .object({
    task_id: z.string(),
    task_name: z.string().nullable(),
    place: z.enum(TASK_PLACES),
    summary: z.string().describe('Where the task is and what it waits for, in a sentence'),
    advice: z.string().nullable().describe('What you can do'),
    state: z.string().nullable().describe("Celery's state of the task"),
    queue: z.string().nullable(),
    ahead: z.int().nullable().describe('Messages before it in its queue, or in the wait list of its limit'),
    consumers: z.array(z.string()).nullable().describe('The workers that consume its queue'),
    worker: z.object({ name: z.string(), is_alive: z.boolean().nullable() }).nullable(),
    waits_for: WaitsFor.nullable(),
    will_be_discarded: z.enum(['revoked', 'expired']).nullable(),
    dead_letter: z.object({ id: z.string(), reason: z.string() }).nullable(),
    resumed_as: z.string().nullable(),
    gave_up: z
      .array(z.object({ place: z.enum(PLACES), queue: z.string().nullable(), looked: z.int() }))
      .describe('Where the search stopped before the end'),
  })
  .meta({ id: 'Whereabouts' });

export const TasksDocument = z.object({ tasks: z.array(z.string()) });
export const QueuesDocument = z.object({
  queues: z.array(z.object({ name: z.string(), waiting: z.int(), scheduled: z.int() })),
});
export const WorkersDocument = z.object({ workers: z.array(z.string()) });
export const HealthDocument = z.looseObject({ status: z.string(), timestamp: z.string() });

export function toJson(job: Job): JobJson {
  return {
    job_id: job.jobId,
    task_name: job.taskName,
    status: job.status,
    state: job.state,
    job_type: job.jobType,
    user_id: job.userId,
    created_at: job.createdAt,
    started_at: job.startedAt,
    completed_at: job.completedAt,
    eta: job.eta,
    progress: job.progress,
    result: job.result ?? null,
    result_omitted: job.isResultOmitted === true,
    error: job.error,
    metadata: job.metadata,
    original_job_id: job.originalJobId,
    resumed_from: job.resumedFrom,
    resumed_at: job.resumedAt,
    resumed_as: job.resumedAs,
    restarted_as: job.restartedAs,
    pause_requested: job.isPauseRequested,
    worker: job.worker,
    problems: [...job.problems],
  };
}

/**
 * `JSON.stringify` replacer for bigints. Writes them as numbers if they are safe integers, and as strings otherwise.
 */
export function jsonReplacer(_key: string, value: unknown): unknown {
  if (typeof value !== 'bigint') return value;
  return Number.isSafeInteger(Number(value)) ? Number(value) : String(value);
}

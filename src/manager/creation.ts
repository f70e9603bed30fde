/**
 * Creates jobs. A job is stored in Redis before its message is sent, so that a crash between the two steps cannot lose
 * it.
 */
import { randomUUID } from 'node:crypto';
import type { SendOptions } from '../client/send.ts';
import type { Task } from '../client/task.ts';
import { InputError, JobConflictError } from '../errors.ts';
import { indexEntry } from '../features/jobs/store/access/job-index.ts';
import { METADATA_HEADER } from '../protocol/job-message.ts';
import { userOf, type JobMeta } from '../features/jobs/store/format/meta.ts';
import { nowIso } from '../features/jobs/store/access/store.ts';
import { checkedOptions } from '../protocol/call-options.ts';
import { parseIso8601 } from '../protocol/values/iso8601.ts';
import { withSendMark } from './job-sender.ts';
import { isJobId } from './job.ts';
import { optionsOfTask, shownArguments } from '../features/jobs/store/resumes/send-again.ts';
import { checkArguments, messageOf } from './sending.ts';
import { withDefaults } from '../tasks/arguments/defaults.ts';
import { withInputAsKeywords } from '../tasks/input-keywords.ts';
import { withPassedHeaders } from '../tasks/context/passed-headers.ts';
import { definedOnly } from '../util/values/defined-only.ts';
import type { WithPlainTimes } from '../util/values/temporal.ts';
import type { ManagerPorts } from './ports.ts';

/** Options of `JobManager.createJob()`: the send options, and the data by which jobs are listed. */
export interface CreateJobOptions extends Omit<SendOptions, 'taskId'> {
  /** Free-form category by which job lists can be filtered. */
  readonly jobType?: string;
  /** Arbitrary data to store with the job. The task receives it in the `metadata` header. */
  readonly metadata?: Readonly<Record<string, unknown>>;
  /** The owner of the job. @defaultValue `metadata.user_id` */
  readonly userId?: string;
  /** The id of the new job. @defaultValue a random UUID */
  readonly jobId?: string;
}

/**
 * Stores a new job, sends its task and returns the job id. See `JobManager.createJob` for the errors that it throws.
 */
export async function createJob(
  { app, store, sender, reader }: ManagerPorts,
  task: string | Task,
  options: CreateJobOptions,
): Promise<string> {
  const { jobType, metadata = {}, userId, jobId: id = randomUUID(), ...given } = options;
  // A signature has a name too, but its arguments would be lost.
  const own = (task as Partial<Task> | null | undefined)?.definition;
  const taskName = own?.name ?? task;
  if (typeof taskName !== 'string' || taskName === '') {
    throw new InputError('a job needs its task, or the name of its task', [
      { path: 'task_name', message: 'must be a name' },
    ]);
  }
  if (!isJobId(id))
    throw new InputError('the job id must be a non-empty string', [
      { path: 'job_id', message: 'must be a non-empty string' },
    ]);
  const definition = own ?? app.registry.find(taskName);
  const written = { args: given.args ?? [], kwargs: given.kwargs ?? {} };
  const typed = own === undefined ? written : withInputAsKeywords(own, written);
  await checkArguments(definition, typed.args, typed.kwargs);
  const headers = { ...withPassedHeaders(app.config, given.headers), [METADATA_HEADER]: metadata };
  const priority = given.priority ?? priorityIn(metadata);
  const sendOptions: SendOptions = {
    ...optionsOfTask(app, definition),
    ...definedOnly(given),
    ...typed,
    ...(priority === undefined ? {} : { priority }),
    headers,
    ...withDefaults({ args: typed.args, headers }, definition?.parameters ?? []),
    taskId: id,
  };
  const etaMs = startTimeOf(checkedOptions(given));
  const status = etaMs === null ? 'pending' : 'scheduled';
  const meta: JobMeta = {
    task_name: taskName,
    created_at: nowIso(),
    started_at: null,
    completed_at: null,
    metadata,
    status,
    job_type: jobType ?? null,
    user_id: userOf(userId ?? metadata['user_id']),
  };
  const serializer = app.sender.routed(taskName, sendOptions).serializer ?? app.config.taskSerializer;
  const message = { ...messageOf(taskName, sendOptions), ...shownArguments(app.config, sendOptions), serializer };
  if (!(await store.transitions.create(id, meta, message, etaMs))) {
    const existing = await reader.one(id);
    if (existing !== null) throw new JobConflictError(`job ${id} already exists`, existing.status);
    throw new JobConflictError(
      `job ${id} already exists as a marker, which keeps a cancelled and forgotten job from running. Use another id`,
      'unknown',
    );
  }
  try {
    await sender.send(id, meta, (mark) => app.sendTask(taskName, withSendMark(sendOptions, mark)));
  } catch (error) {
    await store.delete(store.keys.meta(id), store.keys.record(id));
    await store.index.dropEntry(indexEntry(id, meta, status));
    throw error;
  }
  return id;
}

/** Returns `metadata.priority` if it is an integer. Python job managers read a job's priority from that field. */
function priorityIn({ priority }: Readonly<Record<string, unknown>>): number | undefined {
  return typeof priority === 'number' && Number.isInteger(priority) ? priority : undefined;
}

/** Returns the earliest start time of a job in Unix milliseconds, or null if it can start immediately. */
function startTimeOf({ countdown, eta }: WithPlainTimes<SendOptions>): number | null {
  if (countdown !== undefined && countdown > 0) return Date.now() + countdown * 1000;
  if (eta === undefined) return null;
  return eta instanceof Date ? eta.getTime() : (parseIso8601(eta)?.epochMs ?? null);
}

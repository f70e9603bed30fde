/**
 * Schemas of the API's responses. From each follow what its handler returns, the conversion of that to JSON
 * (to-document.ts), the OpenAPI document and the web console's types. The console is compiled without the types of
 * Node.js, so import only modules that do not need them.
 */
import { z } from 'zod';
import { PLACES } from '../../broker/places/place-names.ts';
import { COUNTED_KINDS } from '../../operations/base/counted-text.ts';
import { TASK_PLACES, WAITING_STATES } from '../../operations/base/task-places.ts';
import { CONDITION_KINDS, SEVERITIES } from '../../operations/health/kinds.ts';
import { HISTORY_STATES } from '../../features/history/record.ts';
import { PERIODS, QUEUE_PERIODS } from '../../features/history/statistics/periods.ts';
import { JOB_STATUSES } from '../../features/jobs/store/format/status.ts';
import { STEP_STATES } from '../../features/jobs/store/format/step-states.ts';
import { from, orElse, time } from './to-document.ts';

/** An object that the OpenAPI document defines once, under this name. */
const component = <Shape extends z.ZodRawShape>(id: string, shape: Shape) => z.object(shape).meta({ id });

/** A field that is either true or absent. */
const flag = (description: string) => z.literal(true).optional().describe(description);

export const anyObject = z.record(z.string(), z.unknown());
const nullableString = z.string().nullable();
const stringOrAbsent = orElse(null, nullableString);
const state = z.enum(HISTORY_STATES);
const note = nullableString.describe('How the state is known, unless an event has reported it');
const scope = z
  .record(z.string(), z.string())
  .optional()
  .describe('Its values for celeriac_scope_headers. Absent if it has none, or if its message is not available');

const waitKind = z.enum(['call', 'sleep', 'value']);
const waitingSteps = z.array(
  z.object({
    name: z.string(),
    kind: waitKind,
    task_id: z.string().optional().describe('For a call, the id of the other task'),
    is_retry: flag('Set if the sleep is the delay before the next attempt of the step'),
    until: nullableString.describe('When the sleep ends or the wait times out'),
  }),
);

const jobError = z.object({ type: z.string(), message: z.string(), traceback: nullableString }).nullable();

const jobStep = z.object({
  name: z.string(),
  state: z.enum(STEP_STATES),
  attempts: z.int(),
  duration: z.number().nullable().describe('Seconds that the last attempt took, including its waits'),
  error: nullableString,
  task_id: z.string().optional().describe('For a step that runs another task, the id of its last call'),
  kind: waitKind.optional().describe('What the step waits for. Absent for a function'),
  has_value: flag('Set if its value has come, but the job has not run since'),
  started_at: z.string().optional().describe('When the last attempt started'),
  until: z.string().optional().describe('When the sleep ends or the wait times out'),
  retry_at: z.string().optional().describe('If the step waits for its next attempt, when that is due'),
  parent: z.string().optional().describe('The name of the step around this one'),
});

const jobWaiting = z.object({
  steps: waitingSteps.describe('Up to 100 steps that wait. Empty after a retry, a snooze, or the only awaited value'),
  until: nullableString.describe('When the job runs again at the latest'),
});

const refusal = z.string().optional();

const taskActions = z
  .array(z.enum(['rerun', 'requeue', 'resume-queue', 'reschedule', 'revoke', 'send']))
  .optional()
  .describe('With actions=true: those that the task allows now, the main one first. send: a new task can replace it');

export const JobDocument = component('Job', {
  job_id: z.string(),
  task_name: nullableString,
  status: z.enum(JOB_STATUSES),
  state: z.string().describe("Celery's state of the task"),
  job_type: nullableString,
  user_id: nullableString,
  created_at: nullableString,
  started_at: nullableString,
  completed_at: nullableString,
  eta: nullableString,
  progress: anyObject.nullable().describe('current, total, percentage, message, and fields of the task'),
  steps: orElse([], z.array(jobStep)).describe(
    'The last 1,000 started steps, or 100 once the job is completed. Empty in lists, and for a cancelled job',
  ),
  start_version: orElse(null, z.int().nullable()).describe(
    "The task's version under which the job has started. Null in lists, and unless the job has stored progress",
  ),
  waiting: orElse(null, jobWaiting.nullable()).describe('Set while a running job waits between two runs'),
  result: orElse(null, z.unknown()),
  result_omitted: from('isResultOmitted', orElse(false, z.boolean())).describe(
    'In lists: the result or error is larger than 64 KiB and left out. GET /jobs/{id} has it',
  ),
  error: jobError,
  metadata: anyObject,
  scope: scope.describe('In GET /jobs/{id}: its values for celeriac_scope_headers, if it has any'),
  original_job_id: nullableString,
  resumed_from: nullableString,
  resumed_at: nullableString,
  resumed_as: nullableString,
  latest: z
    .object({ job_id: z.string(), status: z.enum(JOB_STATUSES) })
    .describe('The job that now continues this one, after any number of resumes, or else this job itself'),
  replaced_by_restart: flag('Set if the job in resumed_as runs from the beginning'),
  restarted_as: nullableString.describe('The last job that ran this one again, after it had finished'),
  new_job_id: z.string().optional().describe('After resume and restart: the id of this new job'),
  repeated: flag('After restart: set if an earlier restart has created this job'),
  actions: z
    .array(z.enum(['pause', 'withdraw', 'resume', 'restart', 'cancel']))
    .optional()
    .describe('With actions=true: those that would change the job now. withdraw: a resume withdraws its pause'),
  refusals: z
    .object({ resume: refusal, restart: refusal })
    .optional()
    .describe('With actions=true: why a job that has stopped cannot be resumed or restarted'),
  warnings: z
    .array(z.string())
    .optional()
    .describe(
      'After creating a job: why it may never run. After resume and restart: what of its canvas will not go on. After a cancel: that it came too late',
    ),
  pause_requested: from('isPauseRequested', z.boolean()),
  is_pause_final: flag('Set if a resume cannot withdraw that request'),
  worker: nullableString,
  problems: z.array(z.object({ key: z.string(), message: z.string() })),
});

export const SentValueDocument = component('SentValue', {
  job_id: z.string().describe('The job that has the value. It is another one if the given job was resumed'),
  awaited: from('isAwaited', z.boolean()).describe('False if no step waits for the value now'),
  repeated: from('isRepeated', z.boolean()).describe('True if the job already had the same value under this name'),
});

export const JobListDocument = component('JobList', {
  jobs: z.array(JobDocument),
  count: z.int().describe('How many jobs this page has'),
  total: z.int().describe('Same as count; use count instead').meta({ deprecated: true }),
  next_cursor: nullableString,
});

export const ApprovalCount = z.object({ count: z.int() });

export const CheckpointDocument = component('JobCheckpoint', {
  job_id: z.string(),
  saved_at: nullableString,
  data: z
    .unknown()
    .describe('What the task saved; null if there is nothing. Steps, and lists inside steps, are not included'),
});

export const ArgumentsDocument = component('JobArguments', {
  job_id: z.string(),
  args: nullableString.describe("In Python's notation, masked as in the history. Null if unknown or hidden"),
  kwargs: nullableString,
});

export const JobLinksDocument = component('JobLinks', {
  job_id: z.string(),
  parent: z
    .object({ id: z.string(), is_job: z.boolean() })
    .nullable()
    .describe('The task that has sent this job. The role user gets only a job of its own'),
  child_job_ids: z.array(z.string()).describe("Those of the steps' task_ids that are jobs which the caller may see"),
});

export const StepErrorDocument = component('StepError', {
  job_id: z.string(),
  name: z.string(),
  error: jobError.describe('Null unless the step has failed with another task, whose failure is still stored'),
});

export const StepResultDocument = component('StepResult', {
  job_id: z.string(),
  name: z.string(),
  result: nullableString.describe(
    'JSON, masked and cut after 2,000 characters. Null if none is stored, and with celeriac_hide_arguments',
  ),
  received: z.boolean().describe("True for a value that was sent to the job. False for a wait's default"),
});

export const LogDocument = component('JobLogs', {
  job_id: z.string(),
  logs: z.array(z.looseObject({ timestamp: nullableString, level: nullableString, message: z.string() })),
});

export const ProblemDocument = z
  .looseObject({
    type: z.string(),
    title: z.string(),
    status: z.int(),
    detail: z.string().optional(),
    // The celeriac error code, as listed in docs/reference/errors.md.
    code: z.string().optional(),
    errors: z.array(z.object({ path: z.string(), message: z.string() })).optional(),
    // The job's current status, if that status does not allow the requested action.
    job_status: z.string().optional(),
    blocked_by: z
      .string()
      .optional()
      .describe('After an action on a task that was not sent: the id of the earlier task that holds it up'),
    handled_steps: z
      .array(z.object({ step: z.string(), followed_by: z.string() }))
      .optional()
      .describe(
        'After a refused resume: each failed step that it would repeat, and a step that started after its failure',
      ),
  })
  .meta({ id: 'Problem', description: 'RFC 9457' });

const POSTPONED_UNTIL = 'Set while a snooze with postponeLimit lets no task with this key start';

const WaitsFor = z.discriminatedUnion('kind', [
  z.object({
    kind: z.enum(['consumer', 'slot', 'queue-resume', 'job-resume', 'recovery']),
    needs: z
      .enum(['python', 'other'])
      .optional()
      .describe('With consumer: the queue has workers, but the task needs a Python worker, or any other that has it'),
    is_unreadable: flag('With consumer: the task needs a Python worker because celeriac cannot read its arguments'),
    is_unconfirmed: flag('With slot: no other reason was found, but the workers have not confirmed that they are full'),
  }),
  z.object({ kind: z.literal('time'), until: time }),
  z.object({ kind: z.literal('turn'), key: nullableString }),
  z.object({
    kind: z.literal('limit'),
    reason: z
      .enum(['permit', 'token', 'unsorted'])
      .describe('token: its rate_limit. unsorted: an earlier message that may have the same key'),
    name: z.string(),
    key: nullableString,
    concurrency: z.int().nullable(),
    running: z.int(),
    reserved: z.int().describe('Permits that are kept for tasks that are not running'),
    holders: z.array(z.object({ task_id: nullableString, state: z.enum(['running', 'reserved']) })),
    rate: nullableString,
    postponed_until: time.optional().describe(POSTPONED_UNTIL),
  }),
  z.object({
    kind: z.literal('unique'),
    key: z.string(),
    holder: nullableString,
    is_joined: flag('It waits for the outcome of holder, which may have released the key'),
  }),
  z.object({ kind: z.literal('task'), task_id: z.string() }),
  z.object({
    kind: z.literal('chord'),
    group_id: z.string(),
    size: z.int().nullable(),
    ended: z.int(),
    missing: z.array(z.object({ task_id: z.string(), place: z.enum(TASK_PLACES), state: state.nullable() })),
  }),
]);

const counts = z
  .array(
    z.object({ kind: z.enum(COUNTED_KINDS), text: z.string(), at: z.int(), count: z.int(), of: z.array(z.string()) }),
  )
  .describe('The numbers in the sentence: what each counts, its index, and its task ids, group id or queue');

const Blocker = component('Blocker', {
  task_id: z.string(),
  task_name: nullableString,
  place: z.enum(TASK_PLACES),
  state: state.nullable(),
  is_job: z.boolean(),
  restarted_as: z.string().optional(),
  actions: taskActions,
});

export const WhereaboutsDocument = component('Whereabouts', {
  task_id: z.string(),
  task_name: nullableString,
  scope,
  place: z.enum(TASK_PLACES),
  summary: z.string().describe('Where the task is and what it waits for, in a sentence'),
  counts,
  advice: nullableString.describe('What you can do'),
  state: nullableString.describe("Celery's state in the result backend; PENDING if nothing is stored"),
  task_state: state.nullable().describe('The state according to all sources; null if none knows the task'),
  note,
  reason: nullableString.describe('The meaning of note as a code, such as purged or worker-died'),
  exception: nullableString,
  queue: nullableString,
  ahead: z.int().nullable().describe('Messages before it in its queue, or in the wait list of its limit'),
  consumers: z.array(z.string()).nullable().describe('The workers that consume its queue'),
  worker: z.object({ name: z.string(), is_alive: z.boolean().nullable() }).nullable(),
  waits_for: WaitsFor.nullable(),
  blocked_by: Blocker.optional().describe(
    'If the task was not sent: the earlier task of its workflow that is unfinished, or whose failure it has inherited',
  ),
  waiting_steps: waitingSteps.optional().describe('If the task is suspended, the first 100 of its steps that wait'),
  will_be_discarded: z.enum(['revoked', 'expired']).nullable(),
  dead_letter: z.object({ id: z.string(), reason: z.string() }).nullable(),
  resumed_as: nullableString,
  restarted_as: z.string().optional(),
  is_job: flag('With actions=true: set for a job. GET /jobs/{id} has its other actions'),
  actions: taskActions,
  warnings: z
    .array(z.string())
    .optional()
    .describe('With actions=true: why the task cannot run again or should not, or how its workflow can go on'),
  gave_up: z
    .array(z.object({ place: z.enum(PLACES), queue: nullableString, looked: z.int() }))
    .describe('Where the search stopped before the end'),
});

const Unknowns = z
  .array(z.object({ text: z.string(), counts: counts.optional(), setting: nullableString }))
  .describe('What no source knows, and the setting that would provide it');

export const WorkflowDocument = component('Workflow', {
  summary: z.string().describe('What the workflow waits for, in a sentence'),
  counts,
  tasks: z.array(
    z.object({
      id: z.string(),
      name: nullableString,
      state: state.nullable().describe('Null if it was not sent, or no source knows it'),
      is_sent: z.boolean(),
      after: z.array(z.string()).describe('The ids of the tasks directly before it'),
      group_id: nullableString,
      worker: nullableString,
      queue: nullableString,
      exception: nullableString,
      note,
      is_blocking: z.boolean().describe('It has not succeeded, and waits for no other task'),
      has_failed_chord: z.boolean().describe('Its first run was lost, and its chord has counted that as a failure'),
    }),
  ),
  chords: z.array(
    z.object({
      group_id: z.string(),
      body_id: nullableString,
      size: z.int().nullable().describe('Null if the result backend does not count the parts, or no longer does'),
      finished: z.int().nullable(),
      unidentified: z.int().describe('Parts that no source names'),
    }),
  ),
  unknowns: Unknowns,
  is_truncated: z.boolean().describe('There are more tasks. Those that have succeeded are left out first'),
});

const isFailedJob = flag('Set for a failed or lost job, which is resumed instead of rerun');

export const DepartedWorkerList = z.object({
  workers: z.array(
    z.object({
      id: z.string().describe('Identifies one process of the worker'),
      name: z.string(),
      language: z.enum(['node', 'python']).nullable(),
      pid: z.int(),
      status: z
        .enum(['lost', 'silent', 'stopped', 'gone'])
        .describe('lost: died. silent: its solo pool is busy or dead. stopped: shut down. gone: left unobserved'),
      since: from('sinceMs', time).describe('Its last sign of life'),
      is_back: z.boolean().describe('A worker with this name runs now'),
      was_restarted: z.boolean().describe('A worker with this name runs now, or has since started and shut down'),
      active: z.int().nullable().describe('Running tasks in its last heartbeat'),
      tasks: z
        .array(
          z.object({
            id: z.string(),
            name: nullableString,
            was_running: z.boolean().describe('False if the worker had only prefetched it'),
            is_job: isFailedJob,
            state,
            worker: nullableString,
            note,
          }),
        )
        .describe('The tasks that it had not finished, as they are now'),
      unknowns: Unknowns,
    }),
  ),
});

export const TasksDocument = z.object({ tasks: z.array(z.string()) });
export const QueuesDocument = z.object({
  queues: z.array(z.object({ name: z.string(), waiting: z.int(), scheduled: z.int() })),
});
export const WorkersDocument = z.object({ workers: z.array(z.string()) });
export const HealthDocument = z.looseObject({ status: z.string(), timestamp: z.string() });

export const CallerDocument = z.object({ user: z.string(), role: z.enum(['admin', 'viewer', 'user']) });

export const ActionResult = z.object({ message: z.string().describe('Human-readable description of the outcome') });

export const PastTask = component('PastTask', {
  id: z.string(),
  name: stringOrAbsent,
  state,
  note: orElse(null, note),
  time: from('atMs', time),
  queue: stringOrAbsent,
  worker: nullableString,
  args: stringOrAbsent.describe("Python's repr, with secrets hidden"),
  kwargs: stringOrAbsent,
  scope,
  result: stringOrAbsent,
  exception: stringOrAbsent,
  traceback: stringOrAbsent.describe('Null in lists'),
  runtime: orElse(null, z.number().nullable()),
  retries: orElse(0, z.number()),
  eta: stringOrAbsent,
  root_id: z.string(),
  parent_id: stringOrAbsent,
  is_job: isFailedJob,
  actions: taskActions,
  steps: z.array(
    z.object({
      state,
      time: from('atMs', time),
      worker: z.string(),
      exception: stringOrAbsent,
      is_derived: orElse(false, z.boolean()).describe('No event has reported this step'),
      former_name: stringOrAbsent.describe('The name at this step, if the task has replaced itself since'),
    }),
  ),
});

const Gap = z.object({
  from: from('fromMs', time),
  to: from('toMs', time),
  reason: z.enum(['no-recorder', 'disconnected', 'fell-behind']),
});

export const Coverage = component('Coverage', {
  is_recording: z.boolean(),
  since: from('sinceMs', time.nullable()).describe(
    'How far back the data of this response reaches; null if nothing was recorded',
  ),
  failures_since: from('failuresSinceMs', time.nullable()).describe(
    'The oldest failure that is kept. Successes do not push failures out',
  ),
  gaps: z.array(Gap),
  missing: z.array(
    z.object({
      what: z.enum(['recorder', 'events', 'older', 'queue', 'wait', 'name', 'rare-names']),
      count: z.int().nullable().describe('How many tasks it concerns'),
      setting: nullableString.describe('The setting that provides it'),
      text: z.string().describe('What is missing and how to get it, in full sentences'),
    }),
  ),
});

const failedJobs = z.int().optional().describe('The number of failed jobs among these tasks, if there are any');

export const PastTaskList = z.object({
  tasks: z.array(PastTask),
  total: z.int(),
  total_by_state: z.record(z.string(), z.int()).describe('The numbers of these tasks by their present state'),
  failed_jobs: failedJobs,
  total_steps: z.int().nullable().describe('With the filter `step`: how many steps of these tasks match'),
  next_cursor: nullableString,
  coverage: Coverage,
});

export const PastTaskDocument = z.object({
  task: PastTask,
  relatives: z.array(PastTask.pick({ id: true, name: true, state: true, parent_id: true })),
});

export const ReceivedTaskList = z.object({
  tasks: z.array(
    PastTask.pick({ id: true, name: true, state: true, worker: true, note: true, exception: true }).extend({
      is_job: isFailedJob,
      stage: z.enum(['running', 'waiting', 'ended']).describe('How far the worker had come with it when it left'),
      time: from('atMs', time).describe('When it reached that stage'),
    }),
  ),
  total: z.int(),
  coverage: Coverage,
});

export const CountsDocument = z.object({
  minutes: z.array(
    z.object({
      time: from('atMs', time),
      succeeded: z.int(),
      failed: z.int(),
      retried: z.int(),
      wait: from('waitSeconds', z.number().nullable()).describe(
        'Mean seconds from sending to the start; null if that is known of no task',
      ),
      runtime: from('runSeconds', z.number().nullable()).describe('Mean seconds of successful runs'),
    }),
  ),
  is_recording: z.boolean(),
  since: from('sinceMs', time.nullable()).describe('The time of the oldest event that is kept'),
  gaps: z.array(Gap),
  coverage: Coverage,
});

export const ErrorGroupList = z.object({
  groups: z.array(
    z.object({
      id: z.string().describe('The value for the filter `group`'),
      type: z.string(),
      origin: z
        .object({ file: z.string(), line: z.int(), function: nullableString })
        .nullable()
        .describe('The innermost frame of the application, in the latest failure; null without a traceback'),
      exception: z.string().describe('The error of the latest failure'),
      count: z.int(),
      failed_jobs: failedJobs,
      names: z.array(z.object({ name: z.string(), count: z.int() })).describe('The five most frequent task names'),
      name_count: z.int(),
      first_seen: from('firstAtMs', time).describe('The oldest kept failure of the group, also before `since`'),
      last_seen: from('lastAtMs', time),
      last_task_id: z.string(),
    }),
  ),
  total: z.int().describe('The number of groups, of which the 100 largest are listed'),
  coverage: Coverage,
});

export const Suggestions = z.object({
  names: z.array(z.string()),
  queues: z.array(z.string()),
  workers: z.array(z.string()),
  is_truncated: z.boolean(),
});

const Figures = component('Figures', {
  count: z.int().describe('succeeded + failed'),
  succeeded: z.int(),
  failed: z.int(),
  retried: z.int(),
  failure_rate: z.number().nullable().describe('failed / count'),
  p50: z.number().nullable().describe('Median seconds of successful runs'),
  p95: z.number().nullable(),
  wait: z.number().nullable().describe('Mean seconds from sending to the start, of the tasks for which it is known'),
});

export const TaskStatistics = z.object({
  period: z.enum(PERIODS),
  from: from('fromMs', time),
  to: from('toMs', time),
  previous_from: from('previousFromMs', time).describe('The period before reaches from here to `from`'),
  step: z.int().describe('Seconds per point of a series. The first point starts at `from`; the last is incomplete'),
  accuracy: z.number().describe('The largest relative error of p50 and p95'),
  rows: z.array(
    Figures.extend({
      name: z.string().describe('The task name or queue'),
      previous: Figures.nullable().describe('Null if nothing was counted in the period before'),
      series: z.object({ count: z.array(z.int()), failed: z.array(z.int()), p95: z.array(z.number().nullable()) }),
      steps: z.array(Figures).optional().describe('With the parameter `name`: all figures of each point'),
    }),
  ),
  total: z.int().describe('The number of rows before `limit`'),
  all: Figures.describe('All tasks, including those without a row'),
  coverage: Coverage,
});

const Rates = z.object({
  in: z.number().nullable().describe('Tasks per second'),
  out: z.number().nullable(),
  source: z
    .enum(['queue', 'events', 'unknown'])
    .describe('queue: counted in Redis. events: derived from the starts that workers report, so a lower bound'),
});

export const QueueStatistics = z.object({
  period: z.enum(QUEUE_PERIODS),
  from: from('fromMs', time),
  to: from('toMs', time),
  step: z.int().describe('Seconds per point of a series. The first point starts at `from`'),
  queues: z.array(
    z.object({
      name: z.string(),
      depth: z.int().nullable().describe('Queued and limited tasks at the last sample; null if that is not recent'),
      growth: z.number().nullable().describe('Change of the depth per second, over the last 30 to 40 seconds'),
      rates: Rates,
      seconds_until_empty: z.number().nullable().describe('0 if it is empty; null unless it shrinks'),
      series: z.object({
        depth: z.array(z.int().nullable()).describe('The highest sample; null where none was taken'),
        in: z.array(z.number().nullable()),
        out: z.array(z.number().nullable()),
      }),
    }),
  ),
  total: z.int().describe('The number of queues before `limit`'),
  coverage: Coverage,
});

export const RerunResult = ActionResult.extend({
  sent: z.array(z.object({ id: from('taskId', z.string()), notes: z.array(z.string()) })),
  refused: z.array(
    z.object({
      id: from('taskId', z.string()),
      reason: z.string(),
      needs_scope: z.array(z.string()).optional().describe('The headers to give as `scope`, if that is the reason'),
    }),
  ),
});

const running = z.array(z.string()).optional().describe('Those of the tasks that are running and go on, if any');
export const RevokeResult = ActionResult.extend({ ids: z.array(z.string()).describe('The revoked tasks'), running });
export const RevokeWaitingResult = ActionResult.extend({ not_found: z.array(z.string()), running });

const Queue = z.object({
  name: z.string(),
  queued: z.int(),
  scheduled: z.int(),
  limited: z.int(),
  reserved: z.int().describe('Messages that workers have taken. Their tasks may be scheduled or running'),
  in_workers: z
    .object({ scheduled: z.int(), reserved: z.int() })
    .describe('Those of the taken messages that /waiting lists, by their state there'),
  dead_letters: z.int(),
  oldest_seconds: z.number().nullable(),
  oldest_is_exact: z.boolean().describe('False if it counts from when a message without a send time was first seen'),
  consumers: z.array(z.string()),
  paused_since: time.nullable(),
});

const WaitingTask = component('WaitingTask', {
  id: nullableString,
  name: nullableString,
  queue: z.string(),
  state: z.enum(WAITING_STATES).describe('reserved: taken by a worker, but not started'),
  args: nullableString.describe("Python's repr, with secrets hidden. Null if it is hidden or the sender gave none"),
  kwargs: nullableString,
  scope,
  is_truncated: z.boolean().describe('args or kwargs shows only a part of the arguments'),
  eta: time.nullable(),
  sent_at: time.nullable().describe('Null for messages from Python'),
  retries: z.int(),
  ahead: z.int().nullable().describe('For a queued task, the messages before it'),
  is_in_worker: z.boolean().describe('A worker keeps it in memory, as Python workers do until the ETA'),
  worker: nullableString.describe('That worker, if it is known'),
  is_worker_lost: z
    .boolean()
    .describe('That worker is known to be dead. Another one will return the task to its queue'),
  is_revoked: z.boolean().describe('A revoked task is listed until a worker discards it'),
  is_expired: z.boolean().describe('An expired task is listed until a worker discards it'),
  waiting_steps: waitingSteps
    .optional()
    .describe('If a scheduled task is suspended, the first 100 of its steps that wait. Empty once it is due'),
  can_start: z.boolean().describe('It waits in Redis for its ETA, and can be started now'),
});

export const WaitingTaskList = z.object({
  tasks: z.array(WaitingTask),
  next_cursor: nullableString,
  scanned: z.int().describe('Messages examined for this page'),
  stopped_early: z.boolean().describe('The time was up before the page was full. next_cursor continues the search'),
  silent_workers: z.array(z.string()).describe('Workers that did not reply. A reserved task may be running there'),
  may_miss_new_queues: z
    .boolean()
    .describe('The queues may come from an earlier scan, which lacks a new one that no setting or worker names'),
});

export const DueLater = z.object({
  notice: nullableString.describe('How many of the messages that a purge would delete are due later. Null if none is'),
});

export const QueueSample = z.object({
  total: z.int().describe('Messages that are queued or wait for a limit'),
  sampled: z.int(),
  is_sample: z.boolean().describe('False if every message was read'),
  names: z.array(
    z.object({ name: nullableString, count: z.int().describe('In the sample'), share: z.number().describe('0 to 1') }),
  ),
});

export const TaskRouteList = z.object({
  scope_headers: z.array(z.string()).optional().describe('celeriac_scope_headers, if it is set'),
  tasks: z.array(
    z.object({
      name: z.string(),
      queue: nullableString.describe('Where the manager sends it by default; null if an exchange decides'),
      served_in: z.array(z.string()).describe('The queues with a responding worker that has this task'),
    }),
  ),
});

export const SendResult = ActionResult.extend({
  task_id: z.string(),
  warnings: z.array(z.string()).describe('Why the task may never run'),
});

export const Limit = z.object({
  name: z.string(),
  concurrency: z.number().nullable(),
  rate: nullableString,
  keys: z.array(
    z.object({
      key: z.string(),
      running: z.int(),
      reserved: z.int(),
      waiting: z.int(),
      postponed_until: z.string().optional().describe(POSTPONED_UNTIL),
    }),
  ),
});

export const Worker = z.object({
  name: z.string(),
  lost_since: time.nullable().describe('Null if it replies. Otherwise it has died, and this is its last sign of life'),
  language: z.enum(['node', 'python']).nullable(),
  pool: nullableString,
  concurrency: z.number().nullable(),
  pool_size: z.number().nullable().describe('Processes or threads; for the async pool, slots'),
  autoscale: z.object({ min: z.number(), max: z.number() }).nullable(),
  can_resize: z.boolean(),
  sends_events: z.boolean().nullable().describe('Null for a Python worker that has run no task while the manager ran'),
  uptime: z.number().nullable(),
  accepted: z.number().describe('Tasks accepted since the worker started'),
  queues: z.array(z.string()),
  running: z.int().describe('The number of running tasks'),
  active: z
    .array(z.object({ id: z.string(), name: z.string(), started: z.number().nullable().describe('Unix seconds') }))
    .describe('The running tasks: the first 100, unless the request names this worker'),
  processes: z
    .array(
      z.object({
        pid: z.number().nullable(),
        language: z.enum(['node', 'python']).nullable(),
        pool: nullableString,
        concurrency: z.number().nullable(),
        uptime: z.number().nullable(),
        started: time.nullable(),
        accepted: z.number(),
      }),
    )
    .describe('The workers that reply under this name, the oldest first. The other fields cover all of them'),
});

export const QueueList = z.object({ queues: z.array(Queue) });
export const LimitList = z.object({
  limits: z.array(Limit),
  is_truncated: z.boolean().describe('There may be more keys. Those with waiting tasks are listed first'),
});
export const PermitHolderList = z.object({
  holders: z.array(
    z.object({
      id: nullableString.describe('Null if the worker has not recorded which task has the permit'),
      name: nullableString.describe('Null if the history lacks the task'),
      state: z.enum(['running', 'reserved']).describe('reserved: the permit is kept for a task that is not running'),
      worker: nullableString,
    }),
  ),
  total: z.int(),
});
export const WorkerList = z.object({
  workers: z.array(Worker),
  silent_workers: z.array(z.string()).describe('Workers that did not reply, and are not known to have left'),
  keeps_events_on: z.boolean().describe('The manager was started with --enable-events'),
});

/** A number in a sentence, with the list that has what it counts. */
export const Counted = z.object({
  text: z.string().describe('The number with the words that follow it, as the sentence has them'),
  count: z.int(),
  list: z.enum(['tasks', 'waiting', 'workers', 'schedules']),
  filter: z.record(z.string(), z.string()).optional().describe('The query that selects them in that list'),
  ids: z.array(z.string()).optional().describe('Instead of a filter: the ids of the tasks'),
});

const Warning = z.object({
  cost: z.enum(['loses', 'delays', 'surprises']),
  kind: z.enum(CONDITION_KINDS),
  severity: z
    .enum(SEVERITIES)
    .describe('critical: work has stopped or is being lost. warning: it is late or at risk. info: not an incident'),
  subject: nullableString.describe(
    "The name of the queue, task, worker, schedule, Redis or check that the kind refers to, or the id of a chord's lost part. Null if the warning covers several",
  ),
  since: from('sinceMs', time).describe('When it began at the latest'),
  since_is_first_seen: from('isFirstSeen', z.boolean()).describe(
    'True if the start is unknown, and `since` is when this manager first saw it',
  ),
  affected: z.int().nullable().describe('The number of tasks affected; null if that is unknown'),
  summary: z.string().describe('The problem, without advice for the command line'),
  next: nullableString.describe('The next step, as a sentence without commands. Null if `summary` includes it'),
  text: z.string().describe('The problem and how to fix it'),
  counts: z.array(Counted).optional().describe('The numbers in `summary`, in their order'),
});

export const WarningList = z.object({
  warnings: z.array(Warning).describe('Ranked by impact, the worst first'),
  redis: z
    .array(
      z.object({
        name: z.enum(['broker', 'results']),
        used_bytes: from('used', z.number().nullable()).describe('Null if the server does not report it'),
        max_bytes: from('limit', z.number().nullable()).describe(
          'Null if the server has no limit, or does not report it',
        ),
      }),
    )
    .describe('The memory of the broker, and of the result backend if that is another Redis server'),
});

/** Metrics in the text format of Prometheus. */
export const MetricsText = z.string();

/** The content of the console's file settings.json. */
export const SettingReference = z.object({
  settings: z.array(
    z.object({
      name: z.string(),
      spellings: z.array(z.string()).describe('The words in a sentence that stand for this setting'),
      meaning: z.string(),
      default: nullableString,
      where: z.string().describe('Which processes need it'),
      examples: z.array(z.object({ label: z.string(), code: z.string() })),
    }),
  ),
});

export const Letter = z.object({
  id: z.string(),
  time,
  queue: z.string(),
  reason: z.string(),
  task: from('taskName', nullableString),
  task_id: nullableString,
  scope,
  size: z.int(),
  message: nullableString.describe('Its arguments with secrets hidden, or its beginning if it cannot be read'),
});

export const DeadLetterList = z.object({ dead_letters: z.array(Letter), next_cursor: nullableString });

const Schedule = z.object({
  name: z.string(),
  task: nullableString,
  schedule: z.string(),
  source: z.enum(['redbeat', 'settings', 'python']).describe('python: for display only'),
  enabled: from('isEnabled', z.boolean()),
  can_run: z.boolean().describe("False if the manager does not know the entry's arguments"),
  can_disable: z.boolean().describe('Only entries of redbeat can be disabled'),
  last_run: from('lastRunAt', time.nullable()).describe('Null if it has not run, or if that is unknown'),
  next_run: from('nextRunAt', time.nullable()).describe('In the past if the entry is overdue'),
  overdue_seconds: z.int().nullable().describe('Null if it is not overdue, or if its last run is unknown'),
  latest_outcome: PastTask.pick({ id: true, state: true, time: true, exception: true })
    .nullable()
    .describe("The entry's latest ended run; null if that is unknown"),
});

export const ScheduleList = z.object({
  schedules: z
    .array(Schedule)
    .describe('If there are several pages, overdue entries come first, and then the rest by name'),
  total: z.number().int().describe('The number of entries on all pages'),
  beat: z.object({
    state: z.enum(['running', 'stopped', 'unknown']),
    detail: z.string().describe('How the state is known, or why it is not'),
  }),
});

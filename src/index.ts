/**
 * The app, tasks, results, canvas, schedules, jobs and errors.
 * @module
 */
export { type RedBeatEntryOptions } from './beat/redbeat/redbeat.ts';
export { RedBeat } from './app/redbeat.ts';
export type { RedBeatEntry } from './beat/redbeat/record.ts';
export { crontab, type CrontabField, type CrontabOptions } from './beat/schedules/crontab.ts';
export { schedule, type IntervalOptions } from './beat/schedules/interval.ts';
export type { Due, Schedule, ScheduleContext } from './beat/schedules/schedule.ts';
export { solar, type SolarEvent } from './beat/schedules/solar.ts';
export type {
  DeadLetter,
  DeadLetterChoice,
  DeadLetterPage,
  DeadLetterQuery,
  DeadLetters,
} from './broker/admin/dead-letters.ts';
export { Broadcast } from './broker/routing/queue.ts';
export {
  chain,
  chord,
  chunks,
  group,
  maybeSignature,
  signature,
  xmap,
  xstarmap,
  type SignatureOptions,
} from './canvas/canvas.ts';
export { Chain } from './canvas/chain.ts';
export { Chord } from './canvas/chord.ts';
export { Group } from './canvas/group.ts';
export {
  Signature,
  type AnySignature,
  type FreezeOptions,
  type SignatureLike,
  type StampingVisitor,
  type TaskSignature,
} from './canvas/signature.ts';
export type { StampOptions, Stamps } from './canvas/stamps.ts';
export { Celeriac } from './app/app.ts';
export type { CommandHandler, CommandOptions, CommandWorker } from './client/control/registry.ts';
export { EagerResult } from './client/eager-result.ts';
export type { PauseOptions, PauseReport } from './operations/queues/pausing.ts';
export type { QueueStatus } from './operations/queues/queue-list.ts';
export type { Blocker, TaskPlace, WaitsFor, Whereabouts, WhyOptions } from './operations/state/task-location.ts';
export type { RemoteKeywordTask, RemoteTask } from './client/remote-task.ts';
export type { SecurityOptions } from './client/security.ts';
export type { SendOptions } from './client/send.ts';
export { taskCatalog, taskClient, type TaskClient } from './client/task-client.ts';
export { Task, type ApplyOptions, type EagerApplyOptions, type TaskSignatureOptions } from './client/task.ts';
export {
  BackendError,
  BrokerConnectionError,
  CeleriacError,
  CircuitOpenError,
  ConfigError,
  ContentDisallowedError,
  DecodeError,
  EncodeError,
  ForbiddenError,
  IllegalStateError,
  InputError,
  IncompleteStreamError,
  InvalidSignatureError,
  InvalidTaskError,
  JobConflictError,
  JobNotFoundError,
  MaxRetriesExceededError,
  NotRegisteredError,
  SoftTimeLimitExceeded,
  TaskRevokedError,
  TimeLimitExceeded,
  TimeoutError,
  UnauthenticatedError,
  ValidationError,
  WorkerShutdownError,
  type HandledStep,
} from './errors.ts';
export type { ExchangeOptions, ExchangeType, QueueOptions } from './config/entries.ts';
export { createLogger, type Logger, type LogFields, type LogOptions } from './log.ts';
export type { Job, JobError, JobProgress } from './manager/job.ts';
export type { JobPage, JobQuery } from './manager/list.ts';
export { JobManager, type CreateJobOptions, type JobLogLine, type ResumeJobOptions } from './manager/manager.ts';
export type { JobStatus } from './features/jobs/store/format/status.ts';
export { PythonError, TaskError, type WireException } from './protocol/exceptions.ts';
export { loadPickle, type LoadPickleOptions } from './protocol/pickle/read.ts';
export { dumpPickle } from './protocol/pickle/write.ts';
export { Duration, TimeZone } from './protocol/values/durations-and-zones.ts';
export { registerType } from './protocol/serializers/json-types.ts';
export { jsonCodec, registerSerializer, type SerializerOptions } from './protocol/serializers/own-serializers.ts';
export { pythonDate, pythonTime, pythonUuid, type PythonValue } from './protocol/values/python-values.ts';
export { DateTime, Decimal } from './protocol/values/typed-values.ts';
export { valueSchemas } from './tasks/arguments/value-schemas.ts';
export { AsyncResult } from './results/async-result.ts';
export { GroupResult } from './results/group-result.ts';
export type { GetOptions, ResultBase, RevokeOptions } from './results/result-base.ts';
export { ResultSet } from './results/result-set.ts';
export type { ConnectOptions, Receiver, Signal, SignalPayload } from './signals/signal.ts';
export { signals, type WorkerInstance } from './signals/signals.ts';
export { currentTask, findCurrentTask, type RetryOptions, type TaskLogger } from './tasks/context/context.ts';
export type { BatchContext, BatchOptions } from './features/batches/typing.ts';
export { Checkpoint } from './features/jobs/run/journal/checkpoint.ts';
export { TaskContext } from './app/context.ts';
export { TaskHandler } from './app/task-handler.ts';
export type { Middleware } from './tasks/context/middleware.ts';
export type { TaskHooks, TaskOptions } from './tasks/options/options.ts';
export { circuitBreaker, type CircuitBreaker, type CircuitBreakerOptions } from './tasks/context/breaker.ts';
export type { CacheOptions } from './tasks/context/caching.ts';
export { BaseTask, CheckpointableTask, DatabaseTask, ResumableTask, type Session } from './app/job-handlers.ts';
export type { ThrottleOptions } from './tasks/context/throttle.ts';
export type { JobStep } from './features/jobs/store/format/journal-fields.ts';
export type { SentValue } from './features/jobs/store/lifecycle/job-values.ts';
export type { JobWaiting } from './features/jobs/store/format/job-waiting.ts';
export type { StepOptions } from './features/jobs/run/steps/step-retry.ts';
export type { WaitForOptions, WaitOptions } from './features/jobs/run/steps/step-work.ts';
export type { WaitingStep } from './protocol/waits.ts';
export type { CursorOptions, CursorResult, CursorSource } from './features/jobs/run/lists/process-cursor.ts';
export { inBatches, type ProcessOptions, type ProcessResult } from './features/jobs/run/lists/process-items.ts';
export { Ignore, Pause, Reject, Retry, type SnoozeOptions } from './tasks/outcome/predicates.ts';
export type { TaskRequest } from './tasks/outcome/request.ts';
export type { Received, RegisteredTypes } from './protocol/values/received.ts';
export { defineResource, type Resource } from './tasks/context/resources.ts';
// This empty re-export makes the compiler include types.ts, which provides 'celeriac/types'.
export type {} from './types.ts';
export { startWorker, type StartedWorker, type StartWorkerOptions } from './app/start-worker.ts';

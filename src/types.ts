/**
 * `celeriac/types` exports the supporting types that the public API refers to. Import them if you need their names.
 * TypeScript also needs them to emit declarations for modules that export celeriac objects.
 * @module
 */
export type { SearchProgress } from './broker/places/search.ts';
export type { Chunks, ItemMap } from './canvas/maps.ts';
export type { EndingAs, TakesResult } from './canvas/signature.ts';
export type { ArgumentType, CommandInfo, CommandKind } from './client/control/commands.ts';
export type { ConsumerOptions, PoolRestartOptions, RemoteRevokeOptions } from './client/control/control.ts';
export type { Control } from './app/control.ts';
export type { Inspect, InspectOptions } from './client/control/inspect.ts';
export type { BroadcastOptions, NodeReply } from './client/control/mailbox.ts';
export type {
  ByNode,
  CommandReply,
  QueueInfo,
  ScheduledInfo,
  TaskInfo,
  WorkerStats,
} from './client/control/replies.ts';
export type { ClientHandle } from './client/task-client.ts';
export type { AppEvents, EventHandlers, ReceiverOptions, TaskEvent } from './client/events.ts';
export type { PastTask, RerunReport, TaskHistory, TaskPage, TaskQuery } from './operations/history/history.ts';
export type { DepartedWorker } from './operations/history/departed-workers.ts';
export type { CountedPhrase } from './operations/base/counted-text.ts';
export type { Unknown, Workflow, WorkflowChord, WorkflowTask } from './operations/workflow/workflow-types.ts';
export type { Departure, UnfinishedTask } from './features/history/roster.ts';
export type { Rerun, RerunOptions } from './operations/rerun/rerun.ts';
export type { TaskFilter } from './features/history/query.ts';
export type { Gap } from './features/history/chunk.ts';
export type { MinuteCounts } from './features/history/counters.ts';
export type { Coverage } from './features/history/coverage.ts';
export type { FailureGroup } from './features/history/error-groups.ts';
export type { Rates } from './features/history/statistics/flow.ts';
export type { Period, QueuePeriod } from './features/history/statistics/periods.ts';
export type {
  QueueStatistics,
  QueueStatisticsQuery,
  QueueTrend,
} from './features/history/statistics/queue-statistics.ts';
export type {
  Figures,
  TaskStatistics,
  TaskStatisticsQuery,
  TaskStatisticsRow,
} from './features/history/statistics/task-statistics.ts';
export type { SuggestionQuery, Suggestions } from './features/history/suggestions.ts';
export type { StateReason } from './features/history/verdict.ts';
export type { ErrorOrigin, HistoryState, TaskFacts, TaskRecord, TaskStep } from './features/history/record.ts';
export type { PeriodicCall, PeriodicOptions } from './client/periodic.ts';
export type { ClientTask } from './client/task.ts';
export type {
  BeatEntry,
  BeatSchedule,
  DeliveryMode,
  PeriodicSchedule,
  Route,
  Router,
  TaskQueues,
  TaskRoutes,
} from './config/entries.ts';
export type { Config, Settings } from './config/config.ts';
export type { CredentialProvider, RedisCredentials } from './config/kinds.ts';
export type { LoadOptions } from './client/load-settings.ts';
export type { MonitoredTask } from './events/monitored-task.ts';
export type { MonitoredWorker } from './events/monitored-worker.ts';
export type { EventHandler, EventReceiver, ReceivedEvent } from './events/receiver.ts';
export type { ClusterState, ClusterStateOptions } from './events/state.ts';
export type { LogLevel, LogMethod, RootLogger } from './log.ts';
export type { PinoLogger } from './log/pino.ts';
export type { CustomLogger as UsersLogger } from './log/custom-logger.ts';
export type { WinstonLogger } from './log/winston.ts';
export type { JobCheckpoint, JobLogOptions } from './manager/manager.ts';
export type { ErrorClass } from './protocol/exceptions.ts';
export type { ResultTuple, TaskMeta } from './protocol/result-meta.ts';
export type { TaskHeaders } from './protocol/task-message.ts';
export type { SignalLogger } from './signals/signal.ts';
export type {
  AfterPublishPayload,
  BeatInstance,
  BeatPayload,
  BeforePublishPayload,
  FailurePayload,
  InternalErrorPayload,
  LoggerPayload,
  LoggingPayload,
  PostrunPayload,
  ProcessShutdownPayload,
  ReceivedPayload,
  RefusedMessage,
  RejectedPayload,
  RetryPayload,
  RevokedPayload,
  SignalRequest,
  RunPayload,
  ShuttingDownPayload,
  SuccessPayload,
  UnknownPayload,
  WorkerPayload,
  WorkerSetupPayload,
} from './signals/signals.ts';
export type { SentTask } from './tasks/context/context.ts';
export type { ErrorKind } from './tasks/outcome/failure.ts';
export type { DefineBatch } from './features/batches/typing.ts';
export type { RetryMessageOptions, RetryPlan } from './tasks/outcome/predicates.ts';
export type { CollectOptions } from './features/jobs/run/lists/item-results.ts';
export type {
  CollectedResult,
  CollectingOptions,
  Each,
  StatefulEach,
  StatefulOptions,
  StatefulResult,
} from './features/jobs/run/lists/process-items.ts';
export type { DeliveryInfo } from './tasks/outcome/request.ts';
export type { LimitOptions, PythonLock, UniqueOptions } from './tasks/options/feature-types.ts';
export type { ResourceLimits } from './tasks/options/resource-limits.ts';
export type { WireOptions } from './tasks/options/send-options.ts';
export type { StandardSchema } from './tasks/arguments/standard-schema.ts';
export type { AnyKwargs, DefineJob, DefineTask } from './tasks/options/typing.ts';
export type { PoolName } from './worker/pool/create.ts';
export type { StopMode } from './worker/worker.ts';
export type { TemporalDuration, TemporalInstant } from './util/values/temporal.ts';

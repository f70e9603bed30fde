/**
 * Celery's signals, named in camelCase, and their payload types. Counterpart: celery/signals.py, 5.6.3.
 *
 * As in Celery, signals are global to the process, so a module can connect receivers on import, before an app exists.
 * docs/reference/signals.md lists when each signal is sent and whether its receivers are awaited.
 */
import type { Config } from '../config/config.ts';
import type { Logger } from '../log.ts';
import type { TaskHeaders } from '../protocol/task-message.ts';
import type { TaskContext } from '../tasks/context/context.ts';
import type { Retry } from '../tasks/outcome/predicates.ts';
import type { TaskRequest } from '../tasks/outcome/request.ts';
import { Signal, type SignalPayload } from './signal.ts';

/** The worker API that is available to signal receivers. */
export interface WorkerInstance {
  /** The worker's node name, such as `celery@host`. */
  readonly nodename: string;
  /** Shuts the worker down. A warm shutdown waits for running tasks, and a cold one aborts them. */
  stop(mode?: 'warm' | 'cold'): Promise<void>;
}

/** The payload of `workerInit`, `workerReady`, `workerShutdown` and `heartbeatSent`. */
export interface WorkerPayload extends SignalPayload {
  /** The worker's node name. */
  readonly sender: string;
  /** The worker that sends the signal. */
  readonly instance: WorkerInstance;
}

/** The payload of `celerydAfterSetup`, sent before the worker starts to consume. */
export interface WorkerSetupPayload extends WorkerPayload {
  /** The worker's effective settings. */
  readonly conf: Config;
}

/** The payload of `workerShuttingDown`, sent as soon as the worker is asked to stop. */
export interface ShuttingDownPayload extends SignalPayload {
  /** The worker's node name. */
  readonly sender: string;
  /**
   * The process signal that triggered the shutdown, such as SIGTERM. Null if application code or a control command
   * triggered it.
   */
  readonly sig: string | null;
  /** `Warm` if running tasks may finish, or `Cold` if they are aborted. */
  readonly how: 'Warm' | 'Cold';
  /**
   * The code that Celery reports: 1 for SIGINT and for a cold shutdown, otherwise 0. The process may end with another
   * one: as in Celery, a cold shutdown by SIGQUIT ends with 0.
   */
  readonly exitcode: number;
}

/** The payload of `workerProcessShutdown`, sent in a pool's process or thread after its last task. */
export interface ProcessShutdownPayload extends SignalPayload {
  /** The id of the process that is ending. */
  readonly pid: number;
  /** Always 0, because only a process that stops in an orderly way sends this signal. */
  readonly exitcode: number;
}

/** The payload of `beforeTaskPublish`: a message that is about to be sent, and can still be changed. */
export interface BeforePublishPayload extends SignalPayload {
  /** The task's name. */
  readonly sender: string;
  /** The message body, `[args, kwargs, embed]`. Modify it in place to change the message. */
  readonly body: unknown[];
  /** The exchange to which the message is published. It is empty if the message goes directly to a queue. */
  readonly exchange: string;
  /** The routing key, which is usually the name of the queue. */
  readonly routingKey: string;
  /** The message headers, keyed by their wire names. Modify them in place to change the message. */
  readonly headers: Record<string, unknown>;
  /** The message properties, including `priority`. Modify them in place to change the message. */
  readonly properties: Record<string, unknown>;
}

/** The payload of `afterTaskPublish`: the message that has been sent. */
export type AfterPublishPayload = Omit<BeforePublishPayload, 'properties'>;

/** A task's message, as the signals without a run report it. Celery: the `request` of task_received and task_revoked. */
export interface SignalRequest extends TaskHeaders {
  /** The positional arguments of the call. */
  readonly args: readonly unknown[];
  /** The keyword arguments of the call. */
  readonly kwargs: Readonly<Record<string, unknown>>;
}

/** The payload of `taskReceived`: a task that has reached the worker and not yet started. */
export interface ReceivedPayload extends SignalPayload {
  /** The task's name. */
  readonly sender: string;
  /** The headers and the arguments of the task's message. */
  readonly request: SignalRequest;
}

/** The payload of `taskPrerun`: a run whose handler is about to be called. */
export interface RunPayload extends SignalPayload {
  /** The task's name. */
  readonly sender: string;
  /** The id of the task, as in `task.request.id`. */
  readonly taskId: string;
  /** The context of the running task, the same object that a bound task's handler receives. */
  readonly task: TaskContext;
  /** The positional arguments of the call. */
  readonly args: readonly unknown[];
  /** The keyword arguments of the call. */
  readonly kwargs: Readonly<Record<string, unknown>>;
}

/** The payload of `taskPostrun`: a run that has ended, with any outcome. */
export interface PostrunPayload extends RunPayload {
  /** The value that the handler returned or threw. */
  readonly retval: unknown;
  /** SUCCESS, FAILURE, RETRY, IGNORED, REJECTED, REVOKED or PAUSED. */
  readonly state: string;
}

/** The payload of `taskSuccess`, sent after the result is stored. */
export interface SuccessPayload extends SignalPayload {
  /** The task's name. */
  readonly sender: string;
  /** The id of the task, as in `task.request.id`. */
  readonly taskId: string;
  /** The context of the running task, the same object that a bound task's handler receives. */
  readonly task: TaskContext;
  /** The value that the task returned. */
  readonly result: unknown;
}

/** The payload of `taskFailure`, sent after a task has failed permanently. */
export interface FailurePayload extends SignalPayload {
  /** The task's name. */
  readonly sender: string;
  /** The id of the task, as in `task.request.id`. */
  readonly taskId: string;
  /**
   * The context of the running task, or null if it is no longer available, such as after a lost process or a hard time
   * limit.
   */
  readonly task: TaskContext | null;
  /** The value that the task threw. */
  readonly exception: unknown;
  /** The positional arguments of the call. */
  readonly args: readonly unknown[];
  /** The keyword arguments of the call. */
  readonly kwargs: Readonly<Record<string, unknown>>;
  /** The stack trace, including those of the error's causes, as stored in the result backend. */
  readonly traceback: string | null;
}

/** The payload of `taskRetry`, sent after the next attempt has been sent. */
export interface RetryPayload extends SignalPayload {
  /** The task's name. */
  readonly sender: string;
  /** The context of the running task, the same object that a bound task's handler receives. */
  readonly task: TaskContext;
  /** The request of the attempt that has ended. */
  readonly request: TaskRequest;
  /** The retry request. Its `exc` property is the error that caused the retry, if any. */
  readonly reason: Retry;
}

/** The payload of `taskRevoked`: a task that was revoked, cancelled or dropped as a duplicate, or has expired. */
export interface RevokedPayload extends SignalPayload {
  /** The task's name. */
  readonly sender: string;
  /** The headers and the arguments of the revoked task's message. */
  readonly request: SignalRequest;
  /** Why the task has ended. A cancel gives `revoked`, or `terminated` if it stops a run. `duplicate` comes from `unique`. */
  readonly reason: 'revoked' | 'terminated' | 'expired' | 'duplicate';
  /** True if the task was terminated while it was running. */
  readonly terminated: boolean;
  /** The number of the process signal that terminated the task, if any. */
  readonly signum: number | null;
  /** True if the task was discarded because its `expires` time had passed. */
  readonly expired: boolean;
}

/** A message that this worker rejected without running it. */
export interface RefusedMessage {
  /** The queue that the message came from. */
  readonly queue: string;
  /** The raw message envelope, as received. */
  readonly raw: string;
}

/** The payload of `taskRejected`: a message that cannot be decoded, is not accepted, or is not a task. */
export interface RejectedPayload extends SignalPayload {
  /** The message as it was received. */
  readonly message: RefusedMessage;
  /** The error that explains why the message was rejected. */
  readonly exc: unknown;
}

/** The payload of `taskUnknown`: a message for a task that this worker does not have. */
export interface UnknownPayload extends SignalPayload {
  /** The task's name. */
  readonly sender: string;
  /** The message as it was received. */
  readonly message: RefusedMessage;
  /** The error that says that the task is not registered. */
  readonly exc: Error;
  /** The unregistered task name. */
  readonly name: string;
  /** The task id in the message. */
  readonly id: string;
}

/** The payload of `taskInternalError`: a failure of the worker or of a hook, not of the task. */
export interface InternalErrorPayload extends SignalPayload {
  /** The task's name. */
  readonly sender: string;
  /** The id of the task, as in `task.request.id`. */
  readonly taskId: string;
  /** The positional arguments of the call. */
  readonly args: readonly unknown[];
  /** The keyword arguments of the call. */
  readonly kwargs: Readonly<Record<string, unknown>>;
  /** The error that occurred outside the task's handler. */
  readonly exception: unknown;
}

/** The beat API that is available to signal receivers. */
export interface BeatInstance {
  /** The scheduler's name, such as `celery.beat.PersistentScheduler`. */
  readonly scheduler: string;
  /** Shuts beat down, so that it sends no more tasks. */
  stop(): Promise<void>;
}

/** The payload of `beatInit` and `beatEmbeddedInit`, sent before beat sends its first task. */
export interface BeatPayload extends SignalPayload {
  /** Always `beat`. */
  readonly sender: 'beat';
  /** The beat that has started. */
  readonly instance: BeatInstance;
}

/** The payload of `setupLogging`: the log options, for a receiver that returns a logger of its own. */
export interface LoggingPayload extends SignalPayload {
  /** The log level name, such as `info`. */
  readonly loglevel: string;
  /** The path of the log file, or null for stderr. */
  readonly logfile: string | null;
  /** The log format template or `json`. Null means Celery's default format. */
  readonly format: string | null;
  /** True if log lines are colored. */
  readonly colorize: boolean;
}

/** The payload of `afterSetupLogger`: celeriac's own logger and its options. */
export interface LoggerPayload extends LoggingPayload {
  /** The logger that has been set up. */
  readonly logger: Logger;
}

/**
 * Celery's signals, to which you can connect functions. docs/reference/signals.md lists them.
 * @example
 * ```ts
 * import { signals } from 'celeriac';
 *
 * signals.taskFailure.connect(({ taskId, exception }) => console.error(taskId, exception));
 * ```
 */
export const signals = Object.freeze({
  /** Sent before a task message is published. Receivers may modify the message. Celery: before_task_publish. */
  beforeTaskPublish: new Signal<BeforePublishPayload>('beforeTaskPublish'),
  /** Sent after a task message has been written to Redis. Celery: after_task_publish. */
  afterTaskPublish: new Signal<AfterPublishPayload>('afterTaskPublish'),

  /** Sent when a worker receives a task that it will run, now or later. Celery: task_received. */
  taskReceived: new Signal<ReceivedPayload>('taskReceived'),
  /** Sent before the handler runs, in the task's context. Celery: task_prerun. */
  taskPrerun: new Signal<RunPayload>('taskPrerun'),
  /** Sent after the handler has run, regardless of the outcome. Celery: task_postrun. */
  taskPostrun: new Signal<PostrunPayload>('taskPostrun'),
  /** Sent when the handler has returned successfully. Celery: task_success. */
  taskSuccess: new Signal<SuccessPayload>('taskSuccess'),
  /** Sent when a task has failed and will not be retried. Celery: task_failure. */
  taskFailure: new Signal<FailurePayload>('taskFailure'),
  /** Sent when a task is going to be retried. Celery: task_retry. */
  taskRetry: new Signal<RetryPayload>('taskRetry'),
  /** Sent when a task is revoked, cancelled or dropped as a duplicate, or expires. Celery: task_revoked. */
  taskRevoked: new Signal<RevokedPayload>('taskRevoked'),
  /** Sent when a worker rejects an invalid message. Celery: task_rejected. */
  taskRejected: new Signal<RejectedPayload>('taskRejected'),
  /** Sent when a worker receives a task that is not registered. Celery: task_unknown. */
  taskUnknown: new Signal<UnknownPayload>('taskUnknown'),
  /** Sent when the worker hits an internal error while processing a task. Celery: task_internal_error. */
  taskInternalError: new Signal<InternalErrorPayload>('taskInternalError'),

  /** Sent before a worker starts. Celery: worker_init. */
  workerInit: new Signal<WorkerPayload>('workerInit'),
  /**
   * Sent after a worker is set up and before it starts consuming. Use it to inspect the configuration. Celery:
   * celeryd_after_setup.
   */
  celerydAfterSetup: new Signal<WorkerSetupPayload>('celerydAfterSetup'),
  /** Sent when a worker has started consuming. Celery: worker_ready. */
  workerReady: new Signal<WorkerPayload>('workerReady'),
  /** Sent when a worker begins to shut down. Celery: worker_shutting_down. */
  workerShuttingDown: new Signal<ShuttingDownPayload>('workerShuttingDown'),
  /** Sent when a worker has stopped, while the app's connections are still open. Celery: worker_shutdown. */
  workerShutdown: new Signal<WorkerPayload>('workerShutdown'),
  /** Sent before a pool creates a child process. Celery: worker_before_create_process. */
  workerBeforeCreateProcess: new Signal<SignalPayload>('workerBeforeCreateProcess'),
  /** Sent in each process that runs tasks, before its first task. Celery: worker_process_init. */
  workerProcessInit: new Signal<SignalPayload>('workerProcessInit'),
  /** Sent in each process that runs tasks, before it exits. Celery: worker_process_shutdown. */
  workerProcessShutdown: new Signal<ProcessShutdownPayload>('workerProcessShutdown'),
  /** Sent before each heartbeat event is published. Celery: heartbeat_sent. */
  heartbeatSent: new Signal<WorkerPayload>('heartbeatSent'),

  /** Sent before beat reads its schedule, whether it is standalone or embedded in a worker. Celery: beat_init. */
  beatInit: new Signal<BeatPayload>('beatInit'),
  /** Sent after `beatInit`, only if beat is embedded in a worker (`worker -B`). Celery: beat_embedded_init. */
  beatEmbeddedInit: new Signal<BeatPayload>('beatEmbeddedInit'),

  /**
   * Sent before logging is set up. A receiver can return a Logger to replace the default one. Celery: setup_logging.
   */
  setupLogging: new Signal<LoggingPayload>('setupLogging'),
  /** Sent after the logger has been set up. Celery: after_setup_logger. */
  afterSetupLogger: new Signal<LoggerPayload>('afterSetupLogger'),
});

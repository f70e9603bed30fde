/**
 * A request is a message accepted for execution, as task code sees it. It is plain data, so it can be sent between
 * processes. Timestamps keep the producer's original strings, because a retry resends them unchanged.
 * Counterpart: celery/app/task.py, Context (5.6.3).
 */
import { type ResultTuple } from '../../protocol/result-meta.ts';

/** A signature in the JSON form that messages contain. `src/canvas` parses it. */
export type RequestSignature = Readonly<Record<string, unknown>>;

export interface DeliveryInfo {
  readonly exchange: string;
  readonly routingKey: string;
  readonly priority: number | null;
  readonly redelivered: boolean;
}

export interface TaskRequest {
  readonly id: string;
  /** The task's registered name. */
  readonly task: string;
  readonly args: readonly unknown[];
  readonly kwargs: Readonly<Record<string, unknown>>;
  /** Number of retries before this run. It is 0 for the first attempt. */
  readonly retries: number;
  /** The earliest start time, in ISO 8601. */
  readonly eta: string | null;
  /** The latest start time, in ISO 8601. */
  readonly expires: string | null;
  /** The id of the first task in this task's workflow. */
  readonly rootId: string | null;
  /** The id of the task that sent this task. */
  readonly parentId: string | null;
  /** The id of the group or chord that this task belongs to. */
  readonly group: string | null;
  /** The task's index in its group or chord. */
  readonly groupIndex: number | null;
  /** The body of the chord, if this task is in a chord's header. */
  readonly chord: RequestSignature | null;
  /** The remaining tasks of the chain in reverse order: the last element runs next. */
  readonly chain: readonly RequestSignature[] | null;
  /** The signatures to call with the task's result. */
  readonly callbacks: readonly RequestSignature[] | null;
  /** The signatures to call if the task fails. */
  readonly errbacks: readonly RequestSignature[] | null;
  /** An alternative name for the task in events and logs. */
  readonly shadow: string | null;
  /** Hard time limit in seconds. */
  readonly timeLimit: number | null;
  /** Soft time limit in seconds. */
  readonly softTimeLimit: number | null;
  /** The message's `ignore_result` value. If it is null, the task's own option applies. */
  readonly ignoreResult: boolean | null;
  /** The sender of the message: `gen<pid>@<host>`. */
  readonly origin: string | null;
  readonly argsrepr: string | null;
  readonly kwargsrepr: string | null;
  readonly correlationId: string | null;
  readonly replyTo: string | null;
  /** The custom headers of the message, without Celery's protocol headers. */
  readonly headers: Readonly<Record<string, unknown>>;
  /** The raw properties of the message. */
  readonly properties: Readonly<Record<string, unknown>>;
  readonly deliveryInfo: DeliveryInfo;
  /** True if the message was previously delivered to a worker that did not finish it. */
  readonly redelivered: boolean;
  readonly replacedTaskNesting: number;
  readonly stamps: Readonly<Record<string, unknown>>;
  readonly stampedHeaders: readonly string[] | null;
  /** The node name of the worker that runs the task. */
  readonly hostname: string | null;
  /** True if the task runs locally through `apply()`, without a message. */
  readonly isEager: boolean;
  /** True if the task was called as a function (`task.run(...)`), without a message or a worker. */
  readonly calledDirectly: boolean;
  /** The tasks that this run has sent so far, or undefined until it sends one. */
  children?: ResultTuple[];
}

/** Creates a request with defaults for all omitted fields. Used for eager runs, direct calls and tests. */
export function createRequest(fields: Pick<TaskRequest, 'id' | 'task'> & Partial<TaskRequest>): TaskRequest {
  return {
    args: [],
    kwargs: {},
    retries: 0,
    eta: null,
    expires: null,
    rootId: fields.id,
    parentId: null,
    group: null,
    groupIndex: null,
    chord: null,
    chain: null,
    callbacks: null,
    errbacks: null,
    shadow: null,
    timeLimit: null,
    softTimeLimit: null,
    ignoreResult: null,
    origin: null,
    argsrepr: null,
    kwargsrepr: null,
    correlationId: fields.id,
    replyTo: null,
    headers: {},
    properties: {},
    deliveryInfo: { exchange: '', routingKey: '', priority: null, redelivered: false },
    redelivered: false,
    replacedTaskNesting: 0,
    stamps: {},
    stampedHeaders: null,
    hostname: null,
    isEager: false,
    calledDirectly: false,
    ...fields,
  };
}

/**
 * One message accepted for execution, from its receipt to its settlement. Counterpart: celery/worker/request.py
 * Request, 5.6.3. The life of a request:
 *
 *   received -> gates -> waits for a slot -> gates -> running -> settled     (consumer/gates.ts, consumer/dispatcher.ts)
 *                 \-> ended, parked or put in a line                         (settling/settle.ts)
 */
import type { Delivery } from '../../broker/holding/delivery.ts';
import type { LogFields } from '../../log.ts';
import { readCrashes, type Crashes } from '../../protocol/crashes.ts';
import type { MessageRecord } from '../../jobs/record.ts';
import {
  joinedHeaders,
  type TaskBody,
  type TaskEmbed,
  type TaskHeaders,
  type WireSignature,
} from '../../protocol/task-message.ts';
import { taskLogFields } from '../../tasks/outcome/task-logger.ts';
import type { DeliveryInfo, TaskRequest } from '../../tasks/outcome/request.ts';
import type { End } from './end.ts';
import { deliveryInfoOf, taskRequestOf, type OpenedEnvelope } from './task-request.ts';
import type { TaskType } from './task-type.ts';

export class Request {
  readonly type: TaskType;
  readonly delivery: Delivery;
  readonly envelope: OpenedEnvelope;
  headers: TaskHeaders;
  body: TaskBody;
  /** Unix time in milliseconds before which the task must not start; null: it has no ETA. */
  readonly etaMs: number | null;
  /** Unix time in milliseconds after which the task must not start; null: it does not expire. */
  readonly expiresAtMs: number | null;
  readonly hostname: string;
  /** Its signal tells the task to end. Node.js makes the signal only when somebody asks for it. */
  readonly controller = new AbortController();
  /** How many of the gates before the slot it has entered. */
  gatesPassed = 0;
  /** It was revoked while this worker had it, or is a cancelled job. This outlasts the worker's memory of revokes. */
  isRevoked = false;
  /** Other workers freed its place in a limit while it ran, so its signal was aborted. */
  hasLostLimit = false;
  /** Set when `Settlement.settle` begins. */
  end: End | null = null;
  /** `Keepers.left` was called. */
  hasLeft = false;
  /** Resolves when the handler has returned. Only set by pools that cannot end a handler by force. */
  handlerEnded: Promise<unknown> | null = null;
  /** The same as `handlerEnded`, if the run was ended by its hard time limit or by `terminate` while the handler went on. */
  overrun: Promise<unknown> | null = null;
  isAcknowledged = false;
  /** The early acknowledgement that its start waits for; null: none, or it has started. */
  acknowledging: Promise<boolean> | null = null;
  /** The message's record of processes that died with it; null: none did. */
  readonly crashes: Crashes | null;
  /** The task has killed its process too often, so its message becomes a dead letter. */
  isPoison = false;
  /** The run continues another task's work: headers and body are not those of the message. */
  isAdopted = false;
  /** Of a resumed job: the jobs that get its outcome too, the latest first. Null for any other task. */
  continues: readonly string[] | null = null;
  /** The pool runs it, and the outcome still counts. */
  isRunning = false;
  /** The number of the process signal that terminated it; null: it was not terminated. */
  signum: number | null = null;
  /** The message is acknowledged after the run. The task type says so; for a job, `jobsAckLate`. */
  acksLate: boolean;
  /** Unix time in milliseconds when it began to wait for a slot; 0 where nobody measures that. */
  receivedAtMs = 0;
  /** Unix time in seconds when it got a slot; null before. */
  startedAt: number | null = null;
  /** The error that failed the task after its run, such as a result that cannot be stored. */
  lateError: unknown;
  /** The process that runs it; null before. */
  workerPid: number | null = null;

  constructor(
    fields: Pick<Request, 'type' | 'delivery' | 'envelope' | 'headers' | 'body' | 'etaMs' | 'expiresAtMs' | 'hostname'>,
  ) {
    this.type = fields.type;
    this.acksLate = fields.type.acksLate;
    this.delivery = fields.delivery;
    this.envelope = { properties: fields.envelope.properties };
    this.crashes = readCrashes(fields.envelope.properties);
    this.headers = fields.headers;
    this.body = fields.body;
    this.etaMs = fields.etaMs;
    this.expiresAtMs = fields.expiresAtMs;
    this.hostname = fields.hostname;
  }

  get id(): string {
    return this.headers.id;
  }

  /** The name that monitors and logs show. */
  get name(): string {
    return this.headers.shadow ?? this.headers.task;
  }

  /** Fields for the log lines that this request causes. */
  get logFields(): LogFields {
    return taskLogFields(this.headers, this.trace);
  }

  /** The headers that name the span of the run; before it has ended, or if it was not traced, those of the message. */
  get trace(): Readonly<Record<string, unknown>> {
    const { end, headers } = this;
    return (end !== null && 'trace' in end ? end.trace : undefined) ?? joinedHeaders(headers.custom);
  }

  get args(): readonly unknown[] {
    return this.body.args;
  }

  get kwargs(): Readonly<Record<string, unknown>> {
    return this.body.kwargs;
  }

  /** The message's own header wins over the task type's option. Celery: Request.ignore_result. */
  get ignoresResult(): boolean {
    return this.headers.ignoreResult ?? this.type.ignoreResult;
  }

  get deliveryInfo(): DeliveryInfo {
    return deliveryInfoOf(this.envelope, this.delivery.queue);
  }

  /** Takes over what was to follow another task, whose work this one continues. */
  adopt({ callbacks, errbacks, chain, chord, groupId, groupIndex, rootId, parentId }: MessageRecord): void {
    const { embed } = this.body;
    this.body = {
      ...this.body,
      embed: {
        callbacks: joined(embed.callbacks, callbacks),
        errbacks: joined(embed.errbacks, errbacks),
        chain: embed.chain ?? (chain as TaskEmbed['chain']),
        chord: embed.chord ?? (chord as TaskEmbed['chord']),
      },
    };
    this.isAdopted = true;
    this.headers = { ...this.headers, group: groupId, groupIndex, rootId: rootId ?? this.headers.rootId, parentId };
  }

  /** Replaces the arguments that came with the message. */
  replaceArguments({ args, kwargs }: Pick<TaskBody, 'args' | 'kwargs'>): void {
    this.body = { ...this.body, args, kwargs };
    this.isAdopted = true;
  }

  get isExpired(): boolean {
    return this.expiresAtMs !== null && Date.now() > this.expiresAtMs;
  }

  /** Its ETA is ahead. Redis' clock decides for a parked message, or a slow clock here would park it again and again. */
  get isForLater(): boolean {
    return this.etaMs !== null && !this.delivery.isDue && this.etaMs > Date.now();
  }

  /** As task code sees it. */
  toTaskRequest(): TaskRequest {
    return taskRequestOf(this, this.hostname, this.delivery.queue);
  }
}

function joined(own: WireSignature[] | null, adopted: readonly unknown[] | null): WireSignature[] | null {
  return adopted === null ? own : [...(own ?? []), ...(adopted as WireSignature[])];
}

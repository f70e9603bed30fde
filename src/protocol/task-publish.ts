/**
 * Builds protocol 2 task messages with exactly the headers that Celery's own producers send.
 * Counterparts: as_task_v2 in celery/app/amqp.py and the expiration of send_task in celery/app/base.py, 5.6.3.
 */
import { EncodeError } from '../errors.ts';
import { isObjectNotArray } from '../util/values/objects.ts';
import { checkedOptions } from './call-options.ts';
import { isoformat, parseIso8601 } from './values/iso8601.ts';
import { Tuple } from './values/python-repr.ts';
import { saferepr } from './values/saferepr.ts';
import { idToWrite } from './typed-ids.ts';
import { dateIsoformat } from './values/typed-values.ts';
import { forwarded } from './forwarding.ts';

export interface TaskMessageInput {
  id: string;
  task: string;
  args?: readonly unknown[];
  /**
   * If true, `argsrepr` shows the arguments as a Python list instead of a tuple. The message body is unaffected.
   * @defaultValue false
   */
  argsAsList?: boolean;
  kwargs?: Readonly<Record<string, unknown>>;
  /** Delay in seconds from `nowMs`. It takes precedence over `eta`, and 0 means no countdown. */
  countdown?: number | null;
  /** Earliest start time. An ISO 8601 string is sent unchanged. */
  eta?: Date | string | null;
  /** Expiration time, as seconds from `nowMs`, a `Date`, or an ISO 8601 string that is sent unchanged. */
  expires?: number | Date | string | null;
  groupId?: string | null;
  groupIndex?: number | null;
  /** Number of times that the task has been retried so far. @defaultValue 0 */
  retries?: number;
  /** Hard and soft time limits, in seconds. */
  timeLimit?: number | null;
  softTimeLimit?: number | null;
  /** Id of the first task in the workflow. @defaultValue the task's own id */
  rootId?: string | null;
  parentId?: string | null;
  shadow?: string | null;
  /** If set, `argsrepr` and `kwargsrepr` replace the generated display form of the arguments in logs and events. */
  argsrepr?: string | null;
  kwargsrepr?: string | null;
  /** Maximum nesting depth shown in `argsrepr` and `kwargsrepr`. Null or 0 means no limit. @defaultValue 3 */
  reprLevels?: number | null;
  /** Node name of the sending process. See `anonNodename`. */
  origin: string;
  /** Whether to skip storing the result. If null, the task's own option on the worker applies. @defaultValue false */
  ignoreResult?: boolean | null;
  /** Number of times that the original task has been replaced with `replace()`. @defaultValue 0 */
  replacedTaskNesting?: number;
  /** Names of the message's stamps, or null if it has none. */
  stampedHeaders?: readonly string[] | null;
  /** Values of the stamps, one for each name in `stampedHeaders`. */
  stamps?: Readonly<Record<string, unknown>>;
  callbacks?: readonly unknown[] | null;
  errbacks?: readonly unknown[] | null;
  /** The remaining tasks of the chain in reverse order, so the next task is the last element. */
  chain?: readonly unknown[] | null;
  chord?: unknown;
  /** Custom headers. They override standard headers of the same name. */
  headers?: Readonly<Record<string, unknown>>;
  /** Value of the `reply_to` message property. @defaultValue '' */
  replyTo?: string;
  /** Additional message properties, such as `app_id`, `message_id` or the origin of a retry. */
  properties?: Readonly<Record<string, unknown>>;
  /** AMQP delivery mode: 2 is persistent and 1 is transient. It has no effect on Redis. @defaultValue 2 */
  deliveryMode?: number;
  /** The current time in Unix milliseconds. @defaultValue now */
  nowMs?: number;
}

export interface TaskMessage {
  headers: Record<string, unknown>;
  /** The body `[args, kwargs, embed]`, not yet serialized. */
  body: unknown[];
  /**
   * Message properties. The producer later adds `delivery_info`, `priority`, `body_encoding` and `delivery_tag`, in
   * that order.
   */
  properties: Record<string, unknown>;
}

/**
 * Builds the headers, body and properties of a task message.
 * @throws TypeError if `id`, `args` or `kwargs` has the wrong type.
 * @throws EncodeError if an option has a value that no worker could read.
 */
export function buildTaskMessage(given: TaskMessageInput): TaskMessage {
  const input = checkedOptions(given);
  const { id, stampedHeaders = null, nowMs = Date.now() } = input;
  const args = input.args ?? [];
  const kwargs = input.kwargs ?? {};
  if (typeof (id as unknown) !== 'string') throw new TypeError(`a task id must be a string, not ${saferepr(id)}`);
  // These two error messages are the same as Celery's.
  if (!Array.isArray(args)) throw new TypeError('task args must be a list or tuple');
  if (!isObjectNotArray(kwargs)) throw new TypeError('task keyword arguments must be a mapping');
  // Choose how the `argsrepr` header shows the arguments: as a Python list, `[1, 2]`, or as a tuple, `(1, 2)`. Empty
  // arguments are always `()`, because Celery replaces an empty list with an empty tuple.
  const argsShown = input.argsAsList === true && args.length > 0 ? args : new Tuple(args);
  const countdown = input.countdown ?? 0;
  const eta = countdown === 0 ? timeString(input.eta) : after(nowMs, countdown, 'countdown');
  const expires =
    typeof input.expires === 'number' ? after(nowMs, input.expires, 'expires') : timeString(input.expires);

  const idAsReceived = idToWrite(id);
  const headers: Record<string, unknown> = {
    lang: 'js',
    task: input.task,
    id: idAsReceived,
    shadow: input.shadow ?? null,
    eta,
    expires,
    group: input.groupId ?? null,
    group_index: input.groupIndex ?? null,
    retries: input.retries ?? 0,
    timelimit: [input.timeLimit ?? null, input.softTimeLimit ?? null],
    root_id: input.rootId || id,
    parent_id: input.parentId ?? null,
    argsrepr: input.argsrepr ?? saferepr(argsShown, undefined, input.reprLevels),
    kwargsrepr: input.kwargsrepr ?? saferepr(kwargs, undefined, input.reprLevels),
    origin: input.origin,
    ignore_result: input.ignoreResult === undefined ? false : input.ignoreResult,
    replaced_task_nesting: input.replacedTaskNesting ?? 0,
    stamped_headers: stampedHeaders,
    stamps: stampsOf(stampedHeaders, input.stamps ?? {}),
    ...input.headers,
  };

  const properties: Record<string, unknown> = {
    correlation_id: idAsReceived,
    reply_to: input.replyTo ?? '',
    ...input.properties,
    delivery_mode: input.deliveryMode ?? 2,
  };
  const expiration = expirationOf(input.expires, expires, nowMs);
  if (expiration !== null) properties['expiration'] = expiration;

  const { callbacks = null, errbacks = null, chain = null, chord = null } = input;
  const embed = {
    callbacks: forwarded(callbacks),
    errbacks: forwarded(errbacks),
    chain: forwarded(chain),
    chord: forwarded(chord),
  };
  return { headers, body: [args, kwargs, embed], properties };
}

function stampsOf(names: readonly string[] | null, stamps: Readonly<Record<string, unknown>>): Record<string, unknown> {
  return Object.fromEntries((names ?? []).map((name) => [name, Object.hasOwn(stamps, name) ? stamps[name] : null]));
}

function after(nowMs: number, seconds: number, what: string): string {
  try {
    return isoformat(nowMs + seconds * 1000);
  } catch (cause) {
    throw new EncodeError(`${what} is out of range: ${String(seconds)} seconds`, { cause });
  }
}

function timeString(time: Date | string | null | undefined): string | null {
  return time instanceof Date ? dateIsoformat(time) : (time ?? null);
}

/**
 * Returns the `expiration` property: the whole milliseconds until the task expires, as a string, or "0" if it already
 * has. A time without an offset is read as UTC.
 */
function expirationOf(given: TaskMessageInput['expires'], expires: string | null, nowMs: number): string | null {
  if (typeof given === 'number') return wholeMs(given * 1000);
  const instant = expires === null ? null : parseIso8601(expires);
  return instant === null ? null : wholeMs(instant.epochMs - nowMs);
}

function wholeMs(ms: number): string {
  return String(Math.max(0, Math.trunc(ms)));
}

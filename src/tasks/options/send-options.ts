/**
 * Options for sending a task: Celery's `apply_async` options in camelCase, and their conversion to and from the
 * snake_case names in a signature's `options`. Counterpart: the parameters of Celery.send_task, celery/app/base.py,
 * 5.6.3.
 */
import { setOwn } from '../../protocol/values/own-property.ts';
import { nearestOption } from '../../util/values/nearest.ts';
import { snakeCase } from '../../util/values/snake-case.ts';
import { bullmqHint } from './bullmq-names.ts';
import { isPlainObject, listOf } from '../../util/values/objects.ts';
import { withPlainTimes, type TemporalDuration, type TemporalInstant } from '../../util/values/temporal.ts';

/** Options for sending a task. An omitted option falls back to the task's options and then to the app's settings. */
export interface SendOptions {
  /** The positional arguments for the task's handler. */
  readonly args?: readonly unknown[];
  /** The keyword arguments, which are matched to the handler's parameters by name. */
  readonly kwargs?: Readonly<Record<string, unknown>>;
  /** Delay in seconds before the task may start. Unless it is 0, it takes precedence over `eta`. */
  readonly countdown?: number | TemporalDuration;
  /** The earliest time at which the task may start. */
  readonly eta?: Date | TemporalInstant | string;
  /**
   * Debounces calls with the same key: only the last one runs. It is due `wait` seconds after it was made but at most
   * `maxWait` seconds after the first call. All these calls share one task id. A signature refuses this option.
   */
  readonly debounce?: {
    readonly key: string | number;
    readonly wait: number;
    readonly maxWait?: number;
  };
  /** Discard the task if it has not started within this many seconds or by this time. */
  readonly expires?: number | TemporalDuration | Date | TemporalInstant | string | null;
  /** The target queue. It must be in `task_queues`, unless missing queues are created automatically. */
  readonly queue?: string;
  /** The exchange to publish to, together with `routingKey`, regardless of the queue. */
  readonly exchange?: string;
  /** The key by which the exchange selects the queues. */
  readonly routingKey?: string;
  /**
   * 1 (transient) or 2 (persistent). It is only copied into the message, because Redis stores all messages the same
   * way.
   */
  readonly deliveryMode?: number | 'transient' | 'persistent';
  /** Message priority. On Redis, 0 is the highest. */
  readonly priority?: number;
  /** The id for the task. @defaultValue a random UUID */
  readonly taskId?: string;
  /** The format of the message body, such as `json` or `msgpack`. */
  readonly serializer?: string;
  /** The method that compresses the message body, such as `gzip`. */
  readonly compression?: string;
  /** Hard time limit in seconds. */
  readonly timeLimit?: number;
  /** Soft time limit in seconds. */
  readonly softTimeLimit?: number;
  /** If true, the worker does not store the task's result. */
  readonly ignoreResult?: boolean;
  /** Custom headers, which the task reads from `task.request.headers`. */
  readonly headers?: Readonly<Record<string, unknown>>;
  /** A name to show instead of the task's name in logs and events. */
  readonly shadow?: string;
  /** Number of retries that the task counts as already used. @defaultValue 0 */
  readonly retries?: number;
  /** One or more signatures to call with the task's result. */
  readonly link?: unknown;
  /** One or more signatures to call if the task fails. */
  readonly linkError?: unknown;
  /** The remaining tasks of the chain in reverse order: the last element runs next. */
  readonly chain?: readonly unknown[];
  /** The body of the chord, if this task is in a chord's header. */
  readonly chord?: unknown;
  /** The id of the group or chord that the task belongs to. */
  readonly groupId?: string;
  /** The task's index in its group or chord. */
  readonly groupIndex?: number;
  /** The id of the first task of the workflow. */
  readonly rootId?: string;
  /** The id of the task that sent this one. */
  readonly parentId?: string;
  /** The id of the client that waits for the result, which Celery's `rpc` backend replies to. */
  readonly replyTo?: string;
  /** Number of times the task has been replaced with `task.replace()`. */
  readonly replacedTaskNesting?: number;
  /** The names of the stamps. Their values are in `stamps`. */
  readonly stampedHeaders?: readonly string[];
  /** The values of the stamps by name. Stamps label the tasks of a canvas, for example to revoke them together. */
  readonly stamps?: Readonly<Record<string, unknown>>;
  /** If false, the task is not recorded as a child of the task that sends it. @defaultValue true */
  readonly addToParent?: boolean;
  /** Route the message as if the task had this name. */
  readonly routeName?: string;
  /** Display the arguments as a Python list instead of a tuple. The message body is the same either way. */
  readonly argsAsList?: boolean;
  /** The text that logs and events show in place of the positional arguments, for example to hide a secret. */
  readonly argsrepr?: string;
  /** The text that logs and events show in place of the keyword arguments. */
  readonly kwargsrepr?: string;
  /** Additional message properties, such as `app_id` and `message_id`. */
  readonly properties?: Readonly<Record<string, unknown>>;
}

/** Send options with Celery's snake_case names. Stamps and message properties are top-level keys of the same object. */
export type WireOptions = Record<string, unknown>;

/** Options whose name in a signature is the snake_case form of the same name. */
const NAMES = [
  'countdown',
  'eta',
  'expires',
  'queue',
  'exchange',
  'routingKey',
  'deliveryMode',
  'priority',
  'taskId',
  'serializer',
  'compression',
  'timeLimit',
  'softTimeLimit',
  'ignoreResult',
  'headers',
  'shadow',
  'retries',
  'link',
  'linkError',
  'chain',
  'chord',
  'groupId',
  'groupIndex',
  'rootId',
  'parentId',
  'replyTo',
  'replacedTaskNesting',
  'stampedHeaders',
  'addToParent',
  'routeName',
  'argsrepr',
  'kwargsrepr',
] as const satisfies readonly (keyof SendOptions)[];

const wireNames = new Map<string, string>(NAMES.map((name) => [name, snakeCase(name)]));
const names = new Map<string, (typeof NAMES)[number]>(NAMES.map((name) => [snakeCase(name), name]));

/**
 * Options of Celery's `apply_async` that do not affect the message, such as connections, publish retries and classes.
 * They are accepted and ignored.
 */
const NOT_SENT: ReadonlySet<string> = new Set([
  'app',
  'connection',
  'immediate',
  'mandatory',
  'producer',
  'publisher',
  'result_cls',
  'retry',
  'retry_policy',
  'router',
  'task_type',
]);

const OWN_NAMES: readonly string[] = [...NAMES, 'args', 'kwargs', 'stamps', 'properties'];
const KNOWN: ReadonlySet<string> = new Set([...OWN_NAMES, ...NOT_SENT, 'argsAsList', 'debounce']);

/**
 * Converts send options to the snake_case form that a signature stores. Stamps and properties become top-level keys.
 *
 * @throws TypeError for an unknown option.
 */
export function toWireOptions(options: Omit<SendOptions, 'args' | 'kwargs'>): WireOptions {
  const wire: WireOptions = {};
  const { stampedHeaders, stamps = {}, properties = {}, ...rest } = withPlainTimes(options);
  for (const [name, value] of Object.entries(rest)) {
    if (value === undefined) continue;
    const wireName = wireNames.get(name) ?? (names.has(name) || NOT_SENT.has(name) ? name : undefined);
    if (wireName === undefined) throw unknownOption(name);
    wire[wireName] = value;
  }
  for (const [name, value] of [...Object.entries(properties), ...Object.entries(stamps)]) setOwn(wire, name, value);
  const stampNames = stampedHeaders ?? Object.keys(stamps);
  if (stampedHeaders !== undefined || stampNames.length > 0) wire['stamped_headers'] = [...stampNames];
  return wire;
}

/** Like `toWireOptions`, for options that may already have their wire form. Stamps and unknown keys keep their names. */
export function withWireNames(given: WireOptions): WireOptions {
  const options = withPlainTimes(given);
  const isSendName = (name: string): boolean =>
    (name === 'stamps' || name === 'properties'
      ? isPlainObject(options[name])
      : wireNames.has(name) && !names.has(name)) && !listOf(options['stamped_headers']).includes(name);
  if (!Object.keys(options).some(isSendName)) return options;
  const entries = Object.entries(options);
  return {
    ...toWireOptions(Object.fromEntries(entries.filter(([name]) => isSendName(name)))),
    ...Object.fromEntries(entries.filter(([name]) => !isSendName(name))),
  };
}

/** @throws TypeError for an unknown option, which would otherwise be silently ignored. */
export function rejectUnknownOptions(options: SendOptions): void {
  for (const name of Object.keys(options)) if (!KNOWN.has(name)) throw unknownOption(name);
}

function unknownOption(name: string): TypeError {
  // An option named '0' is an array index: the caller passed an array instead of an options object, as in Python's
  // `apply_async([2, 2])`.
  if (name === '0')
    return new TypeError('arguments and options are one object, such as { args: [2, 2], countdown: 10 }');
  // The nearest name would be `retries`, which uses retries up instead of allowing them.
  if (/^max_?retr(?:y|ies)$/iu.test(name))
    return new TypeError(`unknown option "${name}" (maxRetries is an option of the task: set it in app.task())`);
  if (name === 'debounce')
    return new TypeError("a signature or canvas cannot be debounced: pass debounce to the task's own applyAsync()");
  const nearest = names.get(name) ?? nearestOption(name, OWN_NAMES);
  const hint = bullmqHint(name, 'call') || (nearest === null ? '' : ` (did you mean "${nearest}"?)`);
  return new TypeError(`unknown option "${name}"${hint}`);
}

/**
 * Converts a signature's options to the client's send options. Keys that Celery does not define become message
 * properties.
 */
export function fromWireOptions(wire: Readonly<WireOptions>): SendOptions {
  const options: Record<string, unknown> = {};
  const stampedHeaders = Array.isArray(wire['stamped_headers']) ? (wire['stamped_headers'] as unknown[]) : [];
  let stamps: Record<string, unknown> | undefined;
  let properties: Record<string, unknown> | undefined;
  for (const wireName of Object.keys(wire)) {
    const value = wire[wireName];
    if (value === undefined || value === null || NOT_SENT.has(wireName)) continue;
    if (stampedHeaders.includes(wireName)) setOwn((stamps ??= {}), wireName, value);
    else {
      const name = names.get(wireName);
      if (name !== undefined) options[name] = value;
      else setOwn((properties ??= {}), wireName, value);
    }
  }
  if (stamps !== undefined) options['stamps'] = stamps;
  if (properties !== undefined) options['properties'] = properties;
  return options;
}

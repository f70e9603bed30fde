/**
 * How a task is sent: Celery's `apply_async` options in camelCase, and under Celery's own names as they stand in a
 * signature's `options`. Counterpart: the parameters of Celery.send_task, celery/app/base.py, 5.6.3.
 */
import { setOwn } from '../../protocol/values/own-property.ts';
import { nearestName } from '../../util/values/nearest.ts';
import { snakeCase } from '../../util/values/snake-case.ts';
import { nameHere } from './bullmq-names.ts';

/** Options of a call. Left out: what the task, then the app's settings say. */
export interface SendOptions {
  readonly args?: readonly unknown[];
  readonly kwargs?: Readonly<Record<string, unknown>>;
  /** Seconds until it may start. */
  readonly countdown?: number;
  /** The moment it may start. */
  readonly eta?: Date | string;
  /**
   * Of the calls under one key only the last runs, `wait` seconds after it was made, and at most `maxWait` seconds after the
   * first. All have one id.
   */
  readonly debounce?: {
    readonly key: string | number;
    readonly wait: number;
    readonly maxWait?: number;
  };
  /** Seconds, or the moment, after which it must not start any more. */
  readonly expires?: number | Date | string | null;
  /** A queue of `task_queues`, or any name where missing queues may be made. */
  readonly queue?: string;
  /** With `routingKey`: an exchange to publish through, whatever the queue. */
  readonly exchange?: string;
  readonly routingKey?: string;
  /** 1 transient, 2 persistent; only told on, Redis keeps all messages alike. */
  readonly deliveryMode?: number | 'transient' | 'persistent';
  /** 0 is served first on Redis. */
  readonly priority?: number;
  readonly taskId?: string;
  readonly serializer?: string;
  readonly compression?: string;
  /** Seconds; hard limit. */
  readonly timeLimit?: number;
  /** Seconds. */
  readonly softTimeLimit?: number;
  readonly ignoreResult?: boolean;
  readonly headers?: Readonly<Record<string, unknown>>;
  readonly shadow?: string;
  readonly retries?: number;
  /** What is to run with the result: signatures, or one. */
  readonly link?: unknown;
  /** What is to run when it fails: signatures, or one. */
  readonly linkError?: unknown;
  /** What follows, in reverse: the next task is the last element. */
  readonly chain?: readonly unknown[];
  /** The body of the chord whose header it belongs to. */
  readonly chord?: unknown;
  readonly groupId?: string;
  readonly groupIndex?: number;
  readonly rootId?: string;
  readonly parentId?: string;
  readonly replyTo?: string;
  /** How often the task was replaced by another one. */
  readonly replacedTaskNesting?: number;
  /** Names of stamps; their values are in `stamps`. */
  readonly stampedHeaders?: readonly string[];
  readonly stamps?: Readonly<Record<string, unknown>>;
  /** False: the task that sends it does not count it among its children. @defaultValue true */
  readonly addToParent?: boolean;
  /** Routed as a task of this name would be. */
  readonly routeName?: string;
  /** Show the arguments as Python's list rather than its tuple; they are the same on the wire. */
  readonly argsAsList?: boolean;
  readonly argsrepr?: string;
  readonly kwargsrepr?: string;
  /** Further message properties: app_id, message_id ... */
  readonly properties?: Readonly<Record<string, unknown>>;
}

/** Options under their wire names, stamps and message properties among them. */
export type WireOptions = Record<string, unknown>;

/** Options that go by the same name in a signature, but for the underscores. */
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

/** What Celery's own `apply_async` takes and no message shows: connections, retries of publishing, classes. */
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
 * Options as a signature keeps them. Stamps stand beside the others, under their own names.
 *
 * @throws TypeError for an option that is none.
 */
export function toWireOptions(options: Omit<SendOptions, 'args' | 'kwargs'>): WireOptions {
  const wire: WireOptions = {};
  const { stampedHeaders, stamps = {}, properties = {}, ...rest } = options;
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

/** @throws TypeError for an option that is none: the task would be sent as if nobody had asked for anything. */
export function refuseUnknownOptions(options: SendOptions): void {
  for (const name of Object.keys(options)) if (!KNOWN.has(name)) throw unknownOption(name);
}

function unknownOption(name: string): TypeError {
  // A list was given. Python takes the arguments first.
  if (name === '0')
    return new TypeError('arguments and options are one object, such as { args: [2, 2], countdown: 10 }');
  const nearest = names.get(name) ?? nearestName(name, OWN_NAMES);
  const hint = nameHere(name, 'call') || (nearest === null ? '' : ` (did you mean "${nearest}"?)`);
  return new TypeError(`unknown option "${name}"${hint}`);
}

/** Options as the client takes them, of those a signature keeps. What Celery does not know becomes a message property. */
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

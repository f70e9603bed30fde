/**
 * Types for the structured settings `task_routes`, `task_queues` and `beat_schedule`. Their values may also come from
 * files, so they are validated at runtime in client/routes.ts, broker/routing/queues.ts and beat/entries.ts.
 */
import type { TemporalDuration } from '../util/values/temporal.ts';

type SnakeCase<Name extends string> = Name extends `${infer First}${infer Rest}`
  ? `${First extends Lowercase<First> ? First : `_${Lowercase<First>}`}${SnakeCase<Rest>}`
  : Name;

/** Accepts each field under its camelCase name or Celery's snake_case name, such as `routingKey` or `routing_key`. */
type EitherCase<T> = T & { readonly [Name in keyof T as SnakeCase<Name & string>]?: T[Name] };

/** A message's `delivery_mode`: 1 (`transient`) or 2 (`persistent`). Redis stores both in the same way. */
export type DeliveryMode = number | 'transient' | 'persistent';

/** Routing options for a task. Celery's snake_case names are accepted too. */
export interface Route {
  /** The queue to which the task is sent. */
  readonly queue?: string;
  /** The exchange to publish to, together with `routingKey`. */
  readonly exchange?: string;
  /** The key by which the exchange selects the queues. */
  readonly routingKey?: string;
  /** Message priority. On Redis, 0 is the highest. */
  readonly priority?: number;
  /** The format of the message body, such as `json` or `msgpack`. */
  readonly serializer?: string;
  /** The method that compresses the message body, such as `gzip`. */
  readonly compression?: string;
  /** The `delivery_mode` property of the messages. It does not change how Redis stores them. */
  readonly deliveryMode?: DeliveryMode;
}

/** A routing function in `task_routes`. Returns a queue name, a route, or null to let the next router decide. It cannot be async. */
export type Router = (
  name: string,
  args: readonly unknown[],
  kwargs: Readonly<Record<string, unknown>>,
  options: Readonly<Record<string, unknown>>,
) => string | Route | null | undefined;

type RouteInput = string | EitherCase<Route>;
type RouteTable =
  | Readonly<Record<string, RouteInput>>
  | ReadonlyMap<string | RegExp, RouteInput>
  | readonly (readonly [name: string | RegExp, route: RouteInput])[];

/**
 * The value of `task_routes`: a map from task names or patterns (`feeds.*`) to queues or routes, a routing function, or
 * a list of these.
 */
export type TaskRoutes = RouteTable | Router | readonly (RouteTable | Router)[];

export const EXCHANGE_TYPES = ['direct', 'topic', 'fanout'] as const;
/**
 * How an exchange selects queues: by an equal routing key (`direct`), by a pattern (`topic`), or all of them
 * (`fanout`).
 */
export type ExchangeType = (typeof EXCHANGE_TYPES)[number];

/** A queue definition in `task_queues`. Celery's snake_case names are accepted too. */
export interface QueueOptions {
  /** The name of the queue, as in the option `-Q`. */
  readonly name: string;
  /** A second name under which tasks can be sent to the queue. */
  readonly alias?: string;
  /** The exchange, given by name or as an object. Defaults to `task_default_exchange`. */
  readonly exchange?: string | ExchangeOptions;
  /** The exchange type: direct, topic or fanout. Requires `exchange`. */
  readonly exchangeType?: ExchangeType;
  /**
   * The routing key that binds the queue to the exchange, or a pattern for topic exchanges. Defaults to
   * `task_default_routing_key`.
   */
  readonly routingKey?: string;
  /** Multiple bindings, used instead of the single binding from `exchange` and `routingKey`. */
  readonly bindings?: readonly {
    readonly exchange: string | ExchangeOptions;
    readonly exchangeType?: ExchangeType;
    readonly routingKey?: string;
  }[];
  /** If true, a worker deletes a broadcast queue when it stops consuming it. Other queues are not deleted. */
  readonly autoDelete?: boolean;
  /** The `delivery_mode` property of the messages. It does not change how Redis stores them. */
  readonly deliveryMode?: DeliveryMode;
}

/** An exchange, which decides by the routing key to which queues a message goes. */
export interface ExchangeOptions {
  /** The name by which routes and calls refer to the exchange. */
  readonly name: string;
  /** How routing keys are matched against the bindings of the queues. */
  readonly type?: ExchangeType;
  /** The `delivery_mode` property of the messages. It does not change how Redis stores them. */
  readonly deliveryMode?: DeliveryMode;
}

/** The value of `task_queues`: a list of queue definitions or names, or an object with queue definitions by name. */
export type TaskQueues =
  | readonly (string | EitherCase<QueueOptions>)[]
  | Readonly<Record<string, EitherCase<Omit<QueueOptions, 'name'>>>>;

/**
 * When a periodic task runs: an interval in seconds or as a Duration, a cron expression, or the result of `crontab()`, `schedule()` or
 * `solar()`.
 */
export type PeriodicSchedule =
  | number
  | TemporalDuration
  | string
  | {
      /** Returns the schedule in redbeat's JSON format. */
      toJSON(): Readonly<Record<string, unknown>>;
    };

/** A periodic task in `beat_schedule`. */
export interface BeatEntry {
  /** The name of the task to send. */
  readonly task: string;
  /** When the task is sent. */
  readonly schedule: PeriodicSchedule | { readonly __type__: 'interval' | 'crontab' | 'solar' };
  /** The positional arguments of each call. */
  readonly args?: readonly unknown[];
  /** The keyword arguments of each call. */
  readonly kwargs?: Readonly<Record<string, unknown>>;
  /** Options for sending the task, such as `queue`, `expires` or `priority`. */
  readonly options?: object;
  /**
   * If true, an interval in seconds is aligned to the clock: each run time is rounded down to a whole day, hour, minute
   * or second, whichever is the largest that fits in the interval. For example, 60 runs at every full minute.
   * @defaultValue false
   */
  readonly relative?: boolean;
}

/** The value of `beat_schedule`: periodic tasks, each under a name of your choice. */
export type BeatSchedule = Readonly<Record<string, BeatEntry>>;

/**
 * Any value. Unlike `unknown`, this type does not absorb the other members of a union, so editors can still suggest
 * them.
 */
// oxlint-disable-next-line typescript/no-empty-object-type -- all but null and undefined
type AnyValue = {} | null | undefined;

/**
 * The types of the structured settings. Any other value is accepted too, because applications often pass loosely typed
 * data that they have read elsewhere. Use `satisfies TaskRoutes` for a strict check.
 */
export interface EntrySettings {
  readonly task_routes: TaskRoutes | AnyValue;
  readonly task_queues: TaskQueues | AnyValue;
  readonly beat_schedule: Readonly<Record<string, BeatEntry | AnyValue>>;
}

/**
 * The task's options as members of its context, like `self.max_retries` in Python. Each is computed when it is read.
 *
 * `TaskHandler` has none of them, because its subclasses may have members with these names.
 * Differs from Celery: an assigned value lasts for the run, and not for all later runs in the process.
 */
import type { Config } from '../../config/config.ts';
import { withSettings, type OwnOptions } from './with-settings.ts';
import type { ErrorKind } from '../outcome/failure.ts';

/** The options that a running task can read, with `task_annotations` and the settings applied. */
export abstract class TaskAttributes {
  /** The limit that `retry()` applies, or null for none. An assigned value applies to this run. */
  declare maxRetries: number | null;
  /** The seconds that `retry()` waits if it gets no `countdown` or `eta`. An assigned value applies to this run. */
  declare defaultRetryDelay: number;
  /** The errors that are retried automatically. */
  declare readonly autoretryFor: readonly ErrorKind[];
  /** The first delay of automatic retries in seconds, true for one second, or false for no backoff. */
  declare readonly retryBackoff: boolean | number;
  /** The longest delay of automatic retries, in seconds. */
  declare readonly retryBackoffMax: number;
  /** True if the delays of automatic retries are random. */
  declare readonly retryJitter: boolean;
  /** The errors that are expected, and so logged without a stack. */
  declare readonly throws: readonly ErrorKind[];
  /** The task's hard time limit in seconds, or null. `request.timeLimit` overrides it. */
  declare readonly timeLimit: number | null;
  /** The task's soft time limit in seconds, or null. `request.softTimeLimit` overrides it. */
  declare readonly softTimeLimit: number | null;
  /** The rate limit for each worker, such as `10/m`, or null. Remote control does not change this value. */
  declare readonly rateLimit: string | number | null;
  /** True if the message is acknowledged after the run. */
  declare readonly acksLate: boolean;
  /** True if the result is not stored. `request.ignoreResult` overrides it. */
  declare readonly ignoreResult: boolean;
  /** True if a failure is stored although the result is ignored. */
  declare readonly storeErrorsEvenIfIgnored: boolean;
  /** True if the STARTED state is stored. */
  declare readonly trackStarted: boolean;
  /** The format in which calls of this task are sent, such as `json`. */
  declare readonly serializer: string;
  /** The task's option `queue`, or null. `request.deliveryInfo` says where this call was sent. */
  declare readonly queue: string | null;
  /** The default priority of the task's calls, or null. `request.deliveryInfo` has that of this call. */
  declare readonly priority: number | null;
  /** The default expiry of the task's calls, in seconds or as a time, or null. */
  declare readonly expires: number | Date | null;
}

type Name = keyof TaskAttributes;

const OWN = [
  'maxRetries',
  'defaultRetryDelay',
  'autoretryFor',
  'retryBackoff',
  'retryBackoffMax',
  'retryJitter',
  'throws',
  'queue',
  'expires',
] as const satisfies Name[];

const WITH_SETTINGS = [
  'timeLimit',
  'softTimeLimit',
  'rateLimit',
  'acksLate',
  'ignoreResult',
  'storeErrorsEvenIfIgnored',
  'trackStarted',
] as const satisfies Name[];

/** Adds the accessors to a class's prototype. Fields would cost every run, although few read any. */
export function defineAttributes<Context extends TaskAttributes & { readonly app: unknown }>(
  prototype: Context,
  optionsOf: (context: Context) => OwnOptions & Partial<Record<Name, unknown>>,
): void {
  const configOf = ({ app }: Context): Config => (app as { readonly config: Config }).config;
  const define = (name: Name, read: (context: Context) => unknown): void => {
    Object.defineProperty(prototype, name, {
      configurable: true,
      get(this: Context) {
        return read(this) ?? null;
      },
      // All are writable, because a program may keep a property of its own under such a name.
      set(this: Context, value: unknown) {
        Object.defineProperty(this, name, { value, writable: true, enumerable: true, configurable: true });
      },
    });
  };
  for (const name of OWN) define(name, (context) => optionsOf(context)[name]);
  for (const name of WITH_SETTINGS)
    define(name, (context) => withSettings(optionsOf(context), configOf(context))[name]);
  define('serializer', (context) => optionsOf(context).serializer ?? configOf(context).taskSerializer);
  define('priority', (context) => optionsOf(context).priority ?? configOf(context).taskDefaultPriority);
}

/** The public types of the task options that src/features/admission checks and implements. */
import type { KeyNames } from '../arguments/argument-key.ts';

/** A bound on how many calls of a task run at once, or on how often they start, across all celeriac workers. */
export interface LimitOptions {
  /**
   * Maximum average start rate, evenly spaced: `'10/s'`, `'100/m'`, `'1000/h'`, or a number per second. A single period
   * can have slightly more starts, unless you set `strictRate`.
   * @defaultValue no limit
   */
  readonly rate?: string | number;
  /**
   * If true, no second, minute or hour has more permits than `rate` allows, as a hard quota requires. The limit then
   * runs 2% below `rate`, and does not make up for late starts. Requires `rate`.
   * @defaultValue false
   */
  readonly strictRate?: boolean;
  /** Maximum number of tasks that run at the same time. @defaultValue no limit */
  readonly concurrency?: number;
  /**
   * Applies the limit separately to each value of this argument. Accepts a name, a position, a path such as
   * `order.customer_id`, a header such as `header:tenant`, or a list of them.
   * @defaultValue one limit for all calls
   */
  readonly by?: KeyNames;
  /**
   * The name of the limit. Tasks that use the same name share one limit, and must give it the same `rate`,
   * `strictRate` and `concurrency`.
   * @defaultValue the task's name
   */
  readonly name?: string;
  /**
   * If true, tasks with the same `by` value start in the order of their queue, on any number of workers. The order
   * holds within one queue and one priority. A task still counts against `concurrency` while it waits for a retry, so
   * later ones cannot overtake it. Requires `concurrency`.
   * @defaultValue false
   */
  readonly keepOrder?: boolean;
  /**
   * What to do if a value of `by` is null or missing: run the task without the limit, or fail it.
   * @defaultValue such calls share a key
   */
  readonly onBadKey?: 'run' | 'fail';
}

export type OnDuplicate = 'skip' | 'join' | 'after';

/** Allows only one task at a time for each key, and says what happens to the other calls. */
export interface UniqueOptions {
  /**
   * The argument whose value is the key: a name, a position, a path such as `order.customer_id`, a header such as
   * `header:tenant`, or a list of them. Calls that differ in `celeriac_scope_headers` never share a key.
   * A task with parameters needs it. `[]` gives all calls one key.
   */
  readonly by?: KeyNames;
  /**
   * When another task with the same key is allowed again: once this one has finished (`'done'`) or started
   * (`'started'`). @defaultValue 'done'
   */
  readonly until?: 'done' | 'started';
  /**
   * What happens to a task whose key is in use. `'skip'` revokes it, `'join'` gives it the other task's outcome, and
   * `'after'` runs it when the key is released, unless a newer call has replaced it by then.
   * @defaultValue 'skip'
   */
  readonly onDuplicate?: OnDuplicate;
  /**
   * What to do if a value of `by` is null or missing: run the task without a key, or fail it.
   * @defaultValue 'run'
   */
  readonly onBadKey?: 'run' | 'fail';
}

/** A lock that Python callers acquire when they send the task. */
export interface PythonLock {
  /** The Python package whose lock the worker releases. */
  readonly library: 'celery-once' | 'celery-singleton';
  /**
   * The parameters of the Python function, such as `['order_id', '*args', '**kwargs']`.
   * @defaultValue the handler's parameters in snake_case
   */
  readonly params?: readonly string[];
  /** The parameters that form the lock key, as in `once={"keys": [...]}` or `unique_on`. @defaultValue all arguments */
  readonly keys?: readonly string[];
  /** Release the lock when the run starts, like celery-once's `unlock_before_run`. @defaultValue false */
  readonly unlockBeforeRun?: boolean;
  /** The value of celery-singleton's `singleton_key_prefix`. @defaultValue 'SINGLETONLOCK_' */
  readonly keyPrefix?: string;
}

/**
 * Circuit breakers: after a number of consecutive failures, calls fail immediately for a while. The state is per
 * process and is not shared between workers. The cockatiel package does the counting and is loaded on first use.
 * Counterpart: the `CircuitBreaker` decorator of Python applications.
 */
import { CircuitOpenError } from '../../errors.ts';
import { unsuppressed } from '../../util/values/inner-errors.ts';
import { isOneOf, type ErrorKind } from '../outcome/failure.ts';
import { isTaskPredicate } from '../outcome/predicates.ts';
import { findCurrentTask } from './context.ts';
import { cutReason, never, untilCut } from './cut.ts';

/** When a circuit breaker opens, and for how long. */
export interface CircuitBreakerOptions {
  /** Number of consecutive failures that open the breaker. @defaultValue 5 */
  readonly failures?: number;
  /** Seconds until an open breaker lets one test call through. @defaultValue 60 */
  readonly resetAfter?: number;
  /** The errors that count as failures. Retry, Ignore, Reject and Pause never count. @defaultValue all */
  readonly errors?: readonly ErrorKind[];
}

/** Stops calling a service that keeps failing, and tries it again after a while. */
export interface CircuitBreaker {
  /** Calls `work`. While the breaker is open, it rejects with CircuitOpenError without calling `work`. */
  run<Result>(work: () => Result | PromiseLike<Result>): Promise<Result>;
}

/**
 * Creates a circuit breaker. The name appears in errors.
 * @example
 * ```ts
 * import { circuitBreaker } from 'celeriac';
 * import { app } from './tasks.ts';
 *
 * const bank = circuitBreaker('bank');
 *
 * app.task('rates.load', () => bank.run(async () => (await fetch('https://bank.example/rates')).json()));
 * ```
 */
export function circuitBreaker(name: string, options: CircuitBreakerOptions = {}): CircuitBreaker {
  const policy = breakerPolicy(name, options);
  return {
    run: <Result>(work: () => Result | PromiseLike<Result>) => {
      const task = findCurrentTask();
      if (task === undefined) return policy.run(work);
      // If the task is suspended during the test call, a half-open breaker would wait for that call forever.
      return policy
        .run<Result>(() => untilCut(task, work) as PromiseLike<Result>)
        .catch((error: unknown) => {
          if (error !== undefined && error === cutReason(task)) return never();
          throw error;
        });
    },
  };
}

/** Creates a breaker that passes every error on, for use around a whole handler. */
export function breakerPolicy(name: string, options: CircuitBreakerOptions): CircuitBreaker {
  const { failures = 5, resetAfter = 60, errors } = options;
  let policy: Promise<{ execute: <Result>(work: () => Result | PromiseLike<Result>) => Promise<Result> }> | undefined;
  const createPolicy = async () => {
    const { ConsecutiveBreaker, circuitBreaker: make, handleWhen } = await import('cockatiel');
    const counts = (error: unknown): boolean =>
      // A task throws Retry, Ignore, Reject or Pause to tell the worker what to do next. They do not show that the
      // protected service is failing, so they do not count toward opening the breaker.
      !isTaskPredicate(error) && (errors === undefined || isOneOf(error, errors));
    return make(
      handleWhen((error) => counts(unsuppressed(error))),
      { halfOpenAfter: resetAfter * 1000, breaker: new ConsecutiveBreaker(failures) },
    );
  };
  return {
    run: async (work) => {
      policy ??= createPolicy();
      try {
        return await (await policy).execute(work);
      } catch (error) {
        if (error instanceof Error && Reflect.get(error, 'isBrokenCircuitError') === true) {
          throw new CircuitOpenError(name, { cause: error });
        }
        throw error;
      }
    },
  };
}

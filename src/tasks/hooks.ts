/**
 * Calls a task's hooks in Celery's order (celery/app/trace.py, 5.7.0):
 *
 * - beforeStart: during the run, before the arguments are bound. An error in it is treated like an error in the
 *   handler.
 * - onSuccess, afterReturn: after SUCCESS is stored.
 * - onFailure, afterReturn: after FAILURE is stored, including when the result could not be serialized.
 * - onRetry: after RETRY is stored and the next message is sent. afterReturn is not called.
 *
 * The matching signal (run-signals.ts) is emitted right after onSuccess, onFailure or onRetry. No hooks are called
 * after Ignore, Reject, a revoke, the hard time limit or a lost process.
 *
 * An error in onSuccess or afterReturn is only logged, because the outcome is already stored. An error in onFailure or
 * onRetry fails the task with that error, skips the remaining hooks, and is passed to onFailure. `task.retry()` only ends its hook.
 * Differs from Celery: if that onFailure call throws too, the error is logged. In Celery it stops a worker with the
 * solo pool.
 */
import { ConfigError } from '../errors.ts';
import { type ErrorIdentity } from '../protocol/values/error-identity.ts';
import { exceptionRepr, toWireException } from '../protocol/exceptions.ts';
import { isRetryOfHook } from './context/asked-retry.ts';
import { runAsCurrent, type TaskContext } from './context/context.ts';
import { inSavedAsyncContext, recordThrown, lastThrown } from './context/run-details.ts';
import { describeError, isOneOf, tracebackOf, type ErrorKind } from './outcome/failure.ts';
import { type TaskHooks } from './options/options.ts';
import { isRetry } from './outcome/predicates.ts';
import {
  emitFailure,
  emitInternalError,
  emitPostrun,
  emitRetry,
  emitSuccess,
  hasOutcomeReceivers,
} from './run-signals.ts';
import { runAsHook } from './context/write-guard.ts';
import { viewsOf } from './context/run-view.ts';

export { recordThrown as keepThrown, lastThrown };

const hookNames = ['beforeStart', 'onSuccess', 'onFailure', 'onRetry', 'afterReturn', 'onReplace'] as const;

/** The stored outcome of a run, which determines the hooks to call. */
export type Ending =
  | { readonly kind: 'success'; readonly value: unknown }
  /** `error` is set if the handler did not throw it, for example if the result could not be serialized. */
  | { readonly kind: 'failure'; readonly error?: unknown }
  | { readonly kind: 'retry' }
  /** A hook threw, and that failure has been stored. */
  | { readonly kind: 'hook-failure' }
  /**
   * The worker has finished with the task, so `task_postrun` is due. `state` is used only if no other outcome was
   * reported before.
   */
  | { readonly kind: 'over'; readonly state: string };

/** A serializable description of an error thrown by a hook. */
export interface HookFailure {
  /** The name of the hook that threw, or null if the hooks did not finish. */
  readonly hook: keyof TaskHooks | null;
  readonly exception: ErrorIdentity;
  readonly traceback: string | null;
  readonly isExpected: boolean;
}

/** Shared by all tasks that have no hooks. */
const noHooks: TaskHooks = Object.freeze({});

/**
 * Collects a task's hooks from its options, falling back to the methods of its class.
 * @throws ConfigError if a class member has a hook's name but is not a method.
 */
export function collectHooks(taskName: string, options: TaskHooks, instance: object | null): TaskHooks {
  const hooks: Record<string, unknown> = {};
  for (const name of hookNames) {
    const hook: unknown = options[name] ?? methodOf(taskName, instance, name);
    if (hook !== undefined) hooks[name] = hook;
  }
  return Object.keys(hooks).length === 0 ? noHooks : Object.freeze(hooks as TaskHooks);
}

function methodOf(taskName: string, instance: object | null, name: string): unknown {
  if (instance === null) return undefined;
  const method: unknown = Reflect.get(instance, name);
  if (method === undefined) return undefined;
  if (typeof method !== 'function')
    throw new ConfigError(`task "${taskName}": the member ${name} of its class must be a method, not ${typeof method}`);
  const viewOf = viewsOf(instance);
  return (context: TaskContext, ...rest: unknown[]): unknown => method.call(viewOf(context), context, ...rest);
}

/** Returns true if the task has a hook that runs after the result is stored. */
export function hasEndHooks({ onSuccess, onFailure, onRetry, afterReturn }: TaskHooks): boolean {
  return (onSuccess ?? onFailure ?? onRetry ?? afterReturn) !== undefined;
}

/** Returns true if any hook or signal receiver must be called after a run of this task. */
export function needsEndCallbacks({ hasEndHooks }: { readonly hasEndHooks: boolean }): boolean {
  return hasEndHooks || hasOutcomeReceivers();
}

/** The stored state and return value of each run, kept for the postrun signal. */
const storedOutcomes = new WeakMap<TaskContext, { readonly state: string; readonly retval: unknown }>();

/** The part of a task definition that is needed to call its hooks. */
export interface HookedTask {
  readonly hooks: TaskHooks;
  readonly options: { readonly throws: readonly ErrorKind[] };
}

/**
 * Hooks whose errors are only logged, because the outcome is final. In an eager call, their errors fail the call
 * instead, because a log line would go unnoticed.
 */
const LOGGED_ONLY: ReadonlySet<keyof TaskHooks> = new Set<keyof TaskHooks>(['onSuccess', 'afterReturn']);

/**
 * Calls the hooks and signals for a stored outcome, with `context` as the current task. Returns a hook's error instead
 * of rejecting.
 *
 * @param logsHookErrors - if false, as in eager calls, errors in onSuccess and afterReturn are returned instead of logged.
 */
export async function runEndHooks(
  definition: HookedTask,
  context: TaskContext,
  ending: Ending,
  logsHookErrors = !context.request.isEager,
): Promise<HookFailure | null> {
  const { hooks } = definition;
  for (const [hook, call] of callsAfter(hooks, context, ending)) {
    try {
      await inSavedAsyncContext(context, () => runAsHook(context, () => runAsCurrent(context, call)));
    } catch (error) {
      if (isRetryOfHook(error)) continue;
      if (LOGGED_ONLY.has(hook) && logsHookErrors) {
        const text = exceptionRepr(toWireException(error));
        const { id } = context.request;
        context.logger.error(
          `Task ${context.name}[${id}] ${hook} handler raised: ${text}\n${tracebackOf(error) ?? ''}`,
        );
        continue;
      }
      recordThrown(context, error);
      return {
        hook,
        exception: describeError(error),
        traceback: tracebackOf(error),
        isExpected: isOneOf(error, definition.options.throws),
      };
    }
  }
  return null;
}

/**
 * A hook or Celery signal to call, with the hook name under which its error is reported. A signal never throws, and
 * just borrows the name of the hook that it follows.
 */
type Call = readonly [hook: keyof TaskHooks, call: () => unknown];

function callsAfter(hooks: TaskHooks, context: TaskContext, ending: Ending): Call[] {
  const { onSuccess, onFailure, onRetry, afterReturn } = hooks;
  const calls: Call[] = [];
  switch (ending.kind) {
    case 'success': {
      const { value } = ending;
      storedOutcomes.set(context, { state: 'SUCCESS', retval: value });
      if (onSuccess !== undefined) calls.push(['onSuccess', () => onSuccess(context, value)]);
      calls.push(['onSuccess', () => emitSuccess(context, value)]);
      if (afterReturn !== undefined) calls.push(['afterReturn', () => afterReturn(context, 'SUCCESS', value)]);
      return calls;
    }
    case 'failure': {
      const error = 'error' in ending ? ending.error : lastThrown(context);
      storedOutcomes.set(context, { state: 'FAILURE', retval: error });
      if (onFailure !== undefined) calls.push(['onFailure', () => onFailure(context, error)]);
      calls.push(['onFailure', () => emitFailure(context, error)]);
      if (afterReturn !== undefined) calls.push(['afterReturn', () => afterReturn(context, 'FAILURE', error)]);
      return calls;
    }
    case 'retry': {
      const thrown = lastThrown(context);
      const error = isRetry(thrown) ? (thrown.exc ?? thrown) : thrown;
      storedOutcomes.set(context, { state: 'RETRY', retval: thrown });
      if (onRetry !== undefined) calls.push(['onRetry', () => onRetry(context, error)]);
      calls.push(['onRetry', () => emitRetry(context, thrown)]);
      return calls;
    }
    case 'hook-failure': {
      const error = lastThrown(context);
      calls.push(['onFailure', () => emitInternalError(context, error)]);
      if (onFailure !== undefined) calls.push(['onFailure', () => onFailure(context, error)]);
      calls.push(['onFailure', () => emitFailure(context, error)]);
      return calls;
    }
    case 'over': {
      const { state, retval } = storedOutcomes.get(context) ?? {
        state: ending.state,
        retval: context.endedBy ?? lastThrown(context),
      };
      calls.push(['afterReturn', () => emitPostrun(context, state, retval)]);
      return calls;
    }
  }
}

/**
 * Runs a task and says what came of it. Counterpart: celery/app/trace.py, build_tracer (5.6.3), up to where it starts to
 * store and send: no Redis here. Invariant: it never rejects; whatever the handler does becomes an Outcome.
 */
import { type Args, type Kwargs } from './arguments/binding.ts';
import { revokedBy } from './context/abort-run.ts';
import { runAsCurrent, type TaskContext } from './context/context.ts';
import { describeError, isAbort, isOneOf, tracebackOf } from './outcome/failure.ts';
import { callThrough, type Middleware } from './context/middleware.ts';
import { keepScope, keepThrown } from './context/run-details.ts';
import { type RetryOutcome, type RunOutcome, type SuccessOutcome } from './outcome/outcome.ts';
import { inWords, isIgnore, isPause, isReject, isRetry, type Retry } from './outcome/predicates.ts';
import { autoretry, whyUnsendable } from './retry.ts';
import { announcePrerun } from './run-signals.ts';
import { type TaskDefinition } from './task.ts';
import { instrumentRun, isInstrumented } from './tracing/instruments.ts';

/** Binds the arguments, calls the handler as the current task, and turns its result or error into an outcome. */
export function runTask(
  definition: TaskDefinition,
  context: TaskContext,
  args: Args,
  kwargs: Kwargs,
): Promise<RunOutcome> {
  if (!isInstrumented()) return announceAndRun(definition, context, args, kwargs);
  return instrumentRun(context, () => announceAndRun(definition, context, args, kwargs));
}

function announceAndRun(
  definition: TaskDefinition,
  context: TaskContext,
  args: Args,
  kwargs: Kwargs,
): Promise<RunOutcome> {
  const announced = announcePrerun(context);
  if (announced === undefined) return run(definition, context, args, kwargs);
  return announced.then(() => run(definition, context, args, kwargs));
}

async function run(definition: TaskDefinition, context: TaskContext, args: Args, kwargs: Kwargs): Promise<RunOutcome> {
  const startedAt = performance.now();
  try {
    const returned = surround(definition, context, () => bindAndRun(definition, context, args, kwargs));
    // Only what is a promise is awaited: a synchronous task does not wait for its turn in the microtask queue.
    const value = isThenable(returned) ? await returned : returned;
    if (context.resources !== undefined) await commit(context, value);
    const runtimeSeconds = secondsSince(startedAt);
    const outcome = { kind: 'success', value: value === undefined ? null : value, runtimeSeconds } as const;
    if (context.jobRun !== undefined) return withTrail(context, await endJobRun(context, outcome));
    return withTrail(context, outcome);
  } catch (thrown) {
    if (context.resources !== undefined) await context.resources.rollback(thrown);
    const ending = endingOf(definition, context, thrown);
    keepThrown(context, ending);
    await context.jobRun?.logWritten;
    return withTrail(context, outcomeOf(definition, context, ending, secondsSince(startedAt)));
  }
}

/** A job's log is complete when its outcome is known. */
async function endJobRun(context: TaskContext, outcome: SuccessOutcome): Promise<SuccessOutcome> {
  await context.jobRun?.logWritten;
  return context.checkpoint.clearsOnSuccess ? { ...outcome, clearsCheckpoint: true } : outcome;
}

/**
 * Calls a task's handler as a function: no hooks, no outcome. Its resources are committed or rolled back all the same.
 *
 * @param withMiddleware - true where the call stands for a message: an item of `map`, an errback that runs in the worker
 */
export async function callDirectly(
  definition: TaskDefinition,
  context: TaskContext,
  args: Args,
  kwargs: Kwargs = {},
  withMiddleware = false,
): Promise<unknown> {
  const handler = (): unknown => bindAndCall(definition, context, args, kwargs);
  try {
    const value = await (withMiddleware ? surround(definition, context, handler) : runAsCurrent(context, handler));
    await context.resources?.commit();
    return value;
  } catch (thrown) {
    await context.resources?.rollback(thrown);
    throw thrown;
  }
}

/** Calls `handler` as the current task, inside the middleware of the app and then that of the task. */
function surround({ appMiddleware, options }: TaskDefinition, context: TaskContext, handler: () => unknown): unknown {
  if (appMiddleware.length === 0 && options.middleware === undefined) return runAsCurrent(context, handler);
  const layers: readonly Middleware[] = appMiddleware.concat(options.middleware ?? []);
  return runAsCurrent(context, () => callThrough(layers, context, () => keepScope(context, handler)));
}

/** What the run borrowed is committed only when the run is to count, and its result can be stored. */
async function commit(context: TaskContext, value: unknown): Promise<void> {
  if (context.endedBy !== undefined) throw context.endedBy;
  context.assertStorable(value);
  await runAsCurrent(context, async () => context.resources?.commit());
}

function bindAndRun(definition: TaskDefinition, context: TaskContext, args: Args, kwargs: Kwargs): unknown {
  const { beforeStart } = definition.hooks;
  if (beforeStart !== undefined) {
    const begun = beforeStart(context);
    if (isThenable(begun)) return begun.then(() => bindAndCall(definition, context, args, kwargs));
  }
  return bindAndCall(definition, context, args, kwargs);
}

function bindAndCall(definition: TaskDefinition, context: TaskContext, args: Args, kwargs: Kwargs): unknown {
  const bound = definition.bind(args, kwargs, context.request.headers);
  return bound instanceof Promise
    ? bound.then((checked) => definition.run(context, checked))
    : definition.run(context, bound);
}

/** What ends the run: what was thrown, or what is made of it. */
function endingOf(definition: TaskDefinition, context: TaskContext, thrown: unknown): unknown {
  const ending = retriedOrThrown(definition, context, thrown);
  return isRetry(ending) ? (whyUnsendable(ending, context.request, definition.parameters) ?? ending) : ending;
}

function retriedOrThrown({ options }: TaskDefinition, context: TaskContext, thrown: unknown): unknown {
  const { signal } = context;
  // What was handed the signal throws an error of its own; the reason is what ended the task.
  const error: unknown = signal.aborted && isAbort(thrown) ? signal.reason : thrown;
  const isFailure = !isRetry(error) && !isIgnore(error) && !isReject(error) && !isPause(error);
  const mayRetry = options.autoretryFor.length > 0 && isFailure;
  return mayRetry ? (autoretry(context, options, error) ?? error) : error;
}

function outcomeOf(
  definition: TaskDefinition,
  context: TaskContext,
  thrown: unknown,
  runtimeSeconds: number,
): RunOutcome {
  // Revoked wins over anything the handler made of it, above all over a retry: Celery would have killed the process.
  if (revokedBy(context.signal) !== undefined) return { kind: 'revoked', reason: 'terminated', signum: null };
  if (isRetry(thrown)) return retryOutcome(thrown, runtimeSeconds);
  if (isIgnore(thrown)) return { kind: 'ignored', runtimeSeconds };
  if (isPause(thrown)) return { kind: 'paused', progress: context.lastProgress, runtimeSeconds };
  if (isReject(thrown)) {
    const why = thrown.reason === null || thrown.reason === undefined ? null : inWords(thrown.reason);
    return { kind: 'rejected', reason: why, requeue: thrown.requeue, runtimeSeconds };
  }
  return {
    kind: 'failure',
    exception: describeError(thrown),
    traceback: tracebackOf(thrown),
    isExpected: isOneOf(thrown, definition.options.throws),
    runtimeSeconds,
  };
}

function retryOutcome(retry: Retry, runtimeSeconds: number): RetryOutcome {
  const hasCause = retry.exc !== undefined && retry.exc !== null;
  return {
    kind: 'retry',
    plan: retry.plan,
    cause: hasCause ? describeError(retry.exc) : null,
    message: retry.message,
    traceback: tracebackOf(retry),
    runtimeSeconds,
  };
}

/** What the run sent is told with how it ended; most runs send nothing. */
function withTrail({ request }: TaskContext, outcome: RunOutcome): RunOutcome {
  return request.children === undefined ? outcome : { ...outcome, children: request.children };
}

function isThenable(value: unknown): value is PromiseLike<unknown> {
  return (
    ((typeof value === 'object' && value !== null) || typeof value === 'function') &&
    typeof (value as { then?: unknown }).then === 'function'
  );
}

function secondsSince(startedAt: number): number {
  // To the nanosecond: what the clock has beyond is noise, and long to print.
  return Math.round((performance.now() - startedAt) * 1e6) / 1e9;
}

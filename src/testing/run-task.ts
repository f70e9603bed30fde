/**
 * Runs a task without Redis. Like a worker, it binds and validates the arguments, calls the hooks, and commits or
 * rolls back resources. Everything that would leave the process is recorded instead.
 */
import { randomUUID } from 'node:crypto';
import { MemoryKeyValue } from '../backend/key-value.ts';
import { ANY_CALL } from '../backend/progress.ts';
import { taskCanvas } from '../canvas/running-task.ts';
import type { CoreApp } from '../client/app.ts';
import { roundTrip } from '../client/eager.ts';
import { noResults } from '../client/no-results.ts';
import type { Task } from '../client/task.ts';
import { EncodeError } from '../errors.ts';
import { encodePayload } from '../protocol/serializers/serializers.ts';
import { asText } from '../protocol/values/as-text.ts';
import { warnIfEmptied } from '../protocol/values/emptied.ts';
import { refuseEmptied } from '../protocol/values/encodable.ts';
import { Checkpoint } from '../features/jobs/run/journal/checkpoint.ts';
import { readFields, readMessage } from '../log/normalize-args.ts';
import type { SentTask, TaskLogger, TaskRuntime } from '../tasks/context/context.ts';
import { withPassedHeaders } from '../tasks/context/passed-headers.ts';
import { describeError, tracebackOf } from '../tasks/outcome/failure.ts';
import { keepThrown, lastThrown, runEndHooks, type Ending, type HookFailure } from '../tasks/hooks.ts';
import type { RunOutcome } from '../tasks/outcome/outcome.ts';
import { createRequest, type TaskRequest } from '../tasks/outcome/request.ts';
import { runTask as run } from '../tasks/trace.ts';
import { TaskContext } from '../app/context.ts';
import { failedCall } from '../features/jobs/run/waits/child-calls.ts';
import { Journal } from '../features/jobs/run/journal/journal.ts';
import { FunctionResults } from '../features/jobs/run/outcomes/function-results.ts';
import { encodeResult, saveMarks, storedValuesOf } from '../features/jobs/run/outcomes/step-result.ts';
import { storeError } from '../features/jobs/run/outcomes/stored-error.ts';
import { STANDARD_KEYS } from '../features/jobs/store/format/keys.ts';
import { VersionedProgress } from '../features/jobs/run/journal/versioned-progress.ts';
import { count, describe } from '../tasks/options/row.ts';
import { restoreOmitted } from '../protocol/omitted.ts';
import { withDefaults } from '../tasks/arguments/defaults.ts';
import { Interruptions } from './interruptions.ts';
import { withInputAsKeywords } from '../tasks/input-keywords.ts';
import { receivedArguments } from './received-arguments.ts';
import { asWritten } from './record-calls.ts';

/** The call and the starting conditions that `runTask` simulates. */
export interface RunTaskOptions<Args extends readonly unknown[] = readonly unknown[]> {
  /** The positional arguments for the task's handler. */
  readonly args?: Args;
  /** Keyword arguments, as a Python producer would send them. */
  readonly kwargs?: Readonly<Record<string, unknown>>;
  /** Additional request fields, such as `retries`, `headers` and `deliveryInfo`. */
  readonly request?: Partial<TaskRequest>;
  /** Initial checkpoint data, as if an earlier run had saved it. */
  readonly checkpoint?: unknown;
  /**
   * Results by step name, as if an earlier run had finished these steps. This also supplies the results of `task.call` and
   * the values of `task.waitFor`. An Error makes its step throw once. A list that begins with an Error gives the outcomes of
   * the step's starts, in order. Sleeps and the delays of a step's retries are skipped, and any other wait ends the run as `suspended`.
   */
  readonly steps?: Readonly<Record<string, unknown>>;
  /** What `task.startVersion()` returns, as if the job had started before a deploy. @defaultValue the task's `version` */
  readonly startVersion?: number;
  /**
   * Pauses the job before every step and item, and at its own pause points, and resumes it until it ends. Check its output
   * afterwards: work that was not durable when its step or item returned is missing. The record then covers all runs.
   * The job fails if it depends on an error class that is not registered, or if the arguments of a call differ between runs.
   * @defaultValue false
   */
  readonly interrupt?: boolean;
  /** Controls `task.signal`. Abort it with an error to test how the task handles being stopped. */
  readonly controller?: AbortController;
  /** The serializer that the task's result passes. @defaultValue the task's `resultSerializer` */
  readonly serializer?: string;
}

/** A state that the task stored during `runTask`. */
export interface StoredState {
  /** The task's id, as in `AsyncResult.id`. */
  readonly taskId: string;
  /** The name of the state, such as `PROGRESS`. */
  readonly state: string;
  /** The data that was stored with the state. */
  readonly meta: unknown;
}

/** A line that the task logged during `runTask`. */
export interface LogLine {
  /** The logger's method that was called. */
  readonly level: keyof TaskLogger;
  /** The text of the line, without the task's name and id. */
  readonly message: string;
  /** The structured data that was logged with the line. */
  readonly fields: Readonly<Record<string, unknown>>;
}

/** Everything that a task did during `runTask`, for a test's assertions. */
export interface TaskRun<Result = unknown> {
  /**
   * The outcome of the run. Its `kind` is, for example, `'success'`, `'failure'` or `'retry'`. A retry is not executed;
   * its delay is in `plan.countdownSeconds`.
   */
  readonly outcome: RunOutcome;
  /** The task's result as a caller would get it, or undefined if it did not succeed. */
  readonly result: Result | undefined;
  /** The original error that the task threw, or undefined if there was none. */
  readonly error: unknown;
  /** The error of a hook that threw after the run, if any. A worker would have stored it as the task's failure. */
  readonly hookFailure: HookFailure | null;
  /** All states stored with `updateState` or `progress`, in order. */
  readonly states: readonly StoredState[];
  /** The data of each `progress` call, in order. */
  readonly progress: readonly unknown[];
  /** The tasks that the run sent through the same app. They are recorded but not executed. */
  readonly sent: readonly SentTask[];
  /** The custom events that the run sent with `sendEvent`, in order. */
  readonly events: readonly { readonly type: string; readonly fields: Readonly<Record<string, unknown>> }[];
  /** The lines that the run logged, in order. */
  readonly logs: readonly LogLine[];
  /** The checkpoint data after the run, or null if there is none. */
  readonly checkpoint: unknown;
  /** The results of the finished steps, by name. Pass them to another `runTask` to test a resume. */
  readonly steps: Readonly<Record<string, unknown>>;
  /** How often the option `interrupt` has paused the job. */
  readonly interruptions: number;
}

/**
 * Runs a task without Redis and returns a record of the run. A task failure does not reject the promise.
 * The arguments pass the task's serializer, except for functions, objects with methods and instances of your own classes.
 * The app logs a warning for those, and for arguments that could not be sent.
 * @example
 * ```ts
 * import assert from 'node:assert/strict';
 * import { runTask } from 'celeriac/testing';
 * import { add } from './tasks.ts';
 *
 * const { outcome, result } = await runTask(add, { args: [2, 2] });
 * assert.equal(outcome.kind, 'success');
 * assert.equal(result, 4);
 * ```
 */
export async function runTask<Args extends readonly unknown[], Result>(
  task: Task<Args, Result>,
  options: RunTaskOptions<NoInfer<Args>> = {},
): Promise<TaskRun<Result>> {
  const { definition } = task;
  const app = task.app as CoreApp;
  warnOfUnknown(app, options);
  const serializer = options.serializer ?? definition.options.resultSerializer ?? app.config.resultSerializer;
  const recorded = new Recording(app, serializer);
  const { request: fields = {}, controller } = options;
  const call = withInputAsKeywords(definition, options);
  const headers = withPassedHeaders(app.config, fields.headers ?? {});
  const { startVersion = definition.options.version } = options;
  if (startVersion !== undefined && !count.fits(startVersion))
    throw new TypeError(`runTask: startVersion must be ${count.expected}, not ${describe(startVersion)}`);
  const interruptions = new Interruptions(recorded.values);
  const runtime: TaskRuntime = {
    ...recorded.runtime,
    ...(options.interrupt === true && { pausesAt: (point) => interruptions.pausesAt(point) }),
  };
  let request = createRequest({
    hostname: 'celery@test',
    ...fields,
    id: fields.id ?? randomUUID(),
    task: definition.name,
    ...argumentsOf(task, call, headers, (message) => app.logger.warn(message)),
  });
  let context = new TaskContext(definition, { ...request }, runtime, controller);
  const given = progressOf(context, recorded.values, startVersion);
  if (options.checkpoint !== undefined) await given.checkpoint.save(options.checkpoint);
  if (options.startVersion !== undefined) await given.journal.create();
  for (const [name, value] of Object.entries(options.steps ?? {}))
    await supplyStep(given.journal, context, name, value);
  const runOnce = (): Promise<RunOutcome> =>
    interruptions.during(request.id, () => run(definition, context, request.args, request.kwargs));
  let outcome = await runOnce();
  while (outcome.kind === 'paused' && interruptions.isRequested) {
    // The arguments are decoded anew, because the handler may have changed them.
    request = await interruptions.resume(definition, {
      ...request,
      ...argumentsOf(task, call, request.headers, () => undefined),
    });
    context = new TaskContext(definition, { ...request }, runtime, controller);
    // A supplied error keeps its class, because the handler may not have seen it yet.
    storedValuesOf(context).encode(options.steps, () => undefined);
    outcome = await runOnce();
  }
  outcome = storableOrFailed(outcome, context);
  const error = outcome.kind === 'success' ? undefined : lastThrown(context);
  const ending = endingOf(outcome);
  const hookFailure = ending === null ? null : await runEndHooks(definition, context, ending, false);
  if (hookFailure !== null) await runEndHooks(definition, context, { kind: 'hook-failure' });
  const { checkpoint, journal } = progressOf(context, recorded.values, startVersion);
  await journal.load();
  const results = new FunctionResults(context, journal, storedValuesOf(context));
  return {
    outcome,
    result: outcome.kind === 'success' ? asText(roundTrip(outcome.value as Result, serializer)) : undefined,
    error,
    hookFailure,
    states: recorded.states,
    progress: recorded.states.filter(({ state }) => state === 'PROGRESS').map(({ meta }) => meta),
    sent: recorded.sent,
    events: recorded.events,
    logs: recorded.logs,
    checkpoint: await checkpoint.load(),
    steps: Object.fromEntries(Array.from(journal.results, ([name, text]) => [name, results.decode(name, text)])),
    interruptions: interruptions.count,
  };
}

/** Opens the stored checkpoint and steps of a run from outside it. */
function progressOf(
  { name, request: { id } }: TaskContext,
  store: MemoryKeyValue,
  version: number | undefined,
): { readonly checkpoint: Checkpoint; readonly journal: Journal } {
  const values = (): MemoryKeyValue => store;
  const progress = new VersionedProgress({ id, keys: STANDARD_KEYS, values, call: () => ANY_CALL }, version);
  const journal = new Journal({ taskName: name, progress, guard: (write) => write() });
  return { checkpoint: new Checkpoint(id, name, values, { progress }), journal };
}

/** Stores the outcomes of a step as an earlier run would have. Which kind of step has the name is not known yet. */
async function supplyStep(journal: Journal, task: TaskContext, name: string, given: unknown): Promise<void> {
  const { retries } = task.request;
  const outcomes: readonly unknown[] = Array.isArray(given) && Error.isError(given[0]) ? given : [given];
  const errors = outcomes.filter((outcome) => Error.isError(outcome));
  const results = outcomes.slice(errors.length);
  if (results.length > 1 || Error.isError(results[0]))
    throw new TypeError(`runTask: the list for step "${name}" must have errors, followed by at most one result`);
  if (errors.length > 0) {
    await journal.saveNote(
      'calls',
      name,
      errors.map((error) => failedCall(error, retries)),
    );
    await journal.saveNote(
      'failures',
      name,
      errors.map((error) => ({ retries, error: storeError(task, error) })),
    );
  }
  const step = { name, state: 'completed', attempts: 1, duration: 0, error: null } as const;
  if (results.length > 0)
    await journal.saveStep(step, saveMarks(journal, name, encodeResult(storedValuesOf(task), name, results[0])));
}

const OPTIONS = [
  'args',
  'kwargs',
  'request',
  'checkpoint',
  'steps',
  'startVersion',
  'interrupt',
  'controller',
  'serializer',
];

/** Does not throw, because a test may pass a row of its table, with the expected result, as the options. */
function warnOfUnknown({ logger }: CoreApp, options: RunTaskOptions): void {
  const unknown = Object.keys(options).filter((name) => !OPTIONS.includes(name));
  if (unknown.length === 0) return;
  const what = Array.isArray(options) ? 'a list' : unknown.join(', ');
  logger.warn(`runTask ignores ${what}. Its options are ${OPTIONS.join(', ')}. Headers and retries go into request.`);
}

/** Returns the arguments as a worker would receive them, and warns of those that were not serialized. */
function argumentsOf(
  task: Pick<Task, 'app' | 'definition'>,
  { args = [], kwargs = {} }: RunTaskOptions,
  headers: TaskRequest['headers'],
  warn: (message: string) => void,
): Pick<TaskRequest, 'args' | 'kwargs' | 'headers'> {
  const { definition } = task;
  const app = task.app as CoreApp;
  const serializer = app.sendOptionsOf(definition).serializer ?? app.config.taskSerializer;
  try {
    const sent = withDefaults({ args, kwargs, headers }, definition.parameters);
    const { doubles, ...received } = refuseEmptied(() => receivedArguments(sent.args, kwargs, serializer));
    if (doubles.length > 0)
      warn(
        `runTask passes ${doubles.join(', ')} to ${definition.name} without serializing. A worker receives only data, without functions or classes.`,
      );
    return { ...received, args: restoreOmitted(received.args, sent.headers), headers: sent.headers ?? headers };
  } catch (error) {
    if (!(error instanceof EncodeError)) throw error;
    // Such a test can be right: a worker calls an errback directly, with an Error.
    const reason = error.message.replace('value.', '');
    warn(`runTask passes arguments to ${definition.name} that delay() would refuse: ${reason}`);
    return { args, kwargs, headers };
  }
}

/** Converts a success to a failure if the result cannot be serialized, as a worker would. */
function storableOrFailed(outcome: RunOutcome, context: TaskContext): RunOutcome {
  if (outcome.kind !== 'success') return outcome;
  try {
    warnIfEmptied(context, 'its result', () => context.assertStorable(outcome.value));
    return outcome;
  } catch (error) {
    if (!(error instanceof EncodeError)) throw error;
    keepThrown(context, error);
    const { runtimeSeconds } = outcome;
    const exception = describeError(error);
    return { kind: 'failure', exception, traceback: tracebackOf(error), isExpected: false, runtimeSeconds };
  }
}

function endingOf(outcome: RunOutcome): Ending | null {
  if (outcome.kind === 'success') return { kind: 'success', value: outcome.value };
  return outcome.kind === 'failure' || outcome.kind === 'retry' ? { kind: outcome.kind } : null;
}

/** A task runtime that records the states, sent tasks, events and logs of a run. */
class Recording {
  readonly states: StoredState[] = [];
  readonly sent: SentTask[] = [];
  readonly events: { type: string; fields: Readonly<Record<string, unknown>> }[] = [];
  readonly logs: LogLine[] = [];
  readonly values = new MemoryKeyValue();
  readonly runtime: TaskRuntime;

  constructor(app: CoreApp, serializer: string) {
    this.runtime = {
      app,
      canvas: taskCanvas({ app, backend: noResults, features: [] }),
      loggerWith: (fields) => this.#logger(fields),
      // Serialize `meta` and discard the output, so that data that a real worker could not store throws in the test
      // too.
      updateState: async (_request, taskId, state, meta) => {
        encodePayload(meta, serializer);
        this.states.push({ taskId, state, meta });
      },
      values: () => this.values,
      assertStorable: (_request, value) => void encodePayload(value, serializer),
      sendEvent: async (type, fields) => void this.events.push({ type, fields }),
      captureSend: (call) => void this.sent.push(asWritten(call)),
    };
  }

  #logger(common: Readonly<Record<string, unknown>>): TaskLogger {
    const at =
      (level: keyof TaskLogger) =>
      (message: unknown, given?: unknown): void => {
        const fields = { ...common, ...readFields(message, given) };
        this.logs.push({ level, message: readMessage(message), fields });
      };
    return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
  }
}

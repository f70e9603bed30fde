/** The kinds of work of a step. These functions check the arguments of `task.step`, `task.call`, `task.sleep` and `task.waitFor`. */
import { types } from 'node:util';
import { chooseBackend } from '../../../../backend/choice.ts';
import type { AnySignature } from '../../../../canvas/signature.ts';
import type { CoreApp } from '../../../../client/app.ts';
import { BackendError, IllegalStateError } from '../../../../errors.ts';
import type { TaskContext } from '../../../../tasks/context/context.ts';
import { describe } from '../../../../tasks/options/row.ts';
import { isObjectNotArray } from '../../../../util/values/objects.ts';
import { checkValueName } from '../../store/lifecycle/job-values.ts';
import { encodeResult, storedValuesOf } from '../outcomes/step-result.ts';
import type { CallStep } from '../waits/child-calls.ts';
import type { ValueWait } from '../waits/value-wait.ts';
import { RETRY_OPTIONS, stepRetryOf, type StepRetry } from './step-retry.ts';
import { snapshot } from '../../../../protocol/snapshot.ts';
import { plainTime, type TemporalDuration } from '../../../../util/values/temporal.ts';

/** Options of `task.call` and `task.waitFor`. */
export interface WaitOptions {
  /** Seconds from the step's first start after which it throws TimeoutError. @defaultValue no limit */
  readonly timeout?: number | TemporalDuration | undefined;
}

/** Options of a `task.waitFor` that returns a default at its timeout. */
export interface WaitForOptions<Default> {
  /** Seconds from the step's first start after which it returns the default. */
  readonly timeout: number | TemporalDuration;
  /** The step's result if no value has come in time. It is stored like a value, and so uses up the name. */
  readonly default: Default;
}

/** `untilMs` counts only at the first start. Later runs use the stored time. */
export type Work =
  | { readonly kind: 'step'; readonly run: () => unknown; readonly retry: StepRetry | undefined }
  | ({ readonly kind: 'call'; readonly untilMs: number | null } & CallStep)
  | ({ readonly kind: 'value' } & ValueWait)
  | { readonly kind: 'sleep'; readonly untilMs: number | null };

/** The last moment of the year 9999, beyond which Python cannot read an ETA. */
export const MAX_TIME_MS = Date.UTC(9999, 11, 31);
const CALL_OPTIONS = 'the option timeout, in seconds';
const VALUE_OPTIONS = 'the options timeout, in seconds, and default';

export function stepWork(name: string, work: unknown, options: unknown): Work {
  checkName(name, 'task.step(name, () => ...)');
  if (typeof work === 'function')
    return {
      kind: 'step',
      run: work as () => unknown,
      retry: options === undefined ? undefined : stepRetryOf(name, options),
    };
  if (isSignature(work))
    throw new TypeError(`step "${name}" needs a function. To run another task, write task.call(name, signature)`);
  throw new TypeError(`step "${name}" needs a function: task.step(name, () => ...)`);
}

export function eachWork(name: string, loop: () => unknown, work: unknown, options: object = {}): Work {
  checkName(name, 'task.each(name, items, (item) => ...)');
  if (typeof work !== 'function')
    throw new TypeError(`step "${name}" needs a function: task.each(name, items, (item) => ...)`);
  const retryOption = RETRY_OPTIONS.find((option) => option in options);
  if (retryOption !== undefined)
    throw new TypeError(
      `step "${name}": task.each has no option ${retryOption}. To retry an item, give that option to a step inside it`,
    );
  return { kind: 'step', run: loop, retry: undefined };
}

export function callWork(name: string, signature: unknown, options: unknown): Work {
  checkName(name, 'task.call(name, signature)');
  if (!isSignature(signature))
    throw new TypeError(
      `step "${name}" needs a signature, such as add.s(2, 2) or app.signature('tasks.add', { args })`,
    );
  return { kind: 'call', name, signature: snapshot(signature), untilMs: timeoutOf(name, options, CALL_OPTIONS) };
}

export function sleepWork(name: string, given: unknown): Work {
  checkName(name, 'task.sleep(name, seconds)');
  const time = plainTime(given, 'either', `the time of step "${name}"`);
  const untilMs = types.isDate(time) ? time.getTime() : typeof time === 'number' ? Date.now() + time * 1000 : NaN;
  if (!(untilMs <= MAX_TIME_MS))
    throw new TypeError(`step "${name}" needs a number of seconds or a Date, which must end before the year 10000`);
  return { kind: 'sleep', untilMs: Math.ceil(Math.max(0, untilMs)) };
}

export function valueWork(task: TaskContext, name: string, options: unknown): Work {
  checkName(name, 'task.waitFor(name)');
  checkValueName(name);
  const { isEager, calledDirectly } = task.request;
  if (!task.job.isJob)
    throw new IllegalStateError(
      `step "${name}" waits for a value, which only a job can receive. Define it with app.job`,
    );
  if ((isEager || calledDirectly) && !task.isCapturing)
    throw new IllegalStateError(
      `step "${name}" waits for a value, which cannot reach a task that runs without a worker. In a test, pass it in the option steps of runTask`,
    );
  if (!task.isCapturing && chooseBackend((task.app as CoreApp).config)?.kind !== 'redis')
    throw new BackendError(
      `step "${name}" waits for a value, which only a job in a Redis result backend can receive. Set result_backend to a redis:// URL`,
    );
  if (!isObjectNotArray(options) || !('default' in options))
    return { kind: 'value', untilMs: timeoutOf(name, options, VALUE_OPTIONS), fallback: undefined };
  const { default: fallback, ...others } = options;
  const untilMs = timeoutOf(name, others, VALUE_OPTIONS);
  if (others['timeout'] === undefined)
    throw new TypeError(`step "${name}" has a default, and so needs a timeout: { timeout: 60, default: null }`);
  // A default that cannot be stored must fail now, and not after weeks.
  return { kind: 'value', untilMs, fallback: encodeResult(storedValuesOf(task), name, fallback) };
}

/** Does not use `instanceof`, because node_modules may contain two copies of celeriac. */
export function isSignature(value: unknown): value is AnySignature {
  return typeof value === 'object' && value !== null && 'subtaskType' in value && 'applyAsync' in value;
}

function checkName(name: unknown, usage: string): void {
  if (typeof name !== 'string' || name === '') throw new TypeError(`a step needs a name: ${usage}`);
}

function timeoutOf(name: string, options: unknown, known: string): number | null {
  if (options === undefined) return null;
  if (!isObjectNotArray(options) || Object.keys(options).some((key) => key !== 'timeout'))
    throw new TypeError(`step "${name}" has only ${known}: { timeout: 60 }`);
  const { timeout: given = Infinity } = options;
  const timeout = plainTime(given, 'duration', `the timeout of step "${name}"`);
  if (typeof timeout !== 'number' || Number.isNaN(timeout))
    throw new TypeError(`the timeout of step "${name}" must be a number of seconds, not ${describe(timeout)}`);
  const untilMs = Math.ceil(Date.now() + Math.max(0, timeout) * 1000);
  return untilMs > MAX_TIME_MS ? null : untilMs;
}

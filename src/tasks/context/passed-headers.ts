/**
 * Passes the headers in `celeriac_passed_headers` and `celeriac_scope_headers` on to new calls. They come from the
 * current task or from `sendingWith`, whichever began last.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { types } from 'node:util';
import type { Config } from '../../config/config.ts';
import { InputError } from '../../errors.ts';
import { joinedHeaders } from '../../protocol/task-message.ts';
import { globalSingleton } from '../../util/values/global-singleton.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { findCurrentTask, isWorkerCode, runAsCurrent, type TaskContext } from './context.ts';
import { forwarded } from '../../protocol/forwarding.ts';

type Headers = Readonly<Record<string, unknown>>;

export type HeaderConfig = Pick<Config, 'celeriacPassedHeaders' | 'celeriacScopeHeaders'>;

const NO_NAMES: HeaderConfig = { celeriacPassedHeaders: [], celeriacScopeHeaders: [] };

/** `task` is the task that was current when the headers were set. */
const overrides = globalSingleton(
  'sendingWith',
  () => new AsyncLocalStorage<{ headers: Headers; task: unknown } | undefined>(),
);

/** Returns the settings of a run's app, whose type this layer does not know. A runtime need not have an app. */
export function headerConfigOf(app: unknown): HeaderConfig {
  return (app as { readonly config?: HeaderConfig } | null | undefined)?.config ?? NO_NAMES;
}

/** Calls `work`. The calls that it sends inherit from these headers, and not from those of the surrounding code. */
export function sendingWith<Result>(config: HeaderConfig, headers: Headers, work: () => Result): Result {
  // Once it is used, an AsyncLocalStorage slows down every promise of the process.
  return passesNone(config) ? work() : overrides.run({ headers, task: findCurrentTask() }, work);
}

/** Calls `work`, which sends an operator's call. That has the scope that the operator gives, and may have none. */
export function sendingForOperator<Result>(config: HeaderConfig, work: () => Result): Result {
  return sendingWith(config, currentHeaders() ?? {}, work);
}

/** Returns true if the app has scopes, and the caller is outside any scope or task. */
export function isOutsideScope(config: HeaderConfig): boolean {
  return config.celeriacScopeHeaders.length > 0 && currentHeaders() === undefined && !isWorkerCode();
}

/**
 * Returns a function that calls `work` with `task` as the current task, and with the present scope. A queue shared by
 * several runs starts each function when the previous one ends, and so in the async context of another run.
 *
 * It does not restore the whole async context, which would drop a transaction that the queued function has just opened.
 */
export function bindToRun<Result>(task: TaskContext, work: () => Result): () => Result {
  const override = overrides.getStore();
  return () => (findCurrentTask() === task ? work() : runAsCurrent(task, () => overrides.run(override, work)));
}

/** Returns the headers from which a call that is sent here inherits. */
export function currentHeaders(): Headers | undefined {
  const [override, task] = [overrides.getStore(), findCurrentTask()];
  return override !== undefined && override.task === task ? override.headers : forwarded(task?.request.headers);
}

/**
 * Adds the passed headers to a call's own headers, which take precedence. Returns `given` itself if there is nothing
 * to add.
 *
 * @param source - the headers to inherit from, instead of the current ones
 */
export function withPassedHeaders<Given extends Headers | undefined>(
  config: HeaderConfig,
  given: Given,
  source?: Headers,
): Given | Headers {
  if (passesNone(config)) return given;
  const [own, received] = [joinedHeaders(given ?? {}), joinedHeaders(source ?? currentHeaders() ?? {})];
  const passed = namesIn(config).filter((name) => Object.hasOwn(received, name) && own[name] === undefined);
  return passed.length === 0
    ? given
    : { ...given, ...Object.fromEntries(passed.map((name) => [name, received[name]])) };
}

/** Returns only the passed headers of a call that is sent here with this value of the option `headers`. */
export function passedHeadersOf(config: HeaderConfig, option: unknown): Headers {
  return withPassedHeaders(config, withPassedHeaders(config, {}, isObjectNotArray(option) ? option : {}));
}

/** @throws InputError if a part of a scope that a caller has given would not reach the task. */
export function checkScope(config: HeaderConfig, scope: Headers): void {
  if (!isObjectNotArray(scope) || Object.keys(scope).length === 0)
    throw new InputError('a scope must be an object with headers, such as {"tenant": "acme"}');
  for (const [name, value] of Object.entries(scope)) {
    if (!namesIn(config).includes(name))
      throw new InputError(`the scope has the header "${name}", which celeriac_scope_headers does not list`);
    if (value === undefined || value === '' || Number.isNaN(value))
      throw new InputError(`the scope has no value for "${name}". If there is none, give null`);
    if (types.isPromise(value)) throw new InputError(`the scope has a promise for "${name}". Is an await missing?`);
  }
}

function passesNone(config: HeaderConfig): boolean {
  return config.celeriacPassedHeaders.length === 0 && config.celeriacScopeHeaders.length === 0;
}

function namesIn(config: HeaderConfig): string[] {
  return [...config.celeriacPassedHeaders, ...config.celeriacScopeHeaders];
}

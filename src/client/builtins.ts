/**
 * The built-in tasks that every app registers because canvas workflows use them, such as `celery.accumulate` and
 * `celery.map`. They are omitted from `registry.names()`.
 * Counterpart: celery/app/builtins.py, 5.6.3.
 */
import { randomUUID } from 'node:crypto';
import type { FollowUpApp } from '../canvas/follow-ups/ports.ts';
import { Chord } from '../canvas/chord.ts';
import { Chunks } from '../canvas/maps.ts';
import { asSignature, type SignatureLike } from '../canvas/signature.ts';
import { continueCanvas } from '../protocol/canvas-time.ts';
import { PythonError } from '../protocol/exceptions.ts';
import { forwarded } from '../protocol/forwarding.ts';
import { createContext, partsOf, type TaskContext, type TaskRuntime } from '../tasks/context/context.ts';
import { innerCallOf, mapItems } from '../tasks/context/request-retry.ts';
import { progressOf, withProgress } from '../tasks/map-slices.ts';
import { isRetry, Retry } from '../tasks/outcome/predicates.ts';
import { createRequest } from '../tasks/outcome/request.ts';
import { nextArguments } from '../tasks/retry.ts';
import { defineTask } from '../tasks/task.ts';
import { callDirectly } from '../tasks/trace.ts';
import { unlockChord } from './chord-unlock.ts';
import { localRuntime, type RuntimeApp } from './local-runtime.ts';
import { isPlainObject } from '../util/values/objects.ts';
import type { Feature, FeatureApp } from './feature.ts';

type Parameters = readonly unknown[];

/** The parts of the app that the built-in tasks use. */
type BuiltinsApp = FollowUpApp & RuntimeApp & FeatureApp;

export function registerBuiltins(app: BuiltinsApp, features: readonly Feature[]): void {
  const { registry } = app;
  type Handler = (...args: never[]) => unknown;
  const define = (name: string, params: readonly string[], handler: Handler, options?: object): void =>
    registry.register(defineTask(name, { params, ...options }, handler, registry.optionTable));
  const defineBound = (name: string, params: readonly string[], handler: Handler, options?: object): void =>
    define(name, params, handler, { bind: true, ...options });

  define('celery.accumulate', ['*args', '**kwargs'], (args: Parameters, kwargs: { index?: number | null }) => {
    const { index } = kwargs;
    if (index === undefined || index === null) return args;
    const item = args.at(index);
    if (item === undefined) throw new PythonError('IndexError', ['tuple index out of range']);
    return item;
  });
  define('celery.backend_cleanup', [], async () => (await app.backend()).cleanup?.());
  for (const { name, params, run, options } of features.flatMap((feature) => feature.tasks?.(app) ?? []))
    define(name, params, run, options);
  defineBound('celery.map', ['task', 'it'], (map: TaskContext, task: unknown, it: unknown) =>
    callEach(
      localRuntime(app, features),
      map,
      { task, it },
      asList(it).map((item) => [item]),
    ),
  );
  defineBound('celery.starmap', ['task', 'it'], (map: TaskContext, task: unknown, it: unknown) =>
    callEach(localRuntime(app, features), map, { task, it }, asList(it).map(asList)),
  );
  define('celery.chunks', ['task', 'it', 'n'], async (task: unknown, it: unknown, n: number) =>
    (await new Chunks(asSignature(forwarded(task), app), asList(forwarded(it)), n, {}, app).delay()).asTuple());
  define('celery.chain', ['*args', '**kwargs'], () => {
    throw new PythonError('NotImplementedError', ['chain is not a real task']);
  });
  // Current Celery clients send a group's tasks themselves. Older ones send this task to do it on a worker.
  defineBound(
    'celery.group',
    GROUP_PARAMS,
    async (
      task: TaskContext,
      tasks: unknown,
      result: unknown,
      groupId: string,
      partialArgs: unknown,
      addToParent = true,
    ) => {
      continueCanvas(task);
      for (const member of asList(forwarded(tasks))) {
        await asSignature(member, app).dispatch(
          asList(forwarded(partialArgs)),
          {},
          { group_id: groupId, add_to_parent: false },
        );
      }
      if (addToParent) task.addTrail(result as never);
      return result;
    },
  );
  defineBound(
    'celery.chord',
    ['header', 'body', 'partial_args?', '**kwargs'],
    async (task: TaskContext, given: unknown, body: unknown, partialArgs: unknown = []) => {
      continueCanvas(task);
      const header = forwarded(given);
      const { kwargs } = isPlainObject(header) ? header : {};
      const tasks = isPlainObject(kwargs) ? kwargs['tasks'] : header;
      const members = asList(tasks).map((member) => asSignature(member, app));
      const chord = new Chord(members, asSignature(forwarded(body), app), {}, app);
      return (await chord.dispatch(asList(forwarded(partialArgs)), {}, {})).asTuple();
    },
  );
  defineBound(
    'celery.chord_unlock',
    UNLOCK_PARAMS,
    async (
      task: TaskContext,
      groupId: string,
      callback: SignatureLike,
      interval: number | null = null,
      maxRetries: number | null = null,
      results: unknown = [],
    ) => {
      continueCanvas(task);
      const { config, logger } = app;
      const ports = { app, backend: await app.backend(), runtime: localRuntime(app, features), logger };
      const seconds = interval ?? config.resultChordRetryInterval;
      await unlockChord(task, { groupId, callback, interval: seconds, maxRetries, results: asList(results) }, ports);
    },
    // `acksLate` makes the broker redeliver this task if the worker dies while sending the chord's body. Differs from
    // Celery, which acknowledges it early, so that the body is never sent in that case.
    { maxRetries: null, ignoreResult: true, acksLate: true },
  );
}

const UNLOCK_PARAMS = ['group_id', 'callback', 'interval?', 'max_retries?', 'result?', '**kwargs'];
const GROUP_PARAMS = ['tasks', 'result', 'group_id', 'partial_args', 'add_to_parent?'];

/**
 * Calls a registered task directly, once per argument list, and returns the results. If the task has limits or
 * retries, this may take several messages (tasks/map-slices.ts).
 *
 * @throws NotRegisteredError
 */
async function callEach(
  runtime: TaskRuntime<BuiltinsApp>,
  map: TaskContext,
  { task: signature, it }: { readonly task: unknown; readonly it: unknown },
  calls: readonly (readonly unknown[])[],
): Promise<unknown[]> {
  const { app } = runtime;
  const definition = app.registry.get(asSignature(signature, app).task);
  const headers = map.request.headers;
  const { done, slice, retry } = progressOf(signature);
  const results = [...done];
  for (const args of calls.slice(done.length, slice === null ? undefined : Math.max(slice.end, done.length + 1))) {
    map.throwIfAborted();
    const { index, ...attempt } =
      retry?.index === results.length ? retry : { index: results.length, id: randomUUID(), args };
    const request = createRequest({ ...attempt, task: definition.name, headers, calledDirectly: true });
    mapItems.add(request);
    const item = createContext(definition, request, runtime, partsOf(map).controller);
    try {
      results.push((await callDirectly(definition, item, request.args, request.kwargs, true)) ?? null);
    } catch (thrown) {
      if (!isRetry(thrown) || innerCallOf(thrown, map.request) !== request) throw thrown;
      const { plan } = thrown;
      const next = {
        index,
        id: request.id,
        retries: plan.retries,
        ...nextArguments(plan, request, definition.parameters),
      };
      throw retryOfMap(map, thrown, { task: withProgress(signature, results, null, next), it });
    }
  }
  if (slice === null || results.length >= calls.length) return results;
  const { deliveryInfo, ignoreResult } = map.request;
  const options = { queue: slice.queue, priority: deliveryInfo.priority, ignore_result: ignoreResult, headers };
  const kwargs = { task: withProgress(signature, results, null), it };
  return map.replace(asSignature({ task: map.name, args: [], kwargs, options, immutable: true }, app));
}

/** Turns an item's retry or snooze into that of its map. Only the item's `maxRetries` applies. */
function retryOfMap(map: TaskContext, { plan, message, exc }: Retry, kwargs: Readonly<Record<string, unknown>>): Retry {
  const retries = map.request.retries + (plan.snooze === undefined ? 1 : 0);
  return Object.assign(new Retry({ ...plan, retries, args: [], kwargs }, '', exc), { message });
}

function asList(value: unknown): readonly unknown[] {
  if (Array.isArray(value)) return value as unknown[];
  throw new PythonError('TypeError', [`${value === null ? 'null' : typeof value} is not a list`]);
}

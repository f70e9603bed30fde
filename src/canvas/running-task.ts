/**
 * Implements the canvas methods of a running task: `task.replace()` and `task.addToChord()`.
 * Counterpart: replace and add_to_chord of celery/app/task.py, 5.6.3.
 */
import type { Backend } from '../backend/backend.ts';
import type { Config } from '../config/config.ts';
import { addToCanvas, continueCanvas } from '../protocol/canvas-time.ts';
import { PythonError } from '../protocol/exceptions.ts';
import { forwarded, withForwarded } from '../protocol/forwarding.ts';
import { keepVerbatim, plainForm } from '../protocol/serializers/verbatim.ts';
import type { ResultBase } from '../results/result-base.ts';
import { annotated } from '../tasks/annotations.ts';
import { noteReplacementSend, refuseLateReplacement } from '../tasks/context/asked-replacement.ts';
import { partsOf as contextPartsOf, type TaskCanvas, type TaskContext } from '../tasks/context/context.ts';
import { Ignore, replacedBy, replacedWith, type Replacement } from '../tasks/outcome/predicates.ts';
import type { TaskRequest } from '../tasks/outcome/request.ts';
import type { TaskRegistry } from '../tasks/registry.ts';
import type { TaskDefinition } from '../tasks/task.ts';
import { trackSend, type CanvasApp } from './canvas-app.ts';
import { Chain } from './chain.ts';
import { Chord } from './chord.ts';
import { Group } from './group.ts';
import { pipe } from './pipe.ts';
import { asSignature, Signature } from './signature.ts';
import { isObjectNotArray, listOf } from '../util/values/objects.ts';
import { isChildId } from '../protocol/child-ids.ts';
import { nested } from './nesting.ts';
import { withPassedHeaders } from '../tasks/context/passed-headers.ts';
import { snapshot } from '../protocol/snapshot.ts';
import { asText } from '../protocol/values/as-text.ts';

type Headers = TaskRequest['headers'];

/** Lets a feature pass something on from a task to its replacement. A hook returns undefined if there is nothing. */
export interface ReplacementHooks {
  /** Returns additional headers for every task of the replacement. */
  replacementHeaders?(
    request: TaskRequest,
    definition: TaskDefinition | undefined,
    config: Config,
  ): Headers | undefined;
  /** Returns all headers for the task that takes over the id, given its own. */
  heirHeaders?(request: TaskRequest, own: Headers): Headers | undefined;
  /** Returns further headers for that task, which the hook `onReplace` must neither see nor pass on. */
  hiddenHeirHeaders?(request: TaskRequest): Headers | undefined;
}

export interface RunningTaskPorts {
  readonly features: readonly ReplacementHooks[];
  readonly app: CanvasApp & { readonly config: Config; readonly registry: TaskRegistry };
  readonly backend: () => Backend | Promise<Backend>;
}

export function taskCanvas(ports: RunningTaskPorts): TaskCanvas {
  return {
    replace: (context, signature) => replace(context, signature, ports),
    addToChord: (context, signature, lazy) =>
      trackSend(ports.app, 'an addition to the chord', () =>
        addToChord(context, lazy ? signature : snapshot(signature), lazy, ports),
      ),
  };
}

async function replace(context: TaskContext, given: unknown, { app, features }: RunningTaskPorts): Promise<Ignore> {
  const { request } = context;
  const signature = asSignature(given, app);
  const definition = app.registry.find(context.name);
  const configured = definition && annotated(definition, app.config.taskAnnotations);
  const added = features
    .map((feature) => feature.replacementHeaders?.(request, configured, app.config))
    .filter((headers) => headers !== undefined);
  // `prepareReplacement` writes this task's id and callbacks into the signature. Give it a copy, because user code may
  // pass the same signature object to `replace()` in many tasks.
  const copy =
    added.length === 0
      ? signature.copy()
      : added.reduce<Signature>((last, headers) => withHeaders(last, headers), signature);
  const prepared = prepareReplacement(withForwarded(request), copy, app);
  setHeirHeaders(request, prepared, features);
  const hooks = definition?.hooks;
  const replacement =
    hooks?.onReplace === undefined
      ? prepared
      : await shownTo((shown) => hooks.onReplace?.(context, shown), prepared, app);
  addHiddenHeaders(request, replacement, features);
  if (request.isEager) {
    const result = await replacement.runEagerly([], {}, {});
    return replacedBy(await result.get());
  }
  return noteReplacementSend(context, sendReplacement(context, replacement, app));
}

/**
 * Returns the Ignore that ends the task without a result. The replacement later stores its own under the same id, so the
 * tasks that this task has sent do not appear in that result's `children`.
 */
async function sendReplacement(
  context: TaskContext,
  replacement: Signature,
  app: RunningTaskPorts['app'],
): Promise<Ignore> {
  const sent = describe(context.request.id, replacement, app);
  const { runtime, run } = contextPartsOf(context);
  // The run may have reached its hard time limit during the hook `onReplace`.
  refuseLateReplacement(context);
  if (run !== undefined && (await runtime.mayReplace?.(run)) === false) {
    if (context.endedBy !== undefined) throw context.endedBy;
    return new Ignore();
  }
  continueCanvas(context);
  await trackSend(app, replacement.task, () => replacement.dispatch([], {}, {}));
  return replacedWith(sent);
}

/** Calls a hook with the plain form of a replacement. Returns the replacement with the hook's changes. */
async function shownTo(
  hook: (shown: Signature) => unknown,
  replacement: Signature,
  app: CanvasApp,
): Promise<Signature> {
  const shown = asSignature(asText(plainForm(replacement)), app);
  await hook(shown);
  return asSignature(keepVerbatim(shown, replacement), app);
}

/** Describes a replacement for the worker, which decides what it inherits (protocol/origin.ts). */
function describe(id: string, replacement: Signature, { canvas, config }: RunningTaskPorts['app']): Replacement {
  const heir = heirOf(id, replacement);
  const ignoresResult =
    heir !== undefined && Boolean({ ...canvas.ownOptionsOf?.(heir.task), ...heir.options }['ignore_result']);
  const first = replacement instanceof Chain ? (replacement as Chain).tasks[0] : replacement;
  if (heir === undefined || heir !== first) return { call: null, ignoresResult };
  const { task, args, kwargs, options } = heir;
  const queue = canvas.queueOf?.({ task, args, kwargs, options, argsAsList: false });
  const headers = withPassedHeaders(config, isObjectNotArray(options['headers']) ? options['headers'] : undefined);
  return {
    call: queue === undefined ? null : { task, args, kwargs, queue, ...(headers && { headers }) },
    ignoresResult,
  };
}

function setHeirHeaders(request: TaskRequest, replacement: Signature, features: readonly ReplacementHooks[]): void {
  const options = heirOf(request.id, replacement)?.options;
  if (options === undefined) return;
  // A step waits for this result.
  if (isChildId(request.id)) options['ignore_result'] = false;
  for (const feature of features) {
    const headers = feature.heirHeaders?.(request, isObjectNotArray(options['headers']) ? options['headers'] : {});
    if (headers !== undefined) options['headers'] = headers;
  }
}

function addHiddenHeaders(request: TaskRequest, replacement: Signature, features: readonly ReplacementHooks[]): void {
  const options = heirOf(request.id, replacement)?.options;
  if (options === undefined) return;
  for (const feature of features) {
    const [own, added] = [options['headers'], feature.hiddenHeirHeaders?.(request)];
    if (added !== undefined) options['headers'] = { ...(isObjectNotArray(own) && own), ...added };
  }
}

/** Returns the task of a replacement that has taken over the id. */
function heirOf(id: string, replacement: Signature): Signature | undefined {
  return finalTasks(replacement).find((task) => task.id === id);
}

/** Returns the single tasks that a signature runs one after another: the members of a chain, and the body of a chord. */
function finalTasks(signature: Signature): Signature[] {
  if (signature instanceof Chain) return (signature as Chain).tasks.flatMap(finalTasks);
  if (!(signature instanceof Chord)) return [signature];
  const { body } = signature as Chord;
  return body === null ? [] : finalTasks(body);
}

/**
 * Prepares a signature to replace the request. It inherits the request's id, callbacks and position in a chain, group
 * or chord.
 */
function prepareReplacement(request: TaskRequest, given: Signature, app: CanvasApp): Signature {
  if ('chord' in given.options) throw improperlyConfigured('A signature replacing a task must not be part of a chord');
  if (given instanceof Chain && given.tasks.length === 0)
    throw improperlyConfigured('Cannot replace with an empty chain');
  let replacement = groupToChord(given, app);
  // The replacement must end in a single task, which takes over the replaced task's callbacks and counts as one task in
  // an enclosing chord. So if the chain ends in a group, wrap that group in a chord whose body only collects the
  // results.
  if (replacement instanceof Chain) {
    const { tasks } = replacement as Chain;
    replacement.kwargs['tasks'] = [...tasks.slice(0, -1), groupToChord(tasks.at(-1) as Signature, app)];
  }
  for (const callback of request.callbacks ?? []) replacement.link(callback);
  for (const errback of request.errbacks ?? []) replacement.linkError(errback);
  if (replacement instanceof Chain) {
    // If the replaced task was part of a chain, the rest of that chain is appended to the replacement below. Callbacks
    // on the replacement chain as a whole would then run too late, so move them to the task that is last now.
    const last = (replacement as Chain).tasks.at(-1);
    const links = listOf(replacement.options['link']);
    if (last !== undefined && links.length > 0) last.options['link'] = [...listOf(last.options['link']), ...links];
    delete replacement.options['link'];
  }
  // The replacement must take the replaced task's id, because callers wait for the result under that id. `freeze()`
  // keeps an existing id, so first drop any that the signature got from an earlier freeze or send.
  replacement.forget(['task_id']);
  replacement.freeze({ taskId: request.id });
  const nesting = { replaced_task_nesting: request.replacedTaskNesting + 1 };
  Object.assign(replacement.options, {
    chord: request.chord,
    group_id: request.group,
    group_index: request.groupIndex,
    root_id: request.rootId,
    ...nesting,
  });
  if (replacement instanceof Chain)
    for (const task of (replacement as Chain).tasks) Object.assign(task.options, nesting);
  for (const element of [...(request.chain ?? [])].reverse()) {
    const next = asSignature(element, app);
    Object.assign(next.options, nesting);
    replacement = pipe(replacement, next);
  }
  return replacement;
}

/**
 * Wraps a group in a chord whose body only collects the results; returns other signatures unchanged. Unlike a group,
 * that single body task can take a task id and callbacks, and counts as one task in an enclosing chord.
 */
function groupToChord(given: Signature, app: CanvasApp): Signature {
  if (!(given instanceof Group)) return given;
  const accumulate = new Signature({ task: 'celery.accumulate', args: [], kwargs: { index: 0 }, options: {} }, app);
  return pipe(given as Signature, accumulate);
}

async function addToChord(
  context: TaskContext,
  given: unknown,
  lazy: boolean,
  { app, backend }: RunningTaskPorts,
): Promise<Signature | ResultBase> {
  const { group, groupIndex, chord, rootId } = context.request;
  if (chord === null || group === null)
    throw new PythonError('ValueError', ['Current task is not member of any chord']);
  // The chord's size grows by exactly one below, so a group is wrapped in a chord of its own, whose body counts as that
  // one task. Differs from Celery, where an added group is counted separately and the chord never completes.
  const signature = asSignature(given, app);
  // The next lines write ids and chord options into the signature, so work on a copy: user code may add the same object
  // many times. With `lazy` the caller sends the task itself, possibly through the original object, so modify the
  // original, as Celery does.
  const added = groupToChord(lazy ? signature : signature.copy(), app);
  // With `lazy`, user code gets the signature, so the body becomes verbatim only when it is sent.
  const body = lazy ? chord : forwarded(chord);
  Object.assign(added.options, { group_id: group, group_index: groupIndex, chord: body, root_id: rootId });
  added.freeze();
  // The added part may be the last, and then sends the chord's body, which may have been revoked long ago.
  addToCanvas(context, taskIdsOf(added));
  // Increase the chord size before sending, so that the chord cannot complete without the new task.
  await (await backend()).chords.addToSize(group);
  return lazy ? added : added.dispatch([], {}, {});
}

function taskIdsOf(signature: Signature): unknown[] {
  return partsOf(signature)?.flatMap((part) => taskIdsOf(asSignature(part, signature.app))) ?? [signature.id];
}

/** Creates Celery's ImproperlyConfigured error. */
function improperlyConfigured(message: string): PythonError {
  return new PythonError('ImproperlyConfigured', [message], { module: 'celery.exceptions' });
}

/** Returns a copy in which every task, callback and errback has these headers beside its own. */
function withHeaders(signature: Signature, headers: Readonly<Record<string, unknown>>): Signature {
  return nested(() => {
    const copy = signature.copy();
    const { options } = copy;
    const visit = (part: unknown): Signature => withHeaders(asSignature(part, signature.app), headers);
    const parts = partsOf(copy);
    parts?.forEach((part, index) => (parts[index] = visit(part)));
    if (copy instanceof Chord && copy.body !== null) (copy as Chord).body = visit(copy.body);
    for (const name of ['link', 'link_error'])
      if (options[name] != null) options[name] = listOf(options[name]).map(visit);
    // The headers of a chain, group or chord replace those of its tasks. So it gets these only if it has some already.
    const own = options['headers'];
    if (parts === null || own !== undefined) options['headers'] = { ...(isObjectNotArray(own) && own), ...headers };
    return copy;
  });
}

/** Returns the members of a chain or group, or the header of a chord. Returns null for a single task. */
function partsOf(signature: Signature): Signature[] | null {
  const hasParts = signature instanceof Chain || signature instanceof Group || signature instanceof Chord;
  return hasParts ? signature.tasks : null;
}

/**
 * Factory functions for signatures: `signature`, `chain`, `group`, `chord`, `chunks`, `xmap` and `xstarmap`. Import
 * this file to use the canvas, because it registers all signature types.
 * Counterpart: celery/canvas.py, 5.7.0.
 */
// oxlint-disable prefer-rest-params -- see canvas/call-checks.ts
import { InvalidSignatureError } from '../errors.ts';
import { toWireOptions, type SendOptions } from '../tasks/options/send-options.ts';
import { checkArguments, checkOptions, isEmpty, isIteration, rejectSurplus, USE_SET } from './call-checks.ts';
import { isCanvasApp, type CanvasApp } from './canvas-app.ts';
import { Chain } from './chain.ts';
import { Chord } from './chord.ts';
import { Group } from './group.ts';
import { Chunks, ItemMap } from './maps.ts';
import { pipe, pipeAll } from './pipe.ts';
import { readSignature } from './read.ts';
import {
  asSignature,
  defineConstructs,
  Signature,
  type AcceptsOf,
  type AnySignature,
  type EndingAs,
  type ResultOf,
  type SignatureLike,
  type TakesResult,
  type TaskSignature,
} from './signature.ts';
import { fromStoredForm } from './stored-form.ts';
import type {
  AcceptedByAll,
  FirstOf,
  SignatureOrTask,
  IsSignature,
  LastOf,
  Linked,
  LinkedSignatures,
  ResultsOf,
  Signatures,
} from './typing.ts';

defineConstructs({ pipe, read: readSignature });

/**
 * Options of `signature()`: the send options, plus `immutable`, which makes the task ignore the previous task's result.
 */
export interface SignatureOptions extends SendOptions {
  /** If true, the task does not receive the previous task's result as its first argument. */
  readonly immutable?: boolean;
}

/**
 * Creates a signature from a task name, or from a signature serialized by celeriac or Python. Given an existing
 * signature, it returns a copy with the options applied.
 *
 * @throws InvalidSignatureError
 * @example
 * ```ts
 * import { signature } from 'celeriac';
 * import { app } from './tasks.ts';
 *
 * const result = await signature('tasks.add', { args: [2, 2] }, app).applyAsync();
 * console.log(await result.get({ timeout: 10 })); // 4
 * ```
 */
export function signature<Accepts extends readonly unknown[] = readonly unknown[], Result = unknown>(
  task: string,
  options?: SignatureOptions,
  app?: CanvasApp,
): TaskSignature<Accepts, Result>;
export function signature(task: string | SignatureLike, options?: SignatureOptions, app?: CanvasApp): Signature;
export function signature(task: string | SignatureLike, options: SignatureOptions = {}, app?: CanvasApp): Signature {
  if (isIteration(arguments, 1)) return signature(task);
  // In Python, the third argument has the keyword arguments.
  checkOptions(isCanvasApp(app) ? [task, options] : arguments, 1);
  const { args = [], kwargs = {}, immutable, ...rest } = { ...options };
  checkArguments(args, kwargs);
  if (typeof task !== 'string') {
    const copy =
      task instanceof Signature ? (task as unknown as Signature).clone() : readSignature(fromStoredForm(task), app);
    if (app !== undefined) copy.bind(app);
    const [moreArgs, moreKwargs] = [isEmpty(args) ? [] : args, { ...kwargs }];
    const merged = moreArgs.length + Object.keys(moreKwargs).length > 0 ? copy.clone(moreArgs, moreKwargs) : copy;
    return merged.set(immutable === undefined ? rest : { ...rest, immutable });
  }
  if (task === '') throw new InvalidSignatureError('a signature needs the name of a task');
  if (/^\{\s*"/.test(task))
    throw new InvalidSignatureError('a signature needs the name of a task, not JSON text: pass JSON.parse(text)');
  return new Signature({ task, args, kwargs, options: toWireOptions(rest), immutable: immutable ?? false }, app);
}

/**
 * Converts a signature or its serialized form to a signature bound to the app. Returns null for null or undefined.
 *
 * @throws InvalidSignatureError
 */
export function maybeSignature(
  data: unknown,
  app?: CanvasApp,
  options: { readonly clone?: boolean } = {},
): Signature | null {
  if (data === null || data === undefined) return null;
  let found = asSignature(fromStoredForm(data), app);
  if (options.clone === true && data instanceof Signature) found = found.clone();
  if (app !== undefined) found.bind(app);
  return found;
}

/**
 * Creates a chain: the tasks run in sequence, and each receives the previous result. `chain(a, b, c)` is
 * `a.pipe(b).pipe(c)`.
 * @example
 * ```ts
 * import { chain } from 'celeriac';
 * import { add } from './tasks.ts';
 *
 * const result = await chain(add.s(2, 2), add.s(4)).applyAsync();
 * console.log(await result.get({ timeout: 10 })); // 8
 * ```
 */
export function chain<const Tasks extends readonly AnySignature[]>(
  ...tasks: Linked<Tasks>
): EndingAs<LastOf<Tasks>, AcceptsOf<FirstOf<Tasks>>>;
export function chain<Each extends AnySignature>(tasks: Iterable<Each>): EndingAs<Each, AcceptsOf<Each>>;
export function chain<const Tasks extends readonly SignatureOrTask[]>(...tasks: LinkedSignatures<Tasks>): never;
export function chain(...tasks: readonly unknown[]): unknown {
  const list = toSignatureList(tasks);
  const [only] = list;
  // A single signature, `chain(a)`, is wrapped as it is, like in Celery. All other forms, including `chain([a])`, are
  // joined with the rules of Celery's `|`, which for example flatten nested chains.
  if (tasks.length === 1 && only !== undefined && tasks[0] === only) return new Chain([only]);
  return pipeAll(list);
}

/**
 * Creates a group of tasks that run in parallel.
 * @example
 * ```ts
 * import { group } from 'celeriac';
 * import { add } from './tasks.ts';
 *
 * const results = await group(add.s(1, 1), add.s(2, 2)).applyAsync();
 * console.log(await results.get({ timeout: 10 })); // [ 2, 4 ]
 * ```
 */
export function group<const Tasks extends readonly AnySignature[]>(
  ...tasks: Tasks
): Group<AcceptedByAll<Tasks>, ResultsOf<Tasks>>;
export function group<Each extends AnySignature>(tasks: Iterable<Each>): Group<AcceptsOf<Each>, ResultOf<Each>[]>;
export function group<const Tasks extends readonly SignatureOrTask[]>(...tasks: Signatures<Tasks>): never;
export function group(...tasks: readonly unknown[]): Group {
  const list = toSignatureList(tasks);
  const [only] = list;
  if (tasks.length !== 1 || only === undefined || tasks[0] !== only) return new Group(list);
  return new Group(only instanceof Group ? (only as Group).tasks : [only.clone()]);
}

/**
 * Creates a chord: the header tasks run in parallel, then the body runs with the list of their results.
 * @example
 * ```ts
 * import { chord } from 'celeriac';
 * import { add, app } from './tasks.ts';
 *
 * const sum = app.remote<[numbers: number[]], number>('tasks.sum');
 * const result = await chord([add.s(1, 1), add.s(2, 2)], sum.s()).applyAsync();
 * console.log(await result.get({ timeout: 10 })); // 6
 * ```
 */
export function chord<Accepts extends readonly unknown[], Results, Body extends AnySignature>(
  header: Group<Accepts, Results & readonly unknown[]>,
  body: Body & TakesResult<Results, Body>,
): EndingAs<Body, Accepts> & Chord<Accepts, ResultOf<Body>>;
export function chord<Each extends AnySignature, Body extends AnySignature>(
  header: Each | Iterable<Each>,
  body: Body & TakesResult<ResultOf<Each>[], Body>,
): EndingAs<Body, AcceptsOf<Each>> & Chord<AcceptsOf<Each>, ResultOf<Body>>;
export function chord<Each extends AnySignature, Body extends SignatureOrTask>(
  header: Each | Iterable<Each>,
  body: Body & IsSignature<Body> & TakesResult<ResultOf<Each>[], Body>,
): never;
export function chord(header: unknown, body: unknown): unknown {
  rejectSurplus(arguments, 2, USE_SET);
  return new Chord(isList(header) ? [...header] : header, asSignature(body));
}

/** Creates a single task that calls `task` once per item, passing the item as the only argument. */
export function xmap<Of extends AnySignature>(task: Of, items: Iterable<unknown>): ItemMap<ResultOf<Of>[]> {
  rejectSurplus(arguments, 2, USE_SET);
  return new ItemMap('xmap', task, [...items]);
}

/** Creates a single task that calls `task` once per item. Each item is a list of arguments. */
export function xstarmap<Of extends AnySignature>(
  task: Of,
  items: Iterable<readonly unknown[]>,
): ItemMap<ResultOf<Of>[]> {
  rejectSurplus(arguments, 2, USE_SET);
  return new ItemMap('xstarmap', task, [...items]);
}

/**
 * Splits `items` (lists of arguments) into chunks of `size`. Each chunk is one message that calls `task` once per item.
 */
export function chunks<Of extends AnySignature>(
  task: Of,
  items: Iterable<readonly unknown[]>,
  size: number,
): Chunks<ResultOf<Of>[][]> {
  rejectSurplus(arguments, 3, USE_SET);
  return new Chunks(task, [...items], size);
}

function toSignatureList(tasks: readonly unknown[]): Signature[] {
  const [only] = tasks;
  const list = tasks.length === 1 && isList(only) ? [...only] : tasks;
  return list.map((task) => asSignature(task));
}

function isList(value: unknown): value is Iterable<unknown> {
  return typeof value === 'object' && value !== null && Symbol.iterator in value;
}

/**
 * A signature: one task with arguments and options, to be sent later, by whoever has it. What it is made of stands under
 * the wire's names, so that its JSON is Python's. The other constructs (chain, group, chord ...) are signatures too.
 * Counterpart: celery/canvas.py Signature, 5.7.0.
 *
 * `args` is replaced, never changed in place; `kwargs` and `options` belong to one signature each, but what stands in
 * `options.chord` may be shared: the body of a chord is one object for its whole header, and is frozen once.
 */
import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { InvalidSignatureError } from '../errors.ts';
import { callRepr, PYTHON_VIEW, pyRepr, Tuple } from '../protocol/values/python-repr.ts';
import { IS_SIGNATURE, type SignatureParts } from '../protocol/signature.ts';
import { isObjectNotArray, isPlainObject, listOf } from '../util/values/objects.ts';
import { AsyncResult } from '../results/async-result.ts';
import { noPorts } from '../results/no-ports.ts';
import type { ResultBase, ResultPorts } from '../results/result-base.ts';
import { findCurrentTask } from '../tasks/context/context.ts';
import { REPLY_TO } from '../tasks/outcome/reply-to.ts';
import { toWireOptions, type SendOptions, type WireOptions } from '../tasks/options/send-options.ts';
import { isCanvasApp, type CanvasApp, type CanvasPort, type TaskCall } from './canvas-app.ts';
import { textOrNull } from '../util/values/text-or-null.ts';
import { readLink } from './signature-errors.ts';
import { nested } from './nesting.ts';
import { mergeOptions, withoutNulls } from './options.ts';
import { copyStamps, mergedStamps, withOwnStamps, type StampOptions, type Stamps } from './stamps.ts';

/** Any signature, whatever it accepts. */
export type AnySignature = Signature<never>;
/** A signature, or what JSON has of one. */
export type SignatureLike = AnySignature | Readonly<Record<string, unknown>>;

type Args = readonly unknown[];
type Kwargs = Readonly<Record<string, unknown>>;

/** What freezing settles; see {@link Signature.freeze}. */
export interface FreezeOptions {
  readonly taskId?: string | null | undefined;
  readonly groupId?: string | null | undefined;
  readonly groupIndex?: number | null | undefined;
  /** The body that waits for it. */
  readonly chord?: SignatureLike | null | undefined;
  readonly rootId?: string | null | undefined;
  readonly parentId?: string | null | undefined;
}

/** Decides which stamps each part of a canvas gets. Counterpart: StampingVisitor of celery/canvas.py, 5.7.0. */
export interface StampingVisitor {
  onSignature(signature: AnySignature, stamps: Stamps): Stamps | null | undefined;
  onGroupStart?(group: AnySignature, stamps: Stamps): Stamps | null | undefined;
  onGroupEnd?(group: AnySignature, stamps: Stamps): void;
  onChainStart?(chain: AnySignature, stamps: Stamps): Stamps | null | undefined;
  onChainEnd?(chain: AnySignature, stamps: Stamps): void;
  /** @defaultValue what `onGroupStart` says of the header */
  onChordHeaderStart?(chord: AnySignature, stamps: Stamps): Stamps | null | undefined;
  onChordHeaderEnd?(chord: AnySignature, stamps: Stamps): void;
  onChordBody?(chord: AnySignature, stamps: Stamps): Stamps | null | undefined;
  onCallback?(callback: AnySignature, stamps: Stamps): Stamps | null | undefined;
  onErrback?(errback: AnySignature, stamps: Stamps): Stamps | null | undefined;
}

/** What a signature needs of the other constructs, which are made of signatures themselves. */
interface Constructs {
  pipe(left: Signature, right: Signature): Signature;
  read(data: unknown, app: CanvasApp | undefined): Signature;
}
let constructs: Constructs;

/** For canvas.ts, which knows all constructs. */
export function defineConstructs(known: Constructs): void {
  constructs = known;
}

/** The signature itself, or the one that JSON describes. @throws InvalidSignatureError */
export function asSignature(value: unknown, app?: CanvasApp): Signature {
  return value instanceof Signature ? value : constructs.read(value, app);
}

export interface SignatureInit extends Omit<SignatureParts, 'extra' | 'subtaskType' | 'immutable'> {
  readonly subtaskType?: string | null;
  readonly immutable?: boolean;
  readonly extra?: Kwargs;
  readonly argsAsList?: boolean;
}

/**
 * @typeParam Accepts - the arguments that may still come from the task before it in a chain.
 * @typeParam Result - what the task returns.
 */
export class Signature<in Accepts extends Args = Args, out Result = unknown> {
  /** Types only. */
  declare protected readonly types?: { readonly accepts: (...args: Accepts) => void; readonly result: Result };

  readonly task: string;
  args: Args;
  kwargs: Record<string, unknown>;
  /** Under the wire's names. */
  options: WireOptions;
  readonly subtaskType: string | null;
  /** Results of what runs before it are not passed to it. */
  immutable: boolean;
  readonly #extra: Kwargs;
  #argsAsList: boolean;
  #app: CanvasApp | undefined;

  constructor(init: SignatureInit, app?: CanvasApp) {
    this.task = init.task;
    this.args = init.args;
    this.kwargs = { ...init.kwargs };
    this.options = { ...init.options };
    this.subtaskType = init.subtaskType ?? null;
    this.immutable = init.immutable ?? false;
    this.#extra = init.extra ?? {};
    this.#argsAsList = init.argsAsList ?? false;
    this.#app = app;
  }

  get name(): string {
    return this.task;
  }

  /** The id its task will have; null before it is frozen. */
  get id(): string | null {
    return textOrNull(this.options['task_id']);
  }

  get rootId(): string | null {
    return textOrNull(this.options['root_id']);
  }

  get parentId(): string | null {
    return textOrNull(this.options['parent_id']);
  }

  /** The app it is sent by; undefined for one that knows none. @internal */
  get app(): CanvasApp | undefined {
    return this.#app;
  }

  /** Lets an app send it. @internal */
  bind(app: CanvasApp): this {
    this.#app = app;
    return this;
  }

  /** Sends the task; `args` go before its own. */
  delay(...args: Remaining<Accepts>): Promise<ResultBase<Result>> {
    return this.dispatch(args, {}, {}) as Promise<ResultBase<Result>>;
  }

  /**
   * Sends the task.
   *
   * @param options - `args` go before its own, `kwargs` and all others over them.
   * @throws InvalidSignatureError without an app; TypeError, ConfigError and EncodeError as `applyAsync` of a task.
   */
  async applyAsync(options: SendOptions = {}): Promise<ResultBase<Result>> {
    const { args = [], kwargs = {}, ...rest } = options;
    return (await this.dispatch(args, kwargs, toWireOptions(rest))) as ResultBase<Result>;
  }

  /** Runs it here and now, as `apply` of a task does. */
  async apply(options: SendOptions = {}): Promise<ResultBase<Result>> {
    const { args = [], kwargs = {}, ...rest } = options;
    return (await this.runEagerly(args, kwargs, toWireOptions(rest))) as ResultBase<Result>;
  }

  /** `applyAsync` with options under their wire names. @internal */
  async dispatch(args: Args, kwargs: Kwargs, options: WireOptions): Promise<ResultBase> {
    return this.port().send(this.call(args, kwargs, options));
  }

  /** `apply` with options under their wire names. @internal */
  async runEagerly(args: Args, kwargs: Kwargs, options: WireOptions): Promise<ResultBase> {
    return this.port().applyEagerly(this.call(args, kwargs, options));
  }

  /** What runs this one's result on: Celery's `|`. A group before a task becomes the header of a chord. */
  pipe<Own, Next extends AnySignature>(
    this: Signature<Accepts, Own>,
    next: Next & TakesResult<Own, Next>,
  ): EndingAs<Next, Accepts> {
    const piped = constructs.pipe(this as unknown as Signature, asSignature(next, this.app));
    return piped as unknown as EndingAs<Next, Accepts>;
  }

  /** A copy, with more arguments before its own, keywords and options over them. Celery: clone, partial. */
  clone(args: Args = [], kwargs: Kwargs = {}, options: WireOptions = {}): this {
    return nested(() => {
      const [ownArgs, ownKwargs, ownOptions] = this.merged(args, kwargs, options);
      return this.rebuilt(ownArgs, ownKwargs, copyOptions(ownOptions)) as unknown as this;
    });
  }

  /** A copy that is shown as it is. That of `clone` has a tuple for arguments, as in Celery. @internal */
  copy(): this {
    const copy = this.clone();
    copy.#argsAsList = this.#argsAsList;
    return copy;
  }

  /** A copy with these in place of its own. */
  replace(parts: {
    readonly args?: Args;
    readonly kwargs?: Kwargs;
    readonly options?: Omit<SendOptions, 'args' | 'kwargs'>;
  }): this {
    const copy = this.clone();
    if (parts.args !== undefined) copy.args = [...parts.args];
    if (parts.kwargs !== undefined) copy.kwargs = { ...parts.kwargs };
    if (parts.options !== undefined) copy.options = toWireOptions(parts.options);
    return copy;
  }

  /** Sets options of the call: `add.s(2, 2).set({ queue: 'q', countdown: 10 })`. */
  set(options: Omit<SendOptions, 'args' | 'kwargs'> & { readonly immutable?: boolean }): this {
    const { immutable, ...rest } = options;
    if ('args' in rest || 'kwargs' in rest)
      throw new TypeError('set() changes options; for arguments there is replace({ args, kwargs })');
    if (immutable !== undefined) this.setImmutable(immutable);
    Object.assign(this.options, toWireOptions(rest));
    return this;
  }

  /** Whether results of what runs before it are kept from it. */
  setImmutable(immutable: boolean): void {
    this.immutable = immutable;
  }

  /** Adds what is to run with the result. @returns the callback, as in Celery. */
  link<Callback extends SignatureLike>(callback: Callback): Callback {
    return this.addOption('link', callback);
  }

  /** Adds what is to run when it fails. @returns the errback, as in Celery. */
  linkError<Errback extends SignatureLike>(errback: Errback): Errback {
    this.addErrback(errback);
    return errback;
  }

  /** `linkError` that returns the signature itself. */
  onError(errback: SignatureLike): this {
    this.addErrback(errback);
    return this;
  }

  /**
   * Settles the ids of the task, so that it can be told of before it is sent; sent again, it has the same ids again. What
   * is settled already stays.
   */
  freeze(options: FreezeOptions = {}): ResultBase {
    const own = this.options;
    const { taskId, groupId, groupIndex, chord, rootId, parentId } = options;
    const id = textOrNull(own['task_id']) ?? (taskId || randomUUID());
    own['task_id'] = id;
    if (rootId) own['root_id'] = rootId;
    if (parentId) own['parent_id'] = parentId;
    if (!('reply_to' in own)) own['reply_to'] = REPLY_TO;
    if (groupId && !('group_id' in own)) own['group_id'] = groupId;
    if (chord) own['chord'] = chord;
    if (groupIndex !== null && groupIndex !== undefined) own['group_index'] = groupIndex;
    return this.resultOf(id);
  }

  /**
   * Stamps the task, its callbacks and errbacks: values that travel with it, and by which it can be revoked.
   *
   * @param stamps - what all get, or a visitor who decides for each.
   */
  stamp(stamps: StampingVisitor | Stamps, options: StampOptions = {}): this {
    const given: unknown = stamps;
    if (!isObjectNotArray(given)) throw new TypeError("stamp() takes stamps by name, such as { customer: 'c1' }");
    const isVisitor = 'onSignature' in stamps && typeof stamps['onSignature'] === 'function';
    if (isVisitor) this.stampWith(stamps as StampingVisitor, {}, options.append ?? false);
    else this.stampWith(null, stamps as Stamps, options.append ?? false);
    return this;
  }

  /** How many parts it is to a chord in whose header it stands. Celery: `_chord._descend`. @internal */
  chordSize(): number {
    return 1;
  }

  /** Forgets options of the task it ends with: `chord`, `group_id` ... Whoever sends the header says them again. */
  forget(names: readonly string[]): void {
    for (const name of names) Reflect.deleteProperty(this.options, name);
  }

  /**
   * Takes out of chords within it what each task of their headers has of the body: the chord has it already, and a message
   * would hold it once more for each task, at each level. Of what is about to be sent only.
   */
  slim(): void {
    // A task holds no chord.
  }

  /** Puts what follows a chord within a chain behind it, and out of its body. Of what is about to be sent only. */
  splitBodies(): void {
    // A task holds no chord.
  }

  /** Itself and all that is linked to it, and so on. @internal */
  flattenLinks(): Signature[] {
    return nested(() => [
      this as unknown as Signature,
      ...listOf(this.options['link']).flatMap((link) => asSignature(link, this.app).flattenLinks()),
    ]);
  }

  /** As Python prints the call: `tasks.add(2, 2)`. */
  toString(): string {
    const kwargs = Object.entries(this.kwargs).map(([name, value]) => `${name}=${pyRepr(value)}`);
    const call = callRepr(this.task, this.args);
    if (kwargs.length === 0) return call;
    return `${call.slice(0, -1)}${this.args.length === 0 ? '' : ', '}${kwargs.join(', ')})`;
  }

  toJSON(): Record<string, unknown> {
    const { task, args, kwargs, options, subtaskType, immutable } = this;
    return { task, args, kwargs, options, subtask_type: subtaskType, immutable, ...this.#extra };
  }

  get [IS_SIGNATURE](): true {
    return true;
  }

  /** In Python the arguments are a tuple, unless they came as a list. */
  [PYTHON_VIEW](): Record<string, unknown> {
    return { ...this.toJSON(), ...(this.#argsAsList ? {} : { args: new Tuple(this.args) }) };
  }

  // What follows is for the other constructs.

  /** A signature of its kind with these parts. @internal */
  protected rebuilt(args: Args, kwargs: Kwargs, options: WireOptions): Signature {
    const { task, subtaskType, immutable } = this;
    return new Signature({ task, args, kwargs, options, subtaskType, immutable }, this.#app);
  }

  /**
   * Own parts with those of a call: arguments before its own, keywords and options over them. Celery: `_merge`.
   * @internal
   */
  merged(args: Args, kwargs: Kwargs, options: WireOptions): [Args, Kwargs, WireOptions] {
    const mergedOptions = mergeOptions(this.options, options);
    if (this.immutable) return [this.args, this.kwargs, mergedOptions];
    return [
      args.length > 0 ? [...args, ...this.args] : this.args,
      Object.keys(kwargs).length > 0 ? { ...this.kwargs, ...kwargs } : this.kwargs,
      mergedOptions,
    ];
  }

  /** @internal */
  protected call(args: Args, kwargs: Kwargs, options: WireOptions): TaskCall {
    const [ownArgs, ownKwargs, ownOptions] = this.merged(args, kwargs, withoutNulls(options));
    return {
      task: this.task,
      args: ownArgs,
      kwargs: ownKwargs,
      options: ownOptions,
      argsAsList: this.#argsAsList && ownArgs === this.args,
    };
  }

  /** @throws InvalidSignatureError @internal */
  port(): CanvasPort {
    const app = this.app ?? findCurrentTask()?.app;
    if (isCanvasApp(app)) return app.canvas;
    throw new InvalidSignatureError(
      `signature of "${this.task}" has no app that could send it: make it by app.signature(), or bind(app)`,
    );
  }

  /** Whether its app runs tasks in place. One without an app may still have nothing to send. */
  protected isEager(): boolean {
    const app = this.app ?? findCurrentTask()?.app;
    return isCanvasApp(app) && app.canvas.config().taskAlwaysEager;
  }

  /** @internal */
  protected resultPorts(): ResultPorts {
    const app = this.app ?? findCurrentTask()?.app;
    return isCanvasApp(app) ? app.canvas.results : NO_RESULTS;
  }

  /** @internal */
  protected resultOf(id: string): AsyncResult {
    return new AsyncResult(id, this.resultPorts());
  }

  /** @internal */
  protected addErrback(errback: SignatureLike): void {
    this.addOption('link_error', errback);
  }

  /** Adds a callback to an option itself, wherever `link` and `linkError` of this construct would have put it. */
  addOption<Item extends SignatureLike>(name: 'link' | 'link_error', item: Item): Item {
    const link = readLink(item, name === 'link' ? 'link' : 'linkError');
    const items = listOf(this.options[name]);
    const plain = plainOf(link);
    if (!items.some((known) => isDeepStrictEqual(plainOf(known), plain))) items.push(link);
    this.options[name] = items;
    return item;
  }

  /** @param stamps - what all get, with `stamped_headers` where names and values are not the same. @internal */
  stampWith(visitor: StampingVisitor | null, stamps: Stamps, append: boolean): void {
    nested(() => {
      this.stampLinks(visitor, stamps, append);
      const own = visitor?.onSignature(this, { ...stamps }) ?? null;
      Object.assign(this.options, this.collectStamps(visitor === null ? null : (own ?? {}), append, stamps));
    });
  }

  /** @internal */
  protected stampLinks(visitor: StampingVisitor | null, stamps: Stamps, append: boolean): void {
    for (const [name, say] of [
      ['link', 'onCallback'],
      ['link_error', 'onErrback'],
    ] as const) {
      if (!(name in this.options)) continue;
      const links = listOf(this.options[name]).map((link) => asSignature(link, this.app));
      let own = copyStamps(stamps);
      for (const link of links) {
        const said = visitor === null ? null : (visitor[say]?.(link, { ...own }) ?? {});
        own = mergedStamps(own, said, append);
        link.stampWith(visitor, own, append);
      }
      this.options[name] = links;
    }
  }

  /** Stamps of a visitor, a call and its own in one. @internal */
  protected collectStamps(said: Stamps | null, append: boolean, given: Stamps): Stamps {
    return withOwnStamps(this.options, mergedStamps(given, said, append), append);
  }
}

/** The app that the first of them knows which knows one. */
export function appOf(signatures: readonly (Signature | null)[]): CanvasApp | undefined {
  return nested(() => {
    for (const signature of signatures) if (signature?.app !== undefined) return signature.app;
    return undefined;
  });
}

/** The arguments that may still be given; any, where nobody knows. */
type Remaining<Accepts extends Args> = [Accepts] extends [never] ? Args : Accepts;

/** A signature whose result is that of one task. */
export interface TaskSignature<in Accepts extends Args = Args, out Result = unknown> extends Signature<
  Accepts,
  Result
> {
  delay(...args: Remaining<Accepts>): Promise<AsyncResult<Result>>;
  applyAsync(options?: SendOptions): Promise<AsyncResult<Result>>;
  apply(options?: SendOptions): Promise<AsyncResult<Result>>;
}

export type AcceptsOf<Of> = Of extends Signature<infer Accepts> ? Accepts : never;
export type ResultOf<Of> = Of extends Signature<never, infer Result> ? Result : never;

/** What a task is that takes another one's result; results and tasks of unknown types are taken on trust. */
export type TakesResult<Result, Next> = [AcceptsOf<Next>] extends [never]
  ? unknown
  : IsUnknown<Result> extends true
    ? unknown
    : [Result] extends AcceptsOf<Next>
      ? unknown
      : { readonly 'this task does not take the result before it': Result };

type IsUnknown<Result> = unknown extends Result
  ? true
  : Result extends readonly (infer Each)[]
    ? unknown extends Each
      ? true
      : false
    : false;

/** A signature that accepts this, and ends as the other one does. */
export type EndingAs<Last, Accepts extends Args> =
  Last extends TaskSignature<never> ? TaskSignature<Accepts, ResultOf<Last>> : Signature<Accepts, ResultOf<Last>>;

/** Callbacks become the copy's own; the body of a chord is the same for all its header. */
function copyOptions(options: WireOptions): WireOptions {
  const copy: WireOptions = {};
  for (const name of Object.keys(options)) {
    const value = options[name];
    copy[name] = typeof value === 'object' && value !== null ? copyOption(name, value) : value;
  }
  return copy;
}

function copyOption(name: string, value: object): unknown {
  if (value instanceof Signature) return name === 'chord' ? value : (value as Signature).clone();
  if (Array.isArray(value)) {
    return value.map((item: unknown) => (typeof item === 'object' && item !== null ? copyOption(name, item) : item));
  }
  if (name === 'chord' || !isPlainObject(value)) return value;
  return nested(() =>
    Object.fromEntries(
      Object.entries(value).map(([key, item]) => [
        key,
        typeof item === 'object' && item !== null ? copyOption(key, item) : item,
      ]),
    ),
  );
}

function plainOf(item: unknown): unknown {
  return item instanceof Signature ? item.toJSON() : item;
}

/** Of signatures that know no app: frozen all the same, since their ids are all that is wanted. */
const NO_RESULTS = noPorts(() => new InvalidSignatureError('the result of a signature without an app asks no backend'));

/**
 * A chord consists of a header, whose tasks run in parallel, and a body, which runs with the list of their results.
 * Counterpart: celery/canvas.py _chord, 5.7.0.
 */
// oxlint-disable prefer-rest-params -- see canvas/call-checks.ts
import { randomUUID } from 'node:crypto';
import { InvalidSignatureError } from '../errors.ts';
import type { ResultBase } from '../results/result-base.ts';
import type { SendOptions, WireOptions } from '../tasks/options/send-options.ts';
import { checkNames, checkOptions, FREEZE_OPTIONS, isEmpty, ONE_SIGNATURE, rejectSurplus } from './call-checks.ts';
import { chordBackendOf, isCanvasApp, type CanvasApp } from './canvas-app.ts';
import { bodyOptions, splitOptions, withCallbacks } from './chord-options.ts';
import { freezeLast, Group, isEmptyGroup } from './group.ts';
import { nested } from './nesting.ts';
import {
  appOf,
  asSignature,
  Signature,
  storesArguments,
  type FreezeOptions,
  type SignatureInit,
  type SignatureLike,
  type StampingVisitor,
} from './signature.ts';
import { sendUnlock } from './send-unlock.ts';
import type { Stamps } from './stamps.ts';
import { textOrNull } from '../util/values/text-or-null.ts';
import { headerConfigOf, passedHeadersOf, sendingWith } from '../tasks/context/passed-headers.ts';
import { findCurrentTask } from '../tasks/context/context.ts';
import type { Args, Kwargs } from '../tasks/arguments/binding.ts';

/** Parameters that Celery's `chord.run` consumes instead of passing them to the header. */
const RUN_PARAMETERS: ReadonlySet<string> = new Set(['app', 'interval', 'max_retries', 'eager', 'task_id']);

/** Options that change an eager run of a task. Those for its delivery, such as `queue`, have no effect to lose. */
const EAGER_OPTIONS = ['taskId', 'link', 'linkError', 'headers', 'stamps', 'retries'] as const;

/** The arguments and options for sending a chord. */
interface RunOptions {
  readonly args: Args;
  readonly kwargs: Kwargs;
  /** The task id of the chord's body. */
  readonly taskId: string | null;
  readonly options: WireOptions;
  /** `countdown` and `eta`, which delay the header. */
  readonly delay: WireOptions;
}

/** A group of tasks (the header), and a task that receives all their results (the body). `chord()` creates it. */
export class Chord<in Accepts extends Args = Args, out Result = unknown> extends Signature<Accepts, Result> {
  /** @param header - a group, or a list of tasks. */
  constructor(
    header: unknown,
    body: Signature | null,
    options: WireOptions = {},
    app?: CanvasApp,
    rest: Partial<Pick<SignatureInit, 'task' | 'args' | 'kwargs' | 'immutable'>> = {},
  ) {
    const { task = 'celery.chord', args = [], kwargs = { kwargs: {} }, immutable = false } = rest;
    const parts = { ...kwargs, header: headerTasks(header, app), body };
    super({ task, args, kwargs: parts, options, subtaskType: 'chord', immutable }, app);
  }

  /** The header: a list of tasks at first, and a group once `freeze()` has assigned the ids. */
  get header(): Group | Signature[] {
    return this.kwargs['header'] as Group | Signature[];
  }

  /** The tasks of the header. */
  get tasks(): Signature[] {
    const { header } = this;
    return header instanceof Group ? header.tasks : header;
  }

  /** The task that receives the results of the header, or null if it has not been set. */
  get body(): Signature | null {
    return this.kwargs['body'] as Signature | null;
  }

  /** Replaces the task that receives the results of the header. */
  set body(body: Signature | null) {
    this.kwargs['body'] = body;
  }

  /** @internal */
  override get app(): CanvasApp | undefined {
    return super.app ?? appOf([...this.tasks, this.body]);
  }

  /** @internal */
  override bind(app: CanvasApp): this {
    nested(() => {
      for (const task of this.tasks) task.bind(app);
      this.body?.bind(app);
    });
    return super.bind(app);
  }

  override async apply(options: SendOptions = {}): Promise<ResultBase<Result>> {
    checkOptions(arguments);
    // Differs from Celery, which ignores the options.
    const lost = EAGER_OPTIONS.find((name) => Boolean(options[name]) && !isEmpty(options[name]));
    if (lost !== undefined)
      throw new TypeError(`a chord's apply() cannot use "${lost}": set it on the body or on the header's tasks`);
    return super.apply(options);
  }

  /** @internal */
  override async dispatch(args: Args, kwargs: Kwargs, given: WireOptions): Promise<ResultBase> {
    const { task_id: givenId = null, ...rest } = given;
    const { delay, callbacks, options } = splitOptions(rest);
    const { body: givenBody, ...otherKwargs } = kwargs;
    const ownArgs = args.length > 0 && !this.immutable ? [...args, ...this.args] : this.args;
    const body = (givenBody instanceof Signature ? givenBody : this.#bodyOrThrow()).clone([], {}, bodyOptions(options));
    const headerKwargs = { ...(this.kwargs['kwargs'] as Kwargs | undefined), ...otherKwargs };
    if (this.isEager()) {
      return this.#runEagerly(args, kwargs, withCallbacks(body, { ...this.options, ...callbacks }));
    }
    const { header } = this;
    const id = textOrNull(this.options['task_id']);
    const group =
      header instanceof Group
        ? header.clone()
        : new Group([...header], { task_id: id ?? randomUUID() }, isCanvasApp(this.app) ? this.app : undefined);
    return this.#run(group, body, {
      args: ownArgs,
      kwargs: headerKwargs,
      taskId: textOrNull(givenId) ?? id,
      options: { ...options, ...callbacks },
      delay,
    });
  }

  /** @internal */
  override async runEagerly(args: Args, kwargs: Kwargs): Promise<ResultBase> {
    return this.#runEagerly(args, kwargs, this.#bodyOrThrow());
  }

  /**
   * Assigns ids to the header and then to the body. Returns the body's result, whose first ancestor is the header's
   * result.
   */
  override freeze(options: FreezeOptions = {}): ResultBase {
    checkNames('freeze', arguments, FREEZE_OPTIONS);
    return nested(() => {
      const { taskId, groupId, groupIndex, chord, rootId, parentId } = options;
      const { body } = this;
      const group = this.#headerGroup();
      const headerResult = group.freeze({ parentId, rootId, chord: chordOption(body) });
      this.options['task_id'] = group.id;
      if (body === null) return headerResult;
      const bodyResult = freezeLast(body, { taskId, rootId, chord, groupId, groupIndex });
      earliestResult(bodyResult).parent = headerResult;
      return bodyResult;
    });
  }

  /** Adds the callback to the body only, as in Celery. */
  override link<Callback extends SignatureLike>(callback: Callback): Callback {
    rejectSurplus(arguments, 1, ONE_SIGNATURE);
    this.#bodyOrThrow().link(callback);
    return callback;
  }

  /** Sets `immutable` on the header tasks only, as in Celery. */
  override setImmutable(immutable: boolean): void {
    nested(() => this.tasks.forEach((task) => task.setImmutable(immutable)));
  }

  /** @internal */
  override chordSize(): number {
    return nested(() => this.body?.chordSize() ?? 0);
  }

  override forget(names: readonly string[]): void {
    super.forget(names);
    nested(() => this.body?.forget(names));
  }

  override slim(): void {
    nested(() => {
      const { header } = this;
      for (const part of header instanceof Group ? [header as Signature] : header) part.forget(['chord']);
      for (const task of this.tasks) task.slim();
      this.body?.slim();
    });
  }

  /** @internal */
  override stampWith(visitor: StampingVisitor | null, given: Stamps, append: boolean): void {
    nested(() => {
      const self = this as unknown as Signature<never>;
      const own = visitor === null ? null : (this.#headerStamps(visitor, given) ?? {});
      let stamps = this.collectStamps(own, append, given);
      this.stampLinks(visitor, stamps, append);
      for (const task of this.tasks) task.stampWith(visitor, stamps, append);
      if (visitor === null) return;
      if (visitor.onChordHeaderEnd === undefined) visitor.onGroupEnd?.(this.#headerGroup(), stamps);
      else visitor.onChordHeaderEnd(self, stamps);
      if (this.body === null) return;
      stamps = this.collectStamps(visitor.onChordBody?.(self, { ...stamps }) ?? {}, append, stamps);
      this.body.stampWith(visitor, stamps, append);
    });
  }

  override toString(): string {
    const header = `[${this.tasks.map(String).join(', ')}]`;
    return this.body === null ? `<chord without body: ${header}>` : `%${this.body.task}(${header})`;
  }

  /** @internal */
  protected override rebuilt(args: Args, kwargs: Kwargs, options: WireOptions): Signature {
    const { header, body, ...rest } = kwargs;
    const copy = body instanceof Signature ? body.clone() : null;
    const { task, immutable } = this;
    return new Chord(header, copy, options, super.app, { task, args, kwargs: rest, immutable });
  }

  /** @internal */
  protected override addErrback(errback: SignatureLike): void {
    const { header } = this;
    if (isCanvasApp(this.app) && this.app.canvas.config().taskAllowErrorCbOnChordHeader) {
      // With `task_allow_error_cb_on_chord_header`, each header task gets a copy of the errback too. Celery copies it
      // with clone(immutable=True), which only sets a send option named `immutable` and does not make the signature
      // immutable. This copy does the same.
      for (const task of header instanceof Group ? [header as Signature] : header) {
        task.linkError(asSignature(errback, this.app).clone([], {}, { immutable: true }));
      }
    }
    // A chord nested in the header attaches the errback to its own header and body.
    if (!(header instanceof Group)) for (const task of header) if (task instanceof Chord) task.linkError(errback);
    this.#bodyOrThrow().linkError(errback);
  }

  async #run(header: Group, given: Signature, { args, kwargs, taskId, ...run }: RunOptions): Promise<ResultBase> {
    const groupId = header.id ?? randomUUID();
    const rootId = textOrNull(given.options['root_id']);
    const own = splitOptions(this.options);
    const options: WireOptions = { ...own.options, ...own.callbacks };
    for (const [name, value] of Object.entries(run.options)) if (!RUN_PARAMETERS.has(name)) options[name] = value;
    delete options['task_id'];
    const called = withCallbacks(given, options);
    const body = called instanceof Group ? (called as Group).joined(options) : called;
    const { link: _, link_error: __, ...headerOptions } = options;
    Object.assign(body.options, bodyOptions(headerOptions));
    body.splitBodies();
    const bodyResult = freezeLast(body, { taskId: taskId ?? randomUUID(), groupId, rootId });
    body.slim();
    // Remove two options that belong to the body only. `chain` lists the members to run after this chord, and every
    // header task would otherwise start them. `chord` names the body of an enclosing chord, whereas the header tasks
    // must lead to this chord's body.
    delete headerOptions['chain'];
    delete headerOptions['chord'];
    header.options['task_id'] = groupId;
    const headerResult = header.freeze({ groupId, chord: chordOption(body), rootId });
    if (header.tasks.length === 0) {
      await body.dispatch([[]], {}, {});
      bodyResult.parent = headerResult;
      return bodyResult;
    }
    const delay = { ...own.delay, ...run.delay };
    const { chords, groups } = await chordBackendOf(this.port());
    if (chords.needsUnlockTask === true) {
      // The unlock task sends the body in place of a part, so it must pass on the same headers.
      const config = headerConfigOf(this.app ?? findCurrentTask()?.app);
      const headers = headerOptions['headers'] ?? header.options['headers'] ?? header.tasks[0]?.options['headers'];
      await sendingWith(config, passedHeadersOf(config, headers), () =>
        sendUnlock(groupId, headerResult, body, { ...this.options, ...run.options, ...delay }, this.port()),
      );
    } else if (chords.begin !== undefined) {
      await chords.begin(groupId, headerResult.asTuple());
    } else if (headerResult.results.some((result) => result.memberTuples !== undefined)) {
      // The header contains nested groups. Header results are collected in a flat list, so save the header's structure,
      // from which the worker that sends the body rebuilds the nested lists.
      await groups.save(headerResult.id, headerResult.asTuple(), { isHeader: true });
    }
    bodyResult.parent = await header.dispatch(args, kwargs, { task_id: groupId, ...headerOptions, ...delay });
    return bodyResult;
  }

  async #runEagerly(args: Args, kwargs: Kwargs, body: Signature): Promise<ResultBase> {
    const { header } = this;
    const group = header instanceof Group ? header.clone() : new Group([...header], {}, this.app);
    const results = await (await group.runEagerly(args, kwargs, {})).get();
    return body.runEagerly([results], {}, {});
  }

  #headerGroup(): Group {
    const { header } = this;
    if (header instanceof Group) return header;
    const group = new Group(header, {}, this.app);
    this.kwargs['header'] = group;
    return group;
  }

  #headerStamps(visitor: StampingVisitor, given: Stamps): Stamps | null | undefined {
    if (visitor.onChordHeaderStart !== undefined) {
      return visitor.onChordHeaderStart(this, { ...given });
    }
    return visitor.onGroupStart?.(this.#headerGroup(), { ...given });
  }

  #bodyOrThrow(): Signature {
    const { body } = this;
    if (body === null) throw new InvalidSignatureError('a chord needs a body: chord(header, body)');
    return body;
  }
}

/**
 * Converts a header to a list: the tasks of a group or chain, a single task, or the items of an array. Celery:
 * _maybe_group.
 */
function headerTasks(header: unknown, app: CanvasApp | undefined): Signature[] {
  if (Array.isArray(header))
    return header.map((task: unknown) =>
      task instanceof Signature ? (task as Signature).clone() : asSignature(task, app),
    );
  const signature = asSignature(header, app).clone();
  return storesArguments(signature) ? [signature] : (signature.kwargs['tasks'] as Signature[]);
}

/**
 * Returns the value of the header tasks' `chord` option: the body. Returns null if the body is an empty group, because
 * nothing then waits for the header to finish.
 */
function chordOption(body: Signature | null): Signature | null {
  return body === null || isEmptyGroup(body) ? null : body;
}

/** Follows the `parent` links and returns the earliest result. */
export function earliestResult(result: ResultBase): ResultBase {
  const seen = new Set<ResultBase>();
  let node = result;
  while (node.parent !== null) {
    if (seen.has(node)) throw new InvalidSignatureError(`the parents of result ${result.id} form a cycle`);
    seen.add(node);
    node = node.parent;
  }
  return node;
}

/**
 * A group is a set of tasks that run in parallel and share a group id. Counterpart: celery/canvas.py group, 5.7.0.
 *
 * Differs from Celery: the tasks are published in chunks, and a chord's size is stored before the first task is sent.
 */
// oxlint-disable prefer-rest-params -- see canvas/call-checks.ts
import { randomUUID } from 'node:crypto';
import { GroupResult } from '../results/group-result.ts';
import type { ResultBase } from '../results/result-base.ts';
import type { SendOptions, WireOptions } from '../tasks/options/send-options.ts';
import { checkNames, checkOptions, FREEZE_OPTIONS, ONE_SIGNATURE, rejectSurplus } from './call-checks.ts';
import { chordBackendOf, latestApp, type CanvasApp } from './canvas-app.ts';
import { nested } from './nesting.ts';
import {
  appOf,
  asSignature,
  Signature,
  type FreezeOptions,
  type SignatureLike,
  type StampingVisitor,
} from './signature.ts';
import type { Stamps } from './stamps.ts';
import { textOrNull } from '../util/values/text-or-null.ts';
import { append } from '../util/values/append.ts';
import { listOf } from '../util/values/objects.ts';
import { findCurrentTask } from '../tasks/context/context.ts';
import type { Args, Kwargs } from '../tasks/arguments/binding.ts';

/**
 * Number of tasks published concurrently. Larger chunks are slower, because V8's garbage collector has to copy the
 * pending messages.
 */
const CHUNK_SIZE = 200;

interface Prepared {
  readonly signature: Signature;
  readonly result: ResultBase;
}

/** Tasks that run in parallel, and whose results are returned as one list. `group()` creates it. */
export class Group<in Accepts extends Args = Args, out Results extends Args = Args> extends Signature<
  Accepts,
  Results
> {
  /** @param tasks - the members. The array is not copied, and freezing the group modifies it in place. */
  constructor(tasks: Signature[], options: WireOptions = {}, app?: CanvasApp) {
    super({ task: 'celery.group', args: [], kwargs: { tasks }, options, subtaskType: 'group' }, app);
  }

  /** The members, in the order of their results. */
  get tasks(): Signature[] {
    return this.kwargs['tasks'] as Signature[];
  }

  /** @internal */
  override get app(): CanvasApp | undefined {
    return super.app ?? appOf(this.tasks);
  }

  /** @internal */
  override bind(app: CanvasApp): this {
    nested(() => this.tasks.forEach((task) => task.bind(app)));
    return super.bind(app);
  }

  override applyAsync(options?: SendOptions): Promise<GroupResult<Results>>;
  override applyAsync(...given: [SendOptions?]): Promise<unknown> {
    return super.applyAsync(...given);
  }

  override async apply(options: SendOptions = {}): Promise<GroupResult<Results>> {
    checkOptions(arguments);
    return (await super.apply(options)) as unknown as GroupResult<Results>;
  }

  /** @internal */
  override async dispatch(args: Args, kwargs: Kwargs, given: WireOptions): Promise<ResultBase> {
    const { link, link_error: linkError, add_to_parent: addToParent = true, ...rest } = given;
    if (link !== undefined && link !== null) throw new TypeError('Cannot add link to group: use a chord');
    if (linkError !== undefined && linkError !== null) {
      throw new TypeError('Cannot add link to group: do that on individual tasks');
    }
    if (this.tasks.length === 0) return this.#emptyResult(given);
    if (this.isEager()) return this.runEagerly(args, kwargs, rest);
    const { options, groupId } = this.#assignGroupId(rest);
    const joined = this.joined(options);
    if (joined !== (this as unknown as Signature)) {
      const { group_id: _, group_index: __, ...others } = options;
      return joined.dispatch(args, kwargs, others);
    }
    const prepared = prepare(this.tasks, groupId, textOrNull(options['root_id']));
    if (prepared.length === 0) return this.groupResult(groupId, []);
    await this.#send(prepared, groupId, args, kwargs, options);
    const result = this.#resultOf(
      groupId,
      prepared.map((each) => each.result),
    );
    if (addToParent !== false) this.port().addTrail(result.asTuple());
    return result;
  }

  /** @internal */
  override async runEagerly(args: Args, kwargs: Kwargs, given: WireOptions): Promise<ResultBase> {
    if (this.tasks.length === 0) return this.#emptyResult(given);
    const { options, groupId } = this.#assignGroupId(given);
    const results: ResultBase[] = [];
    for (const { signature } of prepare(this.tasks, groupId, textOrNull(options['root_id']))) {
      results.push(await signature.runEagerly(args, kwargs, options));
    }
    return this.groupResult(groupId, results);
  }

  override freeze(options: FreezeOptions = {}): GroupResult {
    checkNames('freeze', arguments, FREEZE_OPTIONS);
    // Differs from Celery, which ignores the id.
    if (options.taskId && this.id === null)
      throw new TypeError('freeze() gives no id to a group: use .set({ taskId }).freeze()');
    return nested(() => {
      const { groupId, groupIndex, chord, rootId, parentId } = options;
      const own = this.options;
      const id = textOrNull(own['task_id']) ?? randomUUID();
      own['task_id'] = id;
      if (groupId) own['group_id'] = groupId;
      if (chord) own['chord'] = chord;
      if (groupIndex !== null && groupIndex !== undefined) own['group_index'] = groupIndex;
      if (!('root_id' in own)) own['root_id'] = rootId ?? null;
      if (!('parent_id' in own)) own['parent_id'] = parentId ?? null;
      const inherited = { groupId, chord, rootId: textOrNull(own['root_id']), parentId: textOrNull(own['parent_id']) };
      const tasks = unrolled(this.tasks);
      const results = tasks.map((task, index) => task.freeze({ ...inherited, groupIndex: index }));
      this.tasks.length = 0;
      append(this.tasks, tasks);
      return this.groupResult(id, results);
    });
  }

  override setImmutable(immutable: boolean): void {
    nested(() => this.tasks.forEach((task) => task.setImmutable(immutable)));
  }

  /**
   * Links an immutable copy of the callback to the first task only. The callback does not receive the results. Celery:
   * group.link.
   */
  override link<Callback extends SignatureLike>(callback: Callback): Callback {
    rejectSurplus(arguments, 1, ONE_SIGNATURE);
    this.tasks[0]?.link(immutableCopy(asSignature(callback, this.app)));
    return callback;
  }

  /** @internal */
  override chordSize(): number {
    return nested(() => this.tasks.reduce((size, task) => size + task.chordSize(), 0));
  }

  override forget(names: readonly string[]): void {
    super.forget(names);
    nested(() => this.tasks.forEach((task) => task.forget(names)));
  }

  /**
   * Returns this group or, if `options.chain` has more tasks, a chord with this group as header and the next task as
   * body. That task is removed from `options.chain`.
   *
   * Differs from Celery, which runs the rest of the chain once for each task of the group.
   */
  joined(options: WireOptions): Signature {
    const chain = listOf(options['chain']);
    const next = chain.pop();
    if (next === undefined) return this as unknown as Signature;
    options['chain'] = chain;
    const header = new Group(
      this.tasks.map((task) => task.clone()),
      {},
      this.app,
    );
    // The copied tasks may still have the options that tied them to another chord, if this group was that chord's body.
    // Remove those options, because the tasks now form the header of a new chord and must report to that one.
    header.forget(['chord', 'group_id', 'group_index']);
    return header.pipe(asSignature(next, this.app) as never);
  }

  override slim(): void {
    nested(() => this.tasks.forEach((task) => task.slim()));
  }

  /** @internal */
  override stampWith(visitor: StampingVisitor | null, given: Stamps, append: boolean): void {
    nested(() => {
      const own = visitor === null ? null : (visitor.onGroupStart?.(this, { ...given }) ?? {});
      const stamps = this.collectStamps(own, append, given);
      this.stampLinks(visitor, stamps, append);
      for (const task of this.tasks) task.stampWith(visitor, stamps, append);
      visitor?.onGroupEnd?.(this, stamps);
    });
  }

  override toString(): string {
    return this.tasks.length === 0 ? 'group(<empty>)' : `group([${this.tasks.map(String).join(', ')}])`;
  }

  /** @internal */
  protected override rebuilt(_args: Args, kwargs: Kwargs, options: WireOptions): Signature {
    return new Group([...(kwargs['tasks'] as Signature[])], options, super.app);
  }

  /** @internal */
  protected override addErrback(errback: SignatureLike): void {
    for (const task of this.tasks) task.linkError(asSignature(errback, this.app).clone());
  }

  /** Returns a result object for a group with this id and these member results. Nothing is sent or stored. */
  groupResult(id: string, results: readonly ResultBase[]): GroupResult {
    const needsApp = results.length === 0 && (this.app ?? findCurrentTask()?.app) === undefined;
    const fallback = needsApp ? latestApp() : undefined;
    return new GroupResult(id, results, fallback?.canvas.results ?? this.resultPorts());
  }

  #emptyResult(given: WireOptions): GroupResult {
    const id = textOrNull(given['task_id']);
    return id === null ? this.freeze() : this.groupResult(id, []);
  }

  /** Uses the `task_id` option as the group id, because the members have their own task ids. Celery: _freeze_gid. */
  #assignGroupId(given: WireOptions): { options: WireOptions; groupId: string } {
    const options: WireOptions = { ...this.options };
    for (const [name, value] of Object.entries(given)) {
      if ((name !== 'group_id' && name !== 'stamped_headers') || !(name in this.options)) options[name] = value;
    }
    const groupId = textOrNull(options['task_id']) ?? randomUUID();
    delete options['task_id'];
    options['group_id'] = groupId;
    return { options, groupId };
  }

  async #send(
    prepared: readonly Prepared[],
    groupId: string,
    args: Args,
    kwargs: Kwargs,
    given: WireOptions,
  ): Promise<void> {
    const { chord = null, group_index: _, ...options } = given;
    const body = chord ?? prepared.at(-1)?.signature.options['chord'] ?? null;
    // If this group is a chord's header, store how many results the chord must wait for. Do that before sending any
    // task, so that the number is there when the first one finishes. Celery stores the same number just before sending
    // the last task.
    if (body !== null && !this.#endsHeaderChain()) {
      const size = prepared.reduce((sum, { signature }) => sum + signature.chordSize(), 0);
      const backend = await chordBackendOf(this.port());
      await backend.chords.setSize(groupId, size);
    }
    for (let start = 0; start < prepared.length; start += CHUNK_SIZE) {
      const chunk = prepared.slice(start, start + CHUNK_SIZE);
      await Promise.all(
        chunk.map(({ signature }) =>
          signature.dispatch(args, kwargs, {
            ...options,
            add_to_parent: false,
            chord: chord ?? signature.options['chord'] ?? null,
          }),
        ),
      );
    }
  }

  /**
   * Returns true if this group is the last member of a chain in a chord's header. It must then not store a chord size,
   * because the whole header's size is already stored under the same group id. Celery overwrites that size with this
   * group's, so the chord completes too early or never.
   */
  #endsHeaderChain(): boolean {
    const { task_id: id, group_id: groupId, group_index: index = null } = this.options;
    return index !== null && id === groupId;
  }

  /**
   * Returns the group's result. If the only member is a chain that ends in a group, returns that inner group's result.
   */
  #resultOf(id: string, results: readonly ResultBase[]): GroupResult {
    const [only] = results;
    return results.length === 1 && only instanceof GroupResult ? (only as GroupResult) : this.groupResult(id, results);
  }
}

/** Also copies the members of a group or of a chord's header, which `clone()` may share with the original. */
function immutableCopy(signature: Signature): Signature {
  const copy = signature.clone();
  if (copy.subtaskType !== 'group' && copy.subtaskType !== 'chord') return copy.set({ immutable: true });
  const members = copy.kwargs[copy.subtaskType === 'chord' ? 'header' : 'tasks'] as Signature[];
  nested(() => members.forEach((task, at) => (members[at] = immutableCopy(task))));
  return copy;
}

/** Flattens nested groups and returns a frozen copy of each task with its result. Celery: group._prepared. */
function prepare(tasks: readonly Signature[], groupId: string, rootId: string | null): Prepared[] {
  return nested(() =>
    tasks.flatMap((given, groupIndex): Prepared[] => {
      const signature = given.clone();
      if (signature instanceof Group) return prepare((signature as Group).tasks, groupId, rootId);
      if (isEmptyChain(signature)) return [];
      return [{ signature, result: signature.freeze({ groupId, rootId, groupIndex }) }];
    }),
  );
}

/**
 * Returns copies of the tasks with nested groups flattened. The tasks of a nested group come out in reverse order.
 * Celery: group._freeze_unroll.
 */
function unrolled(tasks: readonly Signature[]): Signature[] {
  const stack = [...tasks].reverse();
  const flat: Signature[] = [];
  for (let next = stack.pop(); next !== undefined; next = stack.pop()) {
    const task = next.clone();
    if (task instanceof Group) append(stack, (task as Group).tasks);
    else if (!isEmptyChain(task)) flat.push(task);
  }
  return flat;
}

/** Freezes the last part of a canvas. As in Celery, a group does not take over the canvas's task id. */
export function freezeLast(signature: Signature, options: FreezeOptions): ResultBase {
  return signature.freeze(signature instanceof Group ? { ...options, taskId: null } : options);
}

/** Returns the only task of a one-task group, or else the signature unchanged. Celery: maybe_unroll_group. */
export function unrollSingle(signature: Signature): Signature {
  if (!(signature instanceof Group)) return signature;
  const { tasks } = signature as Group;
  const [only] = tasks;
  return tasks.length === 1 && only !== undefined ? only : (signature as Signature);
}

/** Returns true for a group without tasks, which a chain skips. Celery: _is_empty_group. */
export function isEmptyGroup(signature: Signature): boolean {
  return signature instanceof Group && (signature as Group).tasks.length === 0;
}

/** Returns true for a chain without tasks. A group omits such a member, because it has no result to wait for. */
function isEmptyChain({ subtaskType, kwargs }: Signature): boolean {
  return subtaskType === 'chain' && (kwargs['tasks'] as readonly unknown[]).length === 0;
}

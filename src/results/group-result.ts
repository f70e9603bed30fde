/** The result of a group: the results of its tasks under one id. Counterpart: celery/result.py GroupResult, 5.6.3. */
import type { ResultTuple } from '../protocol/result-meta.ts';
import { unlessParentFails } from './parent-failures.ts';
import {
  checkGetOptions,
  isUnbounded,
  seenReady,
  type GetOptions,
  type ResultBase,
  type ResultPorts,
} from './result-base.ts';
import { ResultSet } from './result-set.ts';
import { tupleOf } from './result-tuple.ts';
import { valueOf } from './value.ts';

/**
 * The results of a group's tasks, under the group's id.
 * @example
 * ```ts
 * import { group } from 'celeriac';
 * import { add } from './tasks.ts';
 *
 * const results = await group(add.s(1, 1), add.s(2, 2)).applyAsync();
 * console.log(await results.get({ timeout: 10 })); // [ 2, 4 ]
 * console.log(await results.completedCount()); // 2
 * ```
 */
export class GroupResult<Results extends readonly unknown[] = readonly unknown[]>
  extends ResultSet<Results>
  implements ResultBase<Results>
{
  /** The group's id, under which `save()` stores it. */
  readonly id: string;
  /** The result of the previous task in a chain, or null if there is none. */
  parent: ResultBase | null;

  constructor(id: string, results: readonly ResultBase[], ports: ResultPorts, parent: ResultBase | null = null) {
    super(results, ports);
    this.id = id;
    this.parent = parent;
  }

  /**
   * Waits for all members and returns their values. Rejects early if a task before the group fails, because the group
   * is then never sent.
   */
  override async get(options: GetOptions = {}): Promise<Results> {
    checkGetOptions(options);
    const { propagate = true, followParents = true, signal } = options;
    const hasNoParentsToWatch = this.parent === null || this.results.length === 0;
    if (!propagate || !followParents || hasNoParentsToWatch) return this.join(options);
    if (isUnbounded(options)) this.refuseEndlessWait();
    return unlessParentFails(this, {
      backend: await this.backend(),
      signal,
      own: (until) => this.join({ ...options, signal: until }),
      errorOf: (meta) => valueOf(meta, this.ports.errors),
    });
  }

  /** Only the start of its chain knows who has sent the group. @internal */
  override refuseEndlessWait(isParent = false): void {
    super.refuseEndlessWait(isParent);
    if (!seenReady.has(this) && !this.results.every((result) => seenReady.has(result)))
      this.parent?.refuseEndlessWait?.(true);
  }

  /** Returns the results of the members. */
  children(): Promise<readonly ResultBase[]> {
    return Promise.resolve(this.results);
  }

  /**
   * Saves the group's structure in the result backend. Load it with `app.restoreGroup(id)`, or
   * `GroupResult.restore(id)` in Python.
   */
  async save(): Promise<this> {
    await (await this.backend()).groups.save(this.id, this.asTuple());
    return this;
  }

  /** Deletes the structure stored by `save`. The members' results are kept. */
  async delete(): Promise<void> {
    await (await this.backend()).groups.delete(this.id);
  }

  /** Returns Celery's tuple form, which is stored when a task returns a result object. */
  toJSON(): ResultTuple {
    return this.asTuple();
  }

  asTuple(): ResultTuple {
    return tupleOf(this);
  }

  /** @internal */
  memberTuples(depth?: number): ResultTuple[] {
    return this.results.map((result) => tupleOf(result, depth));
  }
}

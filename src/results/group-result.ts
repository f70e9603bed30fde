/** The result of a group: the results of its tasks under one id. Counterpart: celery/result.py GroupResult, 5.6.3. */
import type { ResultTuple } from '../protocol/result-meta.ts';
import { unlessParentFails } from './parent-failures.ts';
import { checkGetOptions, type GetOptions, type ResultBase, type ResultPorts } from './result-base.ts';
import { ResultSet } from './result-set.ts';
import { tupleOf } from './result-tuple.ts';
import { valueOf } from './value.ts';

export class GroupResult<Results extends readonly unknown[] = readonly unknown[]>
  extends ResultSet<Results>
  implements ResultBase<Results>
{
  readonly id: string;
  parent: ResultBase | null;

  constructor(id: string, results: readonly ResultBase[], ports: ResultPorts, parent: ResultBase | null = null) {
    super(results, ports);
    this.id = id;
    this.parent = parent;
  }

  /** As of any results, unless what ran before the group fails: nobody has sent its tasks then. */
  override async get(options: GetOptions = {}): Promise<Results> {
    checkGetOptions(options);
    const { propagate = true, followParents = true, signal } = options;
    const isAlone = this.parent === null || this.results.length === 0;
    if (!propagate || !followParents || isAlone) return this.join(options);
    return unlessParentFails(this, {
      backend: await this.backend(),
      signal,
      own: (until) => this.join({ ...options, signal: until }),
      errorOf: (meta) => valueOf(meta, this.ports.errors),
    });
  }

  children(): Promise<readonly ResultBase[]> {
    return Promise.resolve(this.results);
  }

  /** Keeps the group's structure in the result backend, for `app.restoreGroup(id)`, in Python `GroupResult.restore(id)`. */
  async save(): Promise<this> {
    await (await this.backend()).groups.save(this.id, this.asTuple());
    return this;
  }

  /** Deletes what `save` kept; the members' results stay. */
  async delete(): Promise<void> {
    await (await this.backend()).groups.delete(this.id);
  }

  /** A result that a task returns is stored as its tuple. */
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

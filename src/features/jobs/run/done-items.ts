/** Tracks a job's finished items in the checkpoint formats that Python job managers read and write. */
import { isObjectNotArray } from '../../../util/values/objects.ts';

type Id = string | number;

/** The set of finished items. Items are identified by id if all ids are distinct, and otherwise by index. */
export class DoneItems {
  readonly #ids: readonly Id[];
  readonly #areDistinct: boolean;
  readonly #done = new Set<number>();
  #last = -1;

  constructor(saved: unknown, ids: readonly Id[]) {
    this.#ids = ids;
    const { start, processed } = readSaved(saved);
    this.#areDistinct = new Set(ids.map(keyOf)).size === ids.length;
    const known = new Set(processed?.map(keyOf));
    for (const [index, id] of ids.entries()) {
      const isDone = processed !== null && this.#areDistinct ? known.has(keyOf(id)) : index < start;
      if (isDone) this.add(index);
    }
  }

  get size(): number {
    return this.#done.size;
  }

  has(index: number): boolean {
    return this.#done.has(index);
  }

  /** Returns the key under which the item's result is stored. */
  keyAt(index: number): string {
    return keyOf(this.#areDistinct ? this.#ids[index] : index);
  }

  keys(): string[] {
    return this.#ids.map((_, index) => this.keyAt(index));
  }

  add(index: number): void {
    this.#done.add(index);
    // `#last` is saved as `last_index`, and Python job managers resume with the item after it. Advance it only across
    // consecutive finished items, or they would skip an unfinished one.
    while (this.#done.has(this.#last + 1)) this.#last += 1;
  }

  toData(total: number): Record<string, unknown> {
    return {
      last_index: this.#last,
      processed_ids: Array.from(this.#done, (index) => this.#ids[index]),
      total_items: total,
    };
  }
}

function readSaved(saved: unknown): { start: number; processed: readonly unknown[] | null } {
  if (!isObjectNotArray(saved)) return { start: 0, processed: null };
  const { last_index: last, processed_ids: ids, current_index: next, processed_items: items, current } = saved;
  const processed = Array.isArray(ids) ? ids : Array.isArray(items) ? items : null;
  const start =
    typeof last === 'number' ? last + 1 : typeof next === 'number' ? next : typeof current === 'number' ? current : 0;
  return { start: processed === null ? start : Math.max(start, 0), processed: processed as readonly unknown[] | null };
}

/** Treats 1 and "1" as the same id, because some job managers store ids as strings. */
function keyOf(id: unknown): string {
  return String(id);
}

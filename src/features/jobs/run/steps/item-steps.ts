/**
 * Decides when the steps inside a saved item are deleted. A queue such as Bottleneck starts one item's step in the async context of
 * another, and nothing shows that. So an item's steps are *held* until the items that were at work beside them are saved too.
 */
import type { Journal } from '../journal/journal.ts';
import type { Block } from '../tree/block.ts';

/** An item that has started in this run, and still has its steps. */
interface Item {
  readonly block: Block;
  readonly number: number;
  readonly isConcurrent: boolean;
  /** The numbers of the first and last item that may own its steps. */
  from: number;
  to: number;
  /** The saved items whose steps are held for this one. */
  readonly holds: Item[];
}

export class ItemSteps {
  readonly #journal: Journal;
  readonly #hasStarted: (step: string) => boolean;
  /** By path, in the order of their starts. */
  readonly #unsaved = new Map<string, Item>();
  /** The paths of the items in all `holds`. */
  readonly #held = new Set<string>();
  #count = 0;

  constructor(journal: Journal, hasStarted: (step: string) => boolean) {
    this.#journal = journal;
    this.#hasStarted = hasStarted;
  }

  open(block: Block, isConcurrent: boolean): void {
    const earlier = this.#unsaved.get(block.path);
    const item = earlier ?? { number: (this.#count += 1), from: Infinity, to: 0, holds: [] };
    this.#unsaved.set(block.path, { ...item, block, isConcurrent });
  }

  /** Call this when a step starts in the context of `block`. Returns true if it may belong to an item other than that of `block`. */
  noteStep(block: Block): boolean {
    const item = this.#unsaved.get(block.nearest('item')?.path ?? '');
    if (item === undefined) return this.#unsaved.values().some(({ block: other }) => other.activity.isOpen);
    for (const { block: other, number } of this.#unsaved.values()) {
      if (!other.activity.isOpen || block.isWithin(other) || other.activity.isWaiting) continue;
      // Its owner is certain. If it were held, an item that gets its name in a changed list would get its result too.
      if (block.isBeingCalled) return true;
      item.from = Math.min(item.from, number);
      item.to = this.#count;
      return true;
    }
    return block.chain.some(({ path }) => this.#unsaved.get(path)?.isConcurrent);
  }

  /** Call this with the paths of saved items, and of the loops in them. */
  async drop(paths: readonly string[]): Promise<void> {
    const journal = this.#journal;
    const saved = paths.flatMap((path) => this.#unsaved.get(path) ?? []);
    const obsolete = paths.filter((path) => !this.#unsaved.delete(path));
    const writes: Promise<void>[] = [];
    for (const item of saved.flatMap((each) => [each, ...each.holds])) {
      const { path } = item.block;
      const steps = journal.stepsIn(path);
      if (steps.length === 0) continue;
      const owner = [...this.#unsaved.values()].findLast(({ number }) => number >= item.from && number <= item.to);
      // A step of an earlier run that this item has not replayed may be another's.
      if (owner === undefined && (!item.isConcurrent || steps.every(this.#hasStarted))) obsolete.push(path);
      else if (!journal.notes('held').has(path)) writes.push(journal.saveNote('held', path, true));
      owner?.holds.push({ ...item, holds: [] });
      this.#held[owner === undefined ? 'delete' : 'add'](path);
    }
    if (obsolete.length > 0) writes.push(journal.drop(obsolete));
    await Promise.all(writes);
  }

  /**
   * Deletes the held steps of earlier runs. Call this when each running item of the loop has ended or waits, and so has
   * replayed and taken over its own.
   */
  async sweep(loop: string): Promise<void> {
    const isLeft = (path: string): boolean =>
      path.startsWith(`${loop}/`) && !this.#held.has(path) && !this.#unsaved.has(path);
    const paths = [...this.#journal.notes('held').keys()].filter(isLeft);
    if (paths.length > 0) await this.#journal.drop(paths);
  }
}

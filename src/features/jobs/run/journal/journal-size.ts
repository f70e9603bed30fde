/** Warns of a journal that has grown so large that each wake is slow, because a run reads all of it. */
import { warnOnce, type ValueOwner } from '../../../../log/warn-once.ts';
import type { Journal } from './journal.ts';

const MAX_STEPS = 5000;
const MAX_MIB = 16;

export class JournalSize {
  readonly #task: ValueOwner;
  readonly #journal: Journal;
  #size: { steps: number; bytes: number } | undefined;

  constructor(task: ValueOwner, journal: Journal) {
    this.#task = task;
    this.#journal = journal;
  }

  /** Counts the encoded result of a step that this run has finished. */
  add(name: string, result: string): void {
    if (this.#size === undefined) {
      this.#size = { steps: 0, bytes: 0 };
      for (const [earlier, text] of this.#journal.results) if (earlier !== name) this.add(earlier, text);
    }
    // The steps of an item are deleted with it.
    if (this.#journal.notes('item').has(name)) return;
    const steps = (this.#size.steps += 1);
    // The stored JSON is ASCII.
    const bytes = (this.#size.bytes += result.length);
    if (steps <= MAX_STEPS && bytes <= MAX_MIB * 2 ** 20) return;
    warnOnce(
      this.#task,
      `a call has stored more than ${steps > MAX_STEPS ? `${MAX_STEPS} steps` : `${MAX_MIB} MiB in its steps`}, and each of its runs reads them all. Let an endless loop replace itself with task.replace(), put many items into a list or cursor, and store large results elsewhere`,
      'large journal',
    );
  }
}

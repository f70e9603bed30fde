/**
 * A stack of cleanup functions. `release` runs each of them once, in reverse order. It continues after an error, and
 * throws the first error at the end.
 */
export class CleanupStack {
  #undo: (() => unknown)[] = [];

  add(undo: () => unknown): void {
    this.#undo.push(undo);
  }

  async release(): Promise<void> {
    const undo = this.#undo.reverse();
    this.#undo = [];
    const errors: unknown[] = [];
    for (const cleanup of undo) {
      try {
        await cleanup();
      } catch (error) {
        errors.push(error);
      }
    }
    if (errors.length > 0) throw errors[0] as Error;
  }
}

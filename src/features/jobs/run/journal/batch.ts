/**
 * The stretch of a run in which it waits for no I/O, and so makes one write. It is one tick, unless the outcomes of steps pass
 * in turn (outcomes/turns.ts), which takes a tick for each.
 */
import { endOfTick } from '../../../../util/async/turns.ts';

export class Batch {
  #end: Promise<void> | undefined;
  #isExtended = false;

  /** Resolves at the end of the first tick in which `extend` was not called. It is the same promise until then. */
  get end(): Promise<void> {
    return (this.#end ??= this.#wait());
  }

  extend(): void {
    this.#isExtended = true;
  }

  #wait(): Promise<void> {
    this.#isExtended = false;
    return endOfTick().then(() => (this.#isExtended ? this.#wait() : (this.#end = undefined)));
  }
}

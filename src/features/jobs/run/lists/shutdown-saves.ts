/** Saves a list or cursor after each item while its worker stops. A deploy may kill that worker at any time. */
import { endOfTurn } from '../../../../util/async/turns.ts';

/**
 * The share of its time that a loop may spend on these saves. If it saved each quick item, it might not finish in the
 * time left.
 */
const MAX_SHARE_OF_TIME = 0.1;

/** The worker's shutdown, as the loops of one run see it. */
export interface Shutdown {
  readonly hasBegun: boolean;
  /** True if no further item will start. */
  readonly isCold: boolean;
  /** The running loops. */
  readonly loops: Set<ShutdownSaves>;
}

interface Loop {
  readonly save: (isWhole: boolean) => Promise<void>;
  /** Resolves when the earlier saves have ended. */
  readonly saved: () => Promise<void>;
}

export class ShutdownSaves {
  hasUnsavedItems = false;
  /** False if the last save may have stored only what was new, which a successor that runs Python would not see. */
  isWhole = true;
  readonly #shutdown: Shutdown;
  readonly #loop: Loop;
  #firstSaveAt: number | undefined;
  #spentMs = 0;

  constructor(shutdown: Shutdown, loop: Loop) {
    this.#shutdown = shutdown;
    this.#loop = loop;
  }

  /**
   * Never rejects. After a failure, the loop's own next save fails too.
   * @param isAfterItem - false if the loop goes on meanwhile
   */
  async saveIfDue(isAfterItem: boolean): Promise<void> {
    // The items that finish during one save share the next.
    await this.#loop.saved().catch(() => undefined);
    // An item that is just ending has changed `state`, but is not marked as finished yet. If that were saved, the next
    // run would count the item twice, so this waits for the mark.
    if (!isAfterItem) await endOfTurn();
    const needsWhole = !isAfterItem || this.#shutdown.isCold;
    if (!this.hasUnsavedItems && (this.isWhole || !needsWhole)) return;
    const startedAt = performance.now();
    const allowedMs = (startedAt - (this.#firstSaveAt ??= startedAt)) * MAX_SHARE_OF_TIME;
    if (this.#spentMs > allowedMs && !this.#shutdown.isCold) return;
    await this.#loop.save(needsWhole).catch(() => undefined);
    this.#spentMs += performance.now() - startedAt;
  }
}

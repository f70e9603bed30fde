/** Lets outcomes pass one at a time, and holds one back while an earlier one that it has overlapped is still to come. */
import { setTimeout } from '../../../../util/async/timers.ts';

/** How long outcomes are held while none passes. A deploy may have removed the step for which they wait. */
export const MAX_HOLD_SECONDS = 3;

export interface Turn {
  readonly name: string;
  readonly order: number;
  /** The last order when the step started. Steps with an order above this and below its own have ended while it ran. */
  readonly after: number;
  /** The path of the nearest item around the step. */
  readonly item: string | undefined;
}

export class Turns {
  /** The orders that are still to come, by item. They descend, so that the next one is cheap to remove. */
  readonly #expected = new Map<string | undefined, number[]>();
  readonly #waiting: (Turn & { readonly resolve: () => void })[] = [];
  readonly #onOverdue: (turn: Turn) => void;
  readonly #onPass: () => void;
  #isSorted = true;
  #isScheduled = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(onPass: () => void, onOverdue: (turn: Turn) => void) {
    this.#onPass = onPass;
    this.#onOverdue = onOverdue;
  }

  expect({ order, item }: Pick<Turn, 'order' | 'item'>): void {
    const orders = this.#expected.getOrInsert(item, []);
    const index = countAbove(orders, order);
    if (orders[index] !== order) orders.splice(index, 0, order);
  }

  dismiss({ order, item }: Pick<Turn, 'order' | 'item'>): void {
    const orders = this.#expected.get(item) ?? [];
    const index = countAbove(orders, order);
    if (orders[index] === order) orders.splice(index, 1);
    if (orders.length === 0) this.#expected.delete(item);
    if (this.#waiting.length > 0) this.#schedule();
  }

  /** A later run may skip an item, so only the steps in it wait for each other. */
  isHeld({ order, after, item }: Turn): boolean {
    const hasBetween = (orders: readonly number[] = []): boolean =>
      (orders[countAbove(orders, after) - 1] ?? Infinity) < order;
    return after < order - 1 && (hasBetween(this.#expected.get(undefined)) || hasBetween(this.#expected.get(item)));
  }

  /** Resolves after the code that follows each earlier outcome has run. */
  take(turn: Turn): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.push({ resolve, ...turn });
      this.#isSorted = false;
      this.#schedule();
    });
  }

  /** Holds nothing back any longer. Returns the last order outside items that has not come, or 0. */
  release(): number {
    const last = this.#expected.get(undefined)?.[0] ?? 0;
    this.#expected.clear();
    if (this.#waiting.length > 0) this.#schedule();
    return last;
  }

  /** A tick that a microtask has scheduled runs after all microtasks, but without a turn of a busy event loop. */
  #schedule(): void {
    if (!this.#isScheduled) queueMicrotask(() => process.nextTick(() => this.#next()));
    this.#isScheduled = true;
  }

  #next(): void {
    this.#isScheduled = false;
    clearTimeout(this.#timer);
    if (!this.#isSorted) this.#waiting.sort((a, b) => b.order - a.order);
    this.#isSorted = true;
    const index = this.#waiting.findLastIndex((turn) => !this.isHeld(turn));
    const [turn] = index < 0 ? [] : this.#waiting.splice(index, 1);
    const first = this.#waiting.at(-1);
    if (turn !== undefined) {
      this.dismiss(turn);
      this.#onPass();
      turn.resolve();
    } else if (first !== undefined) this.#timer = setTimeout(() => this.#giveUp(first), MAX_HOLD_SECONDS * 1000);
  }

  #giveUp(turn: Turn): void {
    for (const item of [undefined, turn.item]) {
      const orders = this.#expected.get(item) ?? [];
      orders.length = countAbove(orders, turn.order - 1);
    }
    this.#onOverdue(turn);
    this.#schedule();
  }
}

function countAbove(descending: readonly number[], order: number): number {
  let low = 0;
  let high = descending.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((descending[middle] as number) > order) low = middle + 1;
    else high = middle;
  }
  return low;
}

/**
 * A block is the code of a handler, a step or an item. This file owns the rule for interruptions: a pause, snooze, retry
 * or abort is recorded in the block where it happens and in all blocks around it. None of them can finish afterwards,
 * whatever its code catches.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { SoftTimeLimitExceeded } from '../../../errors.ts';
import { isPause, isRetry } from '../../../tasks/outcome/predicates.ts';

export interface BlockPorts {
  readonly signal: AbortSignal;
  /** Called when a block has returned before the step with this name. */
  readonly onEarlyReturn: (name: string) => void;
}

const current = new AsyncLocalStorage<Block>();

export class Block {
  /** Identifies the block in the journal. */
  readonly path: string;
  readonly kind: 'handler' | 'step' | 'item';
  /** The paths of the lists and cursors that have started in this block. */
  readonly loops: Record<'list' | 'cursor', string[]> = { list: [], cursor: [] };
  readonly #ports: BlockPorts;
  /** This block, and those around it up to the handler. */
  readonly #chain: readonly Block[];
  readonly #runningSteps = new Map<Promise<unknown>, string>();
  #interruption: unknown;
  #hasThrown = false;

  constructor(ports: BlockPorts, kind: Block['kind'] = 'handler', path = '', outer: readonly Block[] = []) {
    this.#ports = ports;
    this.kind = kind;
    this.path = path;
    this.#chain = [this, ...outer];
  }

  /** Returns the block of the caller. A task that is called eagerly inside a step inherits its async context, but no block. */
  get innermost(): Block {
    const block = current.getStore();
    return block?.isWithin(this) === true ? block : this;
  }

  get interruption(): unknown {
    return this.#interruption;
  }

  /** True if this block or one around it has thrown, and so must start no more work. */
  get isAbandoned(): boolean {
    return this.#chain.some((block) => block.#hasThrown);
  }

  get loopPaths(): string[] {
    return [...this.loops.list, ...this.loops.cursor];
  }

  isWithin(outer: Block): boolean {
    return this.#chain.includes(outer);
  }

  isIn(kind: Block['kind']): boolean {
    return this.#chain.some((block) => block.kind === kind);
  }

  open(kind: 'step' | 'item', path: string): Block {
    return new Block(this.#ports, kind, path, this.#chain);
  }

  /** The first interruption counts, but a retry, snooze or pause may follow a caught soft time limit. */
  interrupt(reason: unknown): void {
    for (const block of this.#chain) {
      const earlier = block.#interruption;
      const yields = (isRetry(reason) || isPause(reason)) && isSoftLimit(earlier);
      if (earlier === undefined || yields) block.#interruption = reason;
    }
  }

  /** Records the interruption, if any, that has made work in this block throw. */
  noteThrown(error: unknown): void {
    const { signal } = this.#ports;
    if (isPause(error) || isRetry(error)) this.interrupt(error);
    else if (signal.aborted) this.interrupt(signal.reason);
  }

  /** Runs the code of a step or item. Rejects unless that code has run to its end. */
  async run<Result>(work: () => Result | PromiseLike<Result>): Promise<Result> {
    const { signal } = this.#ports;
    try {
      const result = await current.run(this, work);
      if (this.#runningSteps.size > 0) await this.awaitStepsAfterReturn();
      // Many libraries end early and quietly when their signal aborts.
      if (signal.aborted) this.interrupt(signal.reason);
      if (this.#interruption !== undefined) throw this.#interruption as unknown;
      return result;
    } catch (error) {
      this.noteThrown(error);
      // After an interruption, the other branches go on as far as they can, which the next run need not repeat.
      this.#hasThrown = this.#interruption === undefined;
      await this.#awaitSteps();
      throw error;
    }
  }

  /** Counts a step as running in this block until the promise settles. */
  async track<Result>(name: string, step: Promise<Result>): Promise<Result> {
    this.#runningSteps.set(step, name);
    try {
      return await step;
    } finally {
      this.#runningSteps.delete(step);
    }
  }

  /** Waits for the steps that the block's code has left running, since they may yet be interrupted. */
  async awaitStepsAfterReturn(): Promise<void> {
    const [name] = this.#runningSteps.values();
    if (name !== undefined) this.#ports.onEarlyReturn(name);
    await this.#awaitSteps();
  }

  async #awaitSteps(): Promise<void> {
    while (this.#runningSteps.size > 0) {
      await Promise.allSettled(this.#runningSteps.keys());
      // Lets the code after each step start its next one.
      await new Promise(setImmediate);
    }
  }
}

export function isSoftLimit(reason: unknown): boolean {
  return reason instanceof SoftTimeLimitExceeded;
}

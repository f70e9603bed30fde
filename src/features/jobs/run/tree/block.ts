/**
 * A block is the code of a handler, a step or an item. This file owns the rule for interruptions: a pause, snooze, retry
 * or abort is recorded in the block where it happens and in all blocks around it. None of them can finish afterwards,
 * whatever its code catches.
 *
 * Code is matched to its block by the async context. A queue or a pool that calls back in the context of an earlier caller
 * breaks that link, and the code then counts as *lost*.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { IllegalStateError, SoftTimeLimitExceeded } from '../../../../errors.ts';
import { never } from '../../../../tasks/context/cut.ts';
import type { Returned } from '../../../../tasks/context/returned.ts';
import { isPause, isRetry, isSuspension } from '../../../../tasks/outcome/predicates.ts';
import { withoutAutoretry } from '../../../../tasks/retry.ts';
import { errorMessage } from '../../../../util/values/error-message.ts';
import { unsuppressed } from '../../../../util/values/inner-errors.ts';
import type { Activity } from './activity.ts';
import { onImmediateReturn } from './immediate-return.ts';

export interface BlockPorts {
  readonly signal: AbortSignal;
  /** Called when a block has returned before one of its steps. */
  readonly onEarlyReturn: (step: Activity) => void;
  /** Called when a step or item has returned, but the run is suspended before the steps in it have ended. */
  readonly onRepeat: (block: Block) => void;
  /** Returns a promise that never settles if the run was cut off, and otherwise undefined. */
  readonly stopIfCutOff: () => Promise<never> | undefined;
  readonly isCutOff: () => boolean;
  /** Returns true if the caller has the async context of this run. */
  readonly isInRun: () => boolean;
  readonly returnedByHandler: () => Returned;
  /** Called when the code of a step or item has ended. It may interrupt the block, and never rejects. */
  readonly beforeEnd: (block: Block) => Promise<void> | undefined;
  /** The interruptions of lost code that no block has thrown yet. Any running block may have caught them. */
  readonly strays: Set<unknown>;
}

/** The block and the activity in which code is running. */
export interface Position {
  readonly block: Block;
  readonly activity: Activity;
}

export interface Location extends Position {
  /** True if the position is only the handler's, because the caller's block is unknown. */
  readonly isLost: boolean;
}

const current = new AsyncLocalStorage<Position>();

export class Block {
  /** Identifies the block in the journal. */
  readonly path: string;
  readonly kind: 'handler' | 'step' | 'item';
  readonly activity: Activity;
  /** This block, and those around it up to the handler. */
  readonly chain: readonly Block[];
  /** The paths of the lists and cursors that have started in this block. */
  readonly loops: Record<'list' | 'cursor', string[]> = { list: [], cursor: [] };
  /** True once a step, list or cursor has started in this block. */
  hasParts = false;
  /** True until the block's function returns or reaches its first `await`. No queue can have lent it other code by then. */
  isBeingCalled = false;
  readonly #ports: BlockPorts;
  /** The steps and items directly inside this block whose functions are running. */
  #running: Set<Block> | undefined;
  #unfinishedLoops: Map<Activity, unknown> | undefined;
  #failedSteps: Set<string> | undefined;
  #returned: Returned;
  /**
   * The loops after whose start this block has returned without any `await`. They count as forgotten even if a helper
   * awaits them.
   */
  #leftLoops: Set<Activity> | undefined;
  #interruption: unknown;
  #hasThrown = false;
  #hasReturned = false;
  #hasFinished = false;

  constructor(
    ports: BlockPorts,
    activity: Activity,
    kind: Block['kind'] = 'handler',
    path = '',
    outer: readonly Block[] = [],
  ) {
    this.#ports = ports;
    this.activity = activity;
    this.kind = kind;
    this.path = path;
    this.chain = [this, ...outer];
  }

  /** Returns the position of the caller. A task that is called eagerly inside a step inherits its async context, but no block. */
  get caller(): Position {
    const position = current.getStore();
    return position?.block.isWithin(this) === true ? position : { block: this, activity: this.activity };
  }

  /** Like `caller`, but it does not trust the context of another run, or of a block that has finished. */
  get location(): Location {
    const { block, activity } = this.caller;
    const isLost = block === this ? !this.#ports.isInRun() : block.#hasFinished;
    return isLost ? { block: this, activity: this.activity, isLost } : { block, activity, isLost };
  }

  /** The only step or item whose function is running directly inside this block. */
  get onlyRunning(): Block | undefined {
    return this.#running?.size === 1 ? [...this.#running][0] : undefined;
  }

  /** The innermost running block within this one, or undefined if several run side by side. */
  get innermost(): Block | undefined {
    return (this.#running?.size ?? 0) === 0 ? this : this.onlyRunning?.innermost;
  }

  /** True if the block's function has returned. The block may still wait for its steps. */
  get hasReturned(): boolean {
    return this.#hasReturned;
  }

  get interruption(): unknown {
    return this.#interruption;
  }

  /** True if this block or one around it has thrown, and so must start no more work. */
  get isAbandoned(): boolean {
    return this.chain.some((block) => block.#hasThrown);
  }

  /** The lists and cursors of this block that have not succeeded, with the errors of those that have failed. */
  get unfinishedLoops(): Map<Activity, unknown> {
    return (this.#unfinishedLoops ??= new Map());
  }

  get loopPaths(): string[] {
    return this.loops.list.concat(this.loops.cursor);
  }

  /** The names of the steps that have thrown anywhere inside this step. */
  get failedSteps(): readonly string[] {
    return this.#failedSteps === undefined ? [] : [...this.#failedSteps];
  }

  isWithin(outer: Block): boolean {
    return this.chain.includes(outer);
  }

  /** Returns this block or the nearest one around it that has this kind. */
  nearest(kind: Block['kind']): Block | undefined {
    return this.chain.find((block) => block.kind === kind);
  }

  open(kind: 'step' | 'item', path: string, activity: Activity): Block {
    return new Block(this.#ports, activity, kind, path, this.chain);
  }

  /** The first interruption counts, but a retry, snooze or pause may follow a caught soft time limit. */
  interrupt(reason: unknown): void {
    for (const block of this.chain) {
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

  noteFailedStep(name: string): void {
    for (const block of this.chain) if (block.kind === 'step') (block.#failedSteps ??= new Set()).add(name);
  }

  /** Calls code that belongs to this block, but to another node of the tree. */
  enter<Result>(activity: Activity, work: () => Result): Result {
    return current.run({ block: this, activity }, work);
  }

  /** Calls the user's function of a step or item. */
  call(work: () => unknown): unknown {
    this.isBeingCalled = true;
    try {
      return (this.#returned = { value: work() }).value;
    } finally {
      this.isBeingCalled = false;
    }
  }

  /**
   * Call this when the block's code starts a loop. If the block returns at once while a helper or a `then` awaits the
   * loop, `isAwaited` alone would not show that the loop was forgotten.
   */
  watchLoop(loop: Activity): void {
    const returned = this.kind === 'handler' ? this.#ports.returnedByHandler : () => this.#returned;
    onImmediateReturn(returned, () => (this.#leftLoops ??= new Set()).add(loop));
  }

  /**
   * Call this when the block's code has returned. If it has not awaited a list or cursor, it would count as finished
   * with items missing, so it is interrupted with an error.
   */
  checkLoops(): void {
    for (const [loop, error] of this.#unfinishedLoops ?? []) {
      if (loop.isAwaited && this.#leftLoops?.has(loop) !== true) continue;
      const state = error === undefined ? 'still runs' : `has failed (${errorMessage(error)})`;
      const who = this.kind === 'step' ? `step ${this.path}` : `the ${this.kind}`;
      const text = `${who} has returned without awaiting its list or cursor, which ${state}. Add await or return, also to the call of a function that contains it`;
      this.interrupt(withoutAutoretry(new IllegalStateError(text)));
    }
  }

  /** Call this when the block's code has returned. If the run is suspended meanwhile, it never settles. */
  async awaitSteps(): Promise<void> {
    const { onEarlyReturn, onRepeat, isCutOff } = this.#ports;
    await this.activity.awaitStepsAfterReturn(onEarlyReturn);
    // A suspension abandons the open calls. They have not ended, and neither has this block.
    if (!isCutOff()) return;
    if (this.kind !== 'handler') onRepeat(this);
    await never();
  }

  /** Runs the code of a step or item. Rejects unless that code has run to its end. */
  async run<Result>(work: () => Result | PromiseLike<Result>): Promise<Result> {
    const { signal, stopIfCutOff, beforeEnd, strays } = this.#ports;
    const { activity } = this;
    const parent = this.chain[1] as Block;
    if (activity.kind === 'step' || activity.kind === 'item') (parent.#running ??= new Set()).add(this);
    try {
      const result = await this.enter(activity, work);
      this.#hasReturned = true;
      parent.#running?.delete(this);
      const stopped = stopIfCutOff();
      if (stopped !== undefined) return await stopped;
      const checking = this.hasParts ? beforeEnd(this) : undefined;
      if (checking !== undefined) await checking;
      for (const reason of strays) this.interrupt(reason);
      if (activity.hasChildren) await this.awaitSteps();
      this.checkLoops();
      // Many libraries end early and quietly when their signal aborts.
      if (signal.aborted) this.interrupt(signal.reason);
      if (this.#interruption !== undefined) throw this.#interruption as unknown;
      this.#hasFinished = true;
      return result;
    } catch (raised) {
      const error = unsuppressed(raised);
      parent.#running?.delete(this);
      if (!this.#hasReturned) strays.delete(error);
      await stopIfCutOff();
      if (this.hasParts && !signal.aborted && !isPause(this.#interruption ?? error)) await beforeEnd(this);
      this.noteThrown(error);
      // After an interruption, the other branches go on as far as they can, which the next run need not repeat.
      this.#hasThrown = this.#interruption === undefined;
      await activity.drain(isSuspension(this.#interruption) ? 'suspended' : 'thrown', { awaitsLoops: false });
      throw error;
    }
  }
}

export function isSoftLimit(reason: unknown): boolean {
  return reason instanceof SoftTimeLimitExceeded;
}

/**
 * Runs the steps of one run, and gives each list and cursor its place in the journal. That place is its order within its
 * block (block.ts). A later run skips finished steps and items, so one counter for the whole run would hand a list the
 * progress of another.
 */
import type { AnySignature } from '../../../canvas/signature.ts';
import { IllegalStateError } from '../../../errors.ts';
import { warnIfEmptied, warnOnce } from '../../../protocol/values/emptied.ts';
import { isInterruption } from '../../../protocol/origin.ts';
import type { TaskContext } from '../../../tasks/context/context.ts';
import { isInHook, isLate } from '../../../tasks/context/write-guard.ts';
import { describeReason, isIgnore, isPause, isReject, isRetry } from '../../../tasks/outcome/predicates.ts';
import { cutText } from '../../../util/values/cut-text.ts';
import type { JobStep } from '../store/journal-fields.ts';
import { Block, isSoftLimit } from './block.ts';
import { ChildCalls } from './child-calls.ts';
import type { LoopPlace, LoopStore } from './item-loop.ts';
import type { Journal } from './journal.ts';
import { decodeResult, encodeResult } from './step-result.ts';

const MAX_ERROR_CHARACTERS = 1000;

export interface StepPorts {
  readonly task: TaskContext;
  readonly journal: Journal;
  /** Stores the first list outside a step, in the form that Python and earlier releases read. */
  readonly checkpoint: LoopStore;
  readonly pausePoint: () => Promise<void>;
  /** Called before a step returns its stored result. */
  readonly onReplay: (name: string) => Promise<void>;
}

/** The latest start of a step in this run. */
interface Start {
  readonly parent: Block;
  hasThrown: boolean;
}

export class Steps {
  readonly #ports: StepPorts;
  readonly #root: Block;
  readonly #children: ChildCalls;
  readonly #starts = new Map<string, Start>();
  readonly #running = new Map<Promise<unknown>, 'step' | 'loop'>();
  #hasThrown = false;
  #hasWarned = false;

  constructor(ports: StepPorts) {
    this.#ports = ports;
    this.#children = new ChildCalls(ports.task, ports.journal);
    this.#root = new Block({
      signal: ports.task.signal,
      onEarlyReturn: (name) => this.#warn(`code returned while step "${name}" was running, and waits for it`),
    });
  }

  /** True if the caller is inside a step or an item. */
  get isNested(): boolean {
    return this.#root.innermost !== this.#root;
  }

  /** True if a list uses the checkpoint. */
  get hasList(): boolean {
    return this.#root.loops.list.length > 0;
  }

  /** Records a pause, snooze or retry in the caller's block. */
  interrupt(reason: unknown): void {
    this.#root.innermost.interrupt(reason);
  }

  async step<Result>(name: string, work: (() => unknown) | AnySignature): Promise<Result> {
    if (typeof name !== 'string' || name === '') throw new TypeError('a step needs a name: task.step(name, () => ...)');
    if (typeof work !== 'function' && !isSignature(work))
      throw new TypeError(`step "${name}" needs a function or a signature: task.step(name, () => ...)`);
    const parent = this.#root.innermost;
    const earlier = this.#starts.get(name);
    if (earlier !== undefined && !mayStartAgain(earlier, parent))
      return this.#track('step', parent, this.#refuseDuplicate(name, earlier.parent, parent));
    if (this.#hasEnded(parent)) throw new IllegalStateError(`step "${name}" cannot start: its run has ended`);
    const start: Start = { parent, hasThrown: false };
    this.#starts.set(name, start);
    try {
      const running = this.#track('step', parent, this.#resultOf(name, parent, work));
      return decodeResult(await parent.track(name, running)) as Result;
    } catch (error) {
      start.hasThrown = true;
      throw error;
    }
  }

  loop<Result>(kind: 'list' | 'cursor', run: (place: LoopPlace) => Promise<Result>): Promise<Result> {
    const { journal, checkpoint } = this.#ports;
    const parent = this.#root.innermost;
    const siblings = parent.loops[kind];
    const isFirstList = parent === this.#root && kind === 'list' && siblings.length === 0;
    const path = `${parent.path}/${kind}${siblings.length}`;
    siblings.push(path);
    const interruption = this.#interruptionOf(parent);
    if (interruption !== undefined) return rethrow(interruption);
    const place: LoopPlace = {
      checkpoint: isFirstList ? checkpoint : journal.loop(path),
      isNested: parent.isIn('item'),
      hasEnded: () => this.#hasEnded(parent),
      dropLoops: (paths) => journal.dropLoops(paths),
      inItem: async (key, work) => {
        const item = parent.open('item', `${path}/${JSON.stringify(key)}`);
        await item.run(work);
        return item.loopPaths;
      },
    };
    return this.#track('loop', parent, run(place));
  }

  /** Rejects if the handler has returned although its run is unfinished. */
  async afterReturn(): Promise<void> {
    await this.#root.awaitStepsAfterReturn();
    const interruption = this.#interruptionOfRun();
    if (interruption !== undefined) throw interruption as unknown;
    const caught = this.#root.interruption;
    if (caught !== undefined && this.#isUsed)
      this.#warn(`the handler caught "${describeReason(caught)}", and succeeds with unfinished steps or items`);
    else if (this.#running.size > 0) this.#warn('the handler returned while a list or cursor was running, which stops');
  }

  /**
   * Returns the error that ends the run. An interruption wins over an ordinary error, which may only be its wrapper.
   * A snooze or pause also wins over the retry of a handler that catches everything, which would use up its retries.
   *
   * Waits for the started steps, so that they do not overlap the next run. An interruption also waits for lists outside
   * steps. A failure does not, because it may be the handler's own timeout for an item that hangs.
   */
  async afterThrow(thrown: unknown): Promise<unknown> {
    const interruption = this.#interruptionOfRun();
    const followsInterruption = isRetry(thrown) && this.#isUsed && (isRetry(interruption) || isPause(interruption));
    const isDeliberate = isRetry(thrown) || isPause(thrown) || isIgnore(thrown) || isReject(thrown);
    const error = isDeliberate && !followsInterruption ? thrown : (interruption ?? thrown);
    if (!isDeliberate && (isRetry(error) || isPause(error)))
      this.#warn(`"${describeReason(thrown)}" is ignored, because the run was interrupted: ${error.message}`);
    this.#hasThrown = true;
    // The iterator also visits the steps that start inside those that it waits for.
    for (const [running, kind] of this.#running)
      if (kind === 'step' || isPause(error) || isRetry(error)) await running.catch(() => undefined);
    const { signal, logger } = this.#ports.task;
    const isStopped = signal.aborted && !isSoftLimit(signal.reason);
    // These continue the same attempt. Anything else is a retry, or a failure that may be resumed.
    if (!(isPause(error) || isInterrupting(error) || isStopped || (isReject(error) && error.requeue)))
      await this.#children.forgetFailures().catch((cause: unknown) => {
        logger.warn('the next run may throw the errors of failed steps again', { error: cause });
      });
    return error;
  }

  get #isUsed(): boolean {
    return this.#starts.size > 0 || this.#root.loopPaths.length > 0;
  }

  #interruptionOfRun(): unknown {
    const { signal } = this.#ports.task;
    const isCutShort = this.#isUsed && signal.aborted && !isSoftLimit(signal.reason);
    return this.#interruptionOf(this.#root) ?? (isCutShort ? (signal.reason as unknown) : undefined);
  }

  /**
   * Returns the interruption that keeps a block from finishing. As in released programs, the handler itself may catch its
   * soft time limit, its pause if it has only lists, and its retry if it is a plain task without steps.
   */
  #interruptionOf(block: Block): unknown {
    const { interruption, loops } = block;
    if (block !== this.#root) return interruption;
    if (isInHook(this.#ports.task)) return undefined;
    const hasOnlyLists = this.#starts.size === 0 && loops.cursor.length === 0 && loops.list.length > 0;
    const isPlainRetry = isRetry(interruption) && !this.#isUsed && !this.#ports.task.job.isJob;
    return isSoftLimit(interruption) || (isPause(interruption) && hasOnlyLists) || isPlainRetry
      ? undefined
      : interruption;
  }

  /** The next run may skip the step or item that used the name first. The second use must not get its result then. */
  async #refuseDuplicate(name: string, first: Block, second: Block): Promise<never> {
    if (first.path !== second.path) await this.#ports.journal.reserveName(name, first.path);
    throw duplicateError(name, second);
  }

  async #resultOf(name: string, parent: Block, work: (() => unknown) | AnySignature): Promise<string> {
    const { task, journal, pausePoint, onReplay } = this.#ports;
    // Read before any await, so that steps that start together all run.
    const interruption = this.#interruptionOf(parent);
    if (typeof work !== 'function') await this.#children.check(name, work);
    await journal.load();
    if (!journal.allowsName(name, parent.path)) throw duplicateError(name, parent);
    const stored = journal.results.get(name);
    if (stored !== undefined) return onReplay(name).then(() => stored);
    if (interruption !== undefined) return rethrow(interruption);
    task.throwIfAborted();
    const earlier = journal.stepOf(name);
    // A step that has sent a call counts its calls, and not the runs that wait for them.
    const isWaiting = typeof work !== 'function' && earlier?.taskId !== undefined;
    const attempts = (earlier?.attempts ?? 0) + (isWaiting ? 0 : 1);
    const step: JobStep = { name, ...(isWaiting && earlier), state: 'running', attempts, duration: null, error: null };
    await journal.startStep(step, pausePoint);
    const block = parent.open('step', JSON.stringify(name));
    const startedAt = performance.now();
    const ended = (state: JobStep['state'], error: string | null = null): JobStep => {
      return {
        ...step,
        ...journal.stepOf(name),
        state,
        error,
        duration: Math.round(performance.now() - startedAt) / 1000,
      };
    };
    try {
      const result = await block.run(async () => {
        const value = await (typeof work === 'function' ? work() : this.#children.run(name, work));
        if (isSignature(value))
          warnOnce(
            task,
            'a step has returned a signature, which is not sent. To run it, write task.step(name, signature)',
          );
        return warnIfEmptied(task, `the result of step "${name}"`, () => encodeResult(name, value));
      });
      await journal.saveStep(ended('completed'), result, block.loopPaths);
      if (parent.isIn('step')) journal.remember(name, result);
      return result;
    } catch (error) {
      // The step stays running while its child does. Its own error matters more than a failure to record it.
      if (typeof work === 'function' || !this.#children.isWaiting(name))
        await journal.saveStep(ended(...endOf(error))).catch(() => undefined);
      throw error;
    }
  }

  async #track<Result>(kind: 'step' | 'loop', parent: Block, running: Promise<Result>): Promise<Result> {
    this.#running.set(running, kind);
    try {
      return await running;
    } catch (error) {
      parent.noteThrown(error);
      throw error;
    } finally {
      this.#running.delete(running);
    }
  }

  #hasEnded(block: Block): boolean {
    const { task } = this.#ports;
    return isLate(task) || block.isAbandoned || (this.#hasThrown && block === this.#root && !isInHook(task));
  }

  /** Warns at most once in a run, which may have a million steps. */
  #warn(message: string): void {
    if (!this.#hasWarned) this.#ports.task.logger.warn(message);
    this.#hasWarned = true;
  }
}

/** Does not use `instanceof`, because node_modules may contain two copies of celeriac. */
function isSignature(value: unknown): boolean {
  return typeof value === 'object' && value !== null && 'subtaskType' in value && 'applyAsync' in value;
}

/** Counts as an interruption, since a handler that tolerates failed steps would skip this one and succeed. */
function duplicateError(name: string, block: Block): IllegalStateError {
  const error = new IllegalStateError(
    `step "${name}" is used twice in one run. In a loop, add the item's id to the name. To try several steps again, put them into one step`,
  );
  block.interrupt(error);
  return error;
}

function endOf(error: unknown): [state: JobStep['state'], error?: string] {
  if (isPause(error)) return ['paused'];
  if (isInterrupting(error)) return ['interrupted'];
  return ['failed', cutText(describeReason(isRetry(error) ? (error.exc ?? error) : error), MAX_ERROR_CHARACTERS)];
}

function isInterrupting(error: unknown): boolean {
  return isRetry(error) && isInterruption(error.plan);
}

/** A step may start again in the same place, after it or a step around it has thrown. */
function mayStartAgain({ parent, hasThrown }: Start, block: Block): boolean {
  return parent.path === block.path && (hasThrown || (parent !== block && parent.isAbandoned));
}

/** Yields to the event loop first, so that a loop that catches everything cannot block the worker. */
async function rethrow(interruption: unknown): Promise<never> {
  await new Promise(setImmediate);
  throw interruption;
}

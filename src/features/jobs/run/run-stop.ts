/**
 * Keeps a run from succeeding, and its position from advancing, after a stop: a pause or an abort. If a `catch` for bad
 * rows swallows the stop, the handler skips each further row and saves a position past it, so those rows would be lost.
 * But a `catch` that rethrows may first save the exact position, which is worth keeping. The two look alike at first.
 * So the first save after a stop is written, and undone if the handler then goes on.
 *
 * An abort counts as a stop only once the handler has read `task.signal`, or a check has thrown. Until then, it cannot
 * have cut any of the handler's work short.
 */
import { WorkerShutdownError } from '../../../errors.ts';
import { revokedBy } from '../../../tasks/context/abort-run.ts';
import { partsOf, type TaskContext } from '../../../tasks/context/context.ts';
import { isInHook } from '../../../tasks/context/write-guard.ts';
import { isPause } from '../../../tasks/outcome/predicates.ts';
import { endOfTurn } from '../../../util/async/turns.ts';

const NOT_KEPT =
  'the handler has gone on after it was told to stop, so its later position is not kept, and the next run may repeat work. Begin a catch that goes on with: if (error instanceof Pause || task.signal.aborted) throw error';

export interface RunStopPorts {
  /** Returns the first pause, retry or abort that a pause point, step or loop has thrown. */
  readonly interruption: () => unknown;
  /** Returns true if code has read `task.signal`. */
  readonly isSignalRead: () => boolean;
}

/** A save that can be undone. */
export interface Save {
  readonly written: Promise<void>;
  readonly undo: () => Promise<void>;
}

export class RunStop {
  readonly #task: TaskContext;
  readonly #ports: RunStopPorts;
  readonly #signal: AbortSignal;
  #hasThrownAbort = false;
  #hasGoneOn = false;
  #hasSaved = false;
  #hasWarned = false;
  #undo: Save['undo'] | undefined;
  #undoing: Promise<void> | undefined;
  /** The lists and cursors that are running, or that a stop has ended. */
  #unfinishedLoops = 0;

  constructor(task: TaskContext, ports: RunStopPorts) {
    this.#task = task;
    this.#ports = ports;
    this.#signal = partsOf(task).controller.signal;
  }

  /**
   * The pause or abort of which the handler can know, or undefined. A terminate is left out, because no later run will
   * use the position.
   */
  get reason(): unknown {
    const interruption = this.#ports.interruption();
    if (isPause(interruption)) return interruption;
    const signal = this.#signal;
    if (!signal.aborted || revokedBy(signal) !== undefined) return undefined;
    return this.#isThrown || this.#ports.isSignalRead() ? (signal.reason as unknown) : undefined;
  }

  /** True if the handler's position was not kept, because it may be ahead of the work. */
  get hasDiscarded(): boolean {
    return this.#hasWarned;
  }

  /** Call this when a check throws the signal's reason. */
  noteAbortThrown(): void {
    this.#hasGoneOn ||= this.#isThrown;
    this.#hasThrownAbort = true;
  }

  /**
   * Call this at each pause point, and at the start of a step, list or cursor. Returns undefined unless the run is stopped.
   * @param hasPosition - true for a pause point with data
   */
  reachPausePoint(hasPosition = false): Promise<void> | undefined {
    if (this.reason === undefined || isInHook(this.#task)) return undefined;
    this.#hasGoneOn ||= this.#isThrown || this.#hasSaved;
    if (hasPosition && isPause(this.reason)) this.#warn();
    return this.#undoSave();
  }

  async track<Result>(loop: () => Promise<Result>): Promise<Result> {
    this.#unfinishedLoops += 1;
    try {
      const result = await loop();
      this.#unfinishedLoops -= 1;
      return result;
    } catch (error) {
      if (!this.#signal.aborted) this.#unfinishedLoops -= 1;
      throw error;
    }
  }

  /** Calls `save` if it is the first after the stop. */
  async saveOnce(save: () => Save): Promise<void> {
    if (this.#hasSaved) {
      this.#hasGoneOn = true;
      this.#warn();
      // If this resolved at once, a loop that catches every error would never yield, and would block the worker.
      return endOfTurn();
    }
    const { written, undo } = save();
    this.#hasSaved = true;
    this.#undo = undo;
    // A worker that shuts down may exit before Redis replies. If the handler waited for that reply, a wrong position
    // would be stored without its undo.
    if (!(this.reason instanceof WorkerShutdownError)) await written;
  }

  /**
   * Call this when the checkpoint is cleared. The handler may have deleted its earlier work too, so an undo must not
   * bring back the position of that work.
   */
  noteClear(): void {
    this.#undo = undefined;
  }

  /** @throws the stop's reason, if the handler has gone on after it. */
  throwIfGoneOn(): void {
    const { reason } = this;
    if (reason !== undefined && (this.#hasGoneOn || isPause(reason))) throw reason as unknown;
  }

  /** Rejects unless the handler has only caught its soft time limit, to return a partial result. */
  async afterReturn(): Promise<void> {
    if (this.reason === undefined) return;
    this.#hasGoneOn ||= this.#hasSaved || this.#unfinishedLoops > 0;
    await this.#undoSave();
    this.throwIfGoneOn();
  }

  get #isThrown(): boolean {
    const interruption = this.#ports.interruption();
    return (
      this.#hasThrownAbort || isPause(interruption) || (this.#signal.aborted && interruption === this.#signal.reason)
    );
  }

  /** Never rejects, because the run must end with its stop. */
  async #undoSave(): Promise<void> {
    const undo = this.#undo;
    this.#undo = undefined;
    if (undo !== undefined) {
      this.#warn();
      this.#undoing = undo().catch((error: unknown) =>
        this.#task.logger.error('the checkpoint from before the stop was not restored, so the next run may skip work', {
          error,
        }),
      );
    }
    await this.#undoing;
    await endOfTurn();
  }

  #warn(): void {
    if (!this.#hasWarned) this.#task.logger.warn(NOT_KEPT);
    this.#hasWarned = true;
  }
}

/** Each step and item passes this gate before its work begins. It needs a slot, a hand-over or cold shutdown closes it, and a test can pause the job there. */
import { once } from 'node:events';
import { partsOf, type TaskContext, type TaskRuntime } from '../../../../tasks/context/context.ts';
import { isInHook } from '../../../../tasks/context/write-guard.ts';
import type { Shutdown, ShutdownSaves } from '../lists/shutdown-saves.ts';
import type { Activity } from '../tree/activity.ts';
import type { OpenWaits } from '../waits/open-waits.ts';

export class StartGate implements Shutdown {
  readonly loops = new Set<ShutdownSaves>();
  readonly #task: TaskContext;
  readonly #runtime: TaskRuntime;
  readonly #run: unknown;
  readonly #waits: OpenWaits;
  readonly #pausePoint: () => Promise<void>;
  readonly #onHandOver: () => void;
  /** Set once the gate is closed. It resolves when the run is aborted. */
  #aborted: Promise<unknown> | undefined;
  #asking: Promise<boolean> | undefined;
  /** Undefined until the stopping worker has been asked. Once it is true, the run has been told to pause. */
  isHandingOver: boolean | undefined;

  constructor(task: TaskContext, waits: OpenWaits, pausePoint: () => Promise<void>, onHandOver: () => void) {
    this.#task = task;
    ({ runtime: this.#runtime, run: this.#run } = partsOf(task));
    this.#waits = waits;
    this.#pausePoint = pausePoint;
    this.#onHandOver = onHandOver;
  }

  get hasBegun(): boolean {
    return this.#runtime.stopping?.aborted === true;
  }

  get isCold(): boolean {
    return this.#aborted !== undefined;
  }

  get #mayHandOver(): boolean {
    const task = this.#task;
    if (!this.hasBegun || this.isHandingOver === false || isInHook(task)) return false;
    return partsOf(task).task.options.handOver === true && this.#run !== undefined;
  }

  /** A hand-over reaches the handler as a request to pause. */
  isHandOverDue(): false | Promise<boolean> {
    return this.#mayHandOver && (this.#asking ??= this.#askWorker());
  }

  async #askWorker(): Promise<boolean> {
    const answer = await this.#runtime.mayHandOver?.(this.#run).catch(() => false);
    if (answer === true) this.#onHandOver();
    return (this.isHandingOver = answer === true);
  }

  /**
   * Returns undefined if the work may begin at once.
   * @param point - the name of a step, or the path of an item
   */
  pass(point: string, activity: Activity): Promise<void> | undefined {
    if (this.isCold && !isInHook(this.#task)) return this.#hold(activity);
    if (this.#runtime.pausesAt?.(point) === true) return this.#pausePoint();
    if (this.#mayHandOver) return this.#pausePoint().then(() => this.pass(point, activity));
    return this.#runtime.reclaimSlot?.(this.#run, 'step')?.then(() => this.pass(point, activity));
  }

  /** Saves the finished items of the running loops. Never rejects. */
  async saveLoops(): Promise<void> {
    await Promise.all(Array.from(this.loops, (loop) => loop.saveIfDue(false)));
  }

  /** Resolves when the finished work is saved, and the run's remaining code only waits, for example at this gate. */
  async close(): Promise<void> {
    const { signal } = partsOf(this.#task).controller;
    // After an abort, no running step or item can be stored as finished, so there is nothing to wait for.
    if (signal.aborted) return;
    this.#aborted = once(signal, 'abort');
    // If the run were suspended now, the steps held here would not start until some other wait had ended.
    this.#waits.stopSuspending();
    await this.saveLoops();
    await this.#waits.root.untilWaiting();
  }

  /**
   * Holds the work until the run is aborted, and then throws. If it threw earlier, a `catch` that tests
   * `task.signal.aborted` would take the shutdown for a bad row, and skip that row.
   */
  async #hold(activity: Activity): Promise<void> {
    activity.isBlocked = true;
    await this.#aborted;
    activity.isBlocked = false;
    this.#task.throwIfAborted();
  }
}

/**
 * Starts the steps, lists and cursors of one run, and ends that run. A loop's place in the journal is its order within its
 * block (tree/block.ts). A later run skips finished steps and items, so one counter for the whole run would hand a list the
 * progress of another.
 */
import { warnOnce } from '../../../../log/warn-once.ts';
import { partsOf } from '../../../../tasks/context/context.ts';
import { cutReason, untilCut } from '../../../../tasks/context/cut.ts';
import { isInHook, isLate } from '../../../../tasks/context/write-guard.ts';
import { describeReason, isRetry, isSuspension } from '../../../../tasks/outcome/predicates.ts';
import type { Activity } from '../tree/activity.ts';
import { Block, isSoftLimit } from '../tree/block.ts';
import type { LoopPlace, LoopStore } from '../lists/item-loop.ts';
import { OpenWaits } from '../waits/open-waits.ts';
import { endingOf } from './run-ending.ts';
import { decodeResult } from '../outcomes/step-result.ts';
import { duplicateError, endedError, interrupting, rethrow } from './refusals.ts';
import { StepRunner, type StepRunnerPorts } from './step-runner.ts';
import type { Work } from './step-work.ts';
import { warnIfUncommitted } from './uncommitted.ts';
import { warnOfUnreplayed } from './unreplayed.ts';

export interface StepPorts extends StepRunnerPorts {
  /** Stores the first list outside a step, in the form that Python reads. */
  readonly checkpoint: LoopStore;
  /** Called if the handler goes on after it was cut off, with the idle time that would have sufficed. */
  readonly onLate: (idleMs: number) => void;
  /** Called when a step returns its encoded result to the handler, or throws. */
  readonly onOutcome: (name: string, outcome: StepOutcome, result?: string) => void;
  /** Called after the handler has thrown, before its open steps are abandoned. Never rejects. */
  readonly beforeDrain: (isSuspended: boolean) => Promise<void> | undefined;
}

export type StepOutcome = Readonly<Start>;

/** The latest start of a step in this run. */
interface Start {
  readonly parent: Block;
  /** True once it makes an attempt, instead of replaying a stored outcome. */
  isNew: boolean;
  hasThrown: boolean;
}

export class Steps {
  readonly #ports: StepPorts;
  readonly #root: Block;
  readonly #waits: OpenWaits;
  readonly #runner: StepRunner;
  readonly #starts = new Map<string, Start>();
  /** The waits that have failed before the handler awaited them. */
  readonly #unseenFailures = new Map<Activity, unknown>();
  /** What the lists that have thrown have seen, by path. */
  readonly #seen = new Map<string, LoopPlace['seen']>();
  readonly #beganAtMs = Date.now();
  #hasThrown = false;
  #hasWarned = false;

  constructor(ports: StepPorts) {
    const { task, journal, onLate } = (this.#ports = ports);
    const onCut = (snooze: unknown): void => this.#root.interrupt(snooze);
    const waits = (this.#waits = new OpenWaits({ task, idleMs: () => journal.idleMs, onCut, onLate }));
    this.#runner = new StepRunner(ports, waits);
    this.#root = new Block(
      {
        // Reading `task.signal` would count as the handler's use of it (../run-stop.ts).
        signal: partsOf(task).controller.signal,
        onEarlyReturn: (step) => this.#warnOfReturn(step),
        onRepeat: ({ kind, path }) =>
          warnOnce(
            task,
            `${kind === 'step' ? `step ${path}` : 'an item'} has returned while a call or step in it still waits, as after a race. Its code runs again when that has ended. Put its work into an inner step, or give the call a timeout instead of racing it`,
            'repeated block',
          ),
        stopIfCutOff: () => waits.stopIfCutOff(),
        isCutOff: () => cutReason(task) !== undefined && !isInHook(task),
      },
      waits.root,
    );
  }

  /** The block of the handler itself. */
  get root(): Block {
    return this.#root;
  }

  /** True if the caller is inside a step or an item. */
  get isNested(): boolean {
    return this.#root.caller.block !== this.#root;
  }

  /** Records a pause, snooze or retry in the caller's block. */
  interrupt(reason: unknown): void {
    this.#root.caller.block.interrupt(reason);
  }

  /** @param describe - checks the arguments, and returns what the step does */
  step<Result>(name: string, describe: () => Work): Promise<Result> {
    const stopped = this.#waits.stopIfCutOff();
    if (stopped !== undefined) return stopped;
    let work: Work;
    try {
      work = describe();
    } catch (error) {
      return Promise.reject(error instanceof Error ? error : new Error(String(error)));
    }
    const { block: parent, activity: outer } = this.#root.caller;
    const activity = outer.open(work.kind, name);
    const step = activity.track(this.#start(name, work, parent, activity) as Promise<Result>);
    if (work.kind === 'step') return step;
    // Handlers start a call early and await it later. Its error must not end the process in between.
    void Promise.prototype.then.call(step, undefined, (error: unknown) => {
      if (!activity.isAwaited) this.#unseenFailures.set(activity, error);
    });
    return step;
  }

  loop<Result>(kind: 'list' | 'cursor', run: (place: LoopPlace) => Promise<Result>): Promise<Result> {
    const stopped = this.#waits.stopIfCutOff();
    if (stopped !== undefined) return stopped;
    const { journal, checkpoint, task } = this.#ports;
    const { block: parent, activity: outer } = this.#root.caller;
    const siblings = parent.loops[kind];
    const isFirstList = parent === this.#root && kind === 'list' && siblings.length === 0;
    const path = `${parent.path}/${kind}${siblings.length}`;
    siblings.push(path);
    const interruption = this.#interruptionOf(parent);
    if (interruption !== undefined) return rethrow(interruption);
    const activity = outer.open('loop');
    const seen = this.#seen.get(path) ?? new WeakMap();
    const place: LoopPlace = {
      seen,
      checkpoint: isFirstList ? checkpoint : journal.loop(path),
      isNested: parent.nearest('item') !== undefined,
      hasEnded: () => this.#hasEnded(parent),
      activity,
      enter: (part, work) => parent.enter(part, work),
      drop: (paths) => journal.drop(paths),
      inItem: async (key, itemActivity, work) => {
        const item = parent.open('item', `${path}/${JSON.stringify(key)}`, itemActivity);
        await item.run(work);
        warnIfUncommitted(task);
        // `runTask` returns the results of all steps.
        return journal.hasStepsIn(item.path) && !task.isCapturing ? [...item.loopPaths, item.path] : item.loopPaths;
      },
    };
    return activity.track(
      this.#runner
        .loop(() => run(place))
        .catch((error: unknown) => {
          this.#seen.set(path, seen);
          parent.noteThrown(error);
          throw error;
        }),
    );
  }

  /** Rejects if the handler has returned although its run is unfinished. */
  async afterReturn(): Promise<void> {
    const { task, journal } = this.#ports;
    const { activity } = this.#root;
    this.#runner.endReplay();
    if (activity.hasChildren) await untilCut(task, () => this.#root.awaitSteps());
    const interruption = this.#interruptionOfRun();
    if (interruption !== undefined) throw interruption as unknown;
    this.#waits.close();
    warnOfUnreplayed(task, journal, this.#starts, this.#beganAtMs);
    const caught = this.#root.interruption;
    if (caught !== undefined && this.#isUsed)
      this.#warn(`the handler caught "${describeReason(caught)}", and succeeds with unfinished steps or items`);
    else if (activity.hasChildren) this.#warn('the handler returned while a list or cursor was running, which stops');
    for (const [{ name, isAwaited }, error] of this.#unseenFailures)
      if (!isAwaited) task.logger.warn(`step "${name}" has failed, but was never awaited`, { error });
    for (const name of journal.values.keys())
      if (!this.#starts.has(name) && journal.stepOf(name)?.state !== 'completed' && !journal.results.has(name))
        task.log.warn(`the job has received the value "${name}", but has never waited for it`);
  }

  /** Returns the error that ends the run (run-ending.ts), once nothing of the run can overlap the next one. */
  async afterThrow(thrown: unknown): Promise<unknown> {
    const { signal, logger } = this.#ports.task;
    const isStopped = (): boolean => signal.aborted && !isSoftLimit(signal.reason);
    const end = { thrown, interruption: this.#interruptionOfRun(), hasSteps: this.#isUsed, isStopped: isStopped() };
    const { error, ignoresThrown, awaitsLoops } = endingOf(end);
    if (ignoresThrown)
      this.#warn(
        `"${describeReason(thrown)}" is ignored, because the run was interrupted: ${(error as Error).message}`,
      );
    if (isSuspension(error)) warnOfUnreplayed(this.#ports.task, this.#ports.journal, this.#starts, this.#beganAtMs);
    this.#hasThrown = true;
    this.#runner.endReplay();
    this.#waits.stopSuspending();
    const saving = this.#ports.beforeDrain(isSuspension(error));
    await this.#root.activity.drain(isSuspension(error) ? 'suspended' : 'thrown', { awaitsLoops });
    await this.#runner.forget(endingOf({ ...end, isStopped: isStopped() }).forgets, error).catch((cause: unknown) => {
      logger.warn('the next run may throw the errors of failed steps again', { error: cause });
    });
    this.#waits.close();
    await saving;
    return isSuspension(error) ? this.#waits.snooze() : error;
  }

  async #start(name: string, work: Work, parent: Block, activity: Activity): Promise<unknown> {
    const earlier = this.#starts.get(name);
    if (earlier !== undefined && !mayStartAgain(earlier, parent)) {
      await this.#reserveName(name, earlier.parent, parent);
      throw interrupting(parent, duplicateError(name, work.kind));
    }
    if (this.#hasEnded(parent)) throw endedError(name);
    const start: Start = { parent, isNew: false, hasThrown: false };
    this.#starts.set(name, start);
    try {
      const obstacle = (): unknown => (this.#hasEnded(parent) ? endedError(name) : this.#interruptionOf(parent));
      const onAttempt = (): void => void (start.isNew = true);
      const result = await this.#runner.resultOf({ name, work, parent, activity, obstacle, onAttempt });
      this.#ports.onOutcome(name, start, result);
      return decodeResult(result);
    } catch (error) {
      start.hasThrown = true;
      this.#ports.onOutcome(name, start);
      parent.noteThrown(error);
      throw error;
    }
  }

  /** The next run may skip the step or item that used the name first. The second use must not get its result then. */
  async #reserveName(name: string, first: Block, second: Block): Promise<void> {
    const { journal } = this.#ports;
    if (first.path === second.path) return;
    await journal.load();
    if (!journal.notes('owner').has(name)) await journal.saveNote('owner', name, first.path);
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
   * Returns the interruption that keeps a block from finishing. The handler itself may catch its
   * soft time limit (../run-stop.ts). A plain task without steps ends with its last retry, and not its first (asked-retry.ts).
   */
  #interruptionOf(block: Block): unknown {
    const { interruption } = block;
    if (block !== this.#root) return interruption;
    if (isInHook(this.#ports.task)) return undefined;
    const isPlainRetry = isRetry(interruption) && !this.#isUsed && !this.#ports.task.job.isJob;
    return isSoftLimit(interruption) || isPlainRetry ? undefined : interruption;
  }

  #hasEnded(block: Block): boolean {
    const { task } = this.#ports;
    return isLate(task) || block.isAbandoned || (this.#hasThrown && block === this.#root && !isInHook(task));
  }

  #warnOfReturn({ kind, name }: Activity): void {
    const isAwaited = kind === 'step' || kind === 'call';
    this.#warn(`code returned while step "${name}" was running, and ${isAwaited ? 'waits for it' : 'ends its wait'}`);
  }

  /** Warns at most once in a run, which may have a million steps. */
  #warn(message: string): void {
    if (!this.#hasWarned) this.#ports.task.logger.warn(message);
    this.#hasWarned = true;
  }
}

/** A step may start again in the same place, after it or a step around it has thrown. */
function mayStartAgain({ parent, hasThrown }: Start, block: Block): boolean {
  return parent.path === block.path && (hasThrown || (parent !== block && parent.isAbandoned));
}

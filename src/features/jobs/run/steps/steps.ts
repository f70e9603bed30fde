/**
 * Starts the steps, lists and cursors of one run, and ends that run. A step is known by its name, wherever it starts. A loop
 * is known only by its block (tree/block.ts), so a block has one list and one cursor, and a loop whose block is unknown is refused.
 */
import { warnOnce } from '../../../../log/warn-once.ts';
import { findCurrentTask, runAsCurrent, partsOf } from '../../../../tasks/context/context.ts';
import { cutReason, untilCut } from '../../../../tasks/context/cut.ts';
import { returnedIn } from '../../../../tasks/context/returned.ts';
import { isInHook, isLate } from '../../../../tasks/context/write-guard.ts';
import { describeReason, handOver, isPause, isRetry, isSuspension } from '../../../../tasks/outcome/predicates.ts';
import type { Activity } from '../tree/activity.ts';
import { Block, isSoftLimit, type Location } from '../tree/block.ts';
import type { LoopSite, LoopStore } from '../lists/item-loop.ts';
import type { StoredValues } from '../lists/stored-values.ts';
import { StandIns } from '../outcomes/stand-ins.ts';
import { storedValuesOf } from '../outcomes/step-result.ts';
import { OpenWaits } from '../waits/open-waits.ts';
import { ItemSteps } from './item-steps.ts';
import { exitOf } from './run-exit.ts';
import { duplicateError, endedError, interrupting, lostLoopError, rethrow, secondLoopError } from './refusals.ts';
import { StartGate } from './start-gate.ts';
import { StepRunner, type StepRunnerPorts } from './step-runner.ts';
import type { Work } from './step-work.ts';
import { beforeFinish, refuseStart } from './uncommitted.ts';
import { warnOfUnreplayed } from './unreplayed.ts';

export interface StepPorts extends StepRunnerPorts {
  /** Returns true if the handler has loaded a checkpoint that has data. */
  readonly hasOwnPosition: () => boolean;
  /** Stores the first list outside a step, in the form that Python reads. */
  readonly checkpoint: LoopStore;
  /** Resolves to true if the job may have several lists in a block, because an earlier release has begun it. */
  readonly isBegunBy1x: () => Promise<boolean>;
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
  /** The block of the handler itself. */
  readonly root: Block;
  readonly gate: StartGate;
  readonly standIns: StandIns;
  readonly #ports: StepPorts;
  readonly #waits: OpenWaits;
  readonly #runner: StepRunner;
  readonly #values: StoredValues;
  readonly #items: ItemSteps;
  readonly #strays = new Set<unknown>();
  readonly #starts = new Map<string, Start>();
  /** The waits that have failed before the handler awaited them. */
  readonly #unseenFailures = new Map<Activity, unknown>();
  /** The content hashes of the items of each failed list, by its path, for the step's next attempt in this run. */
  readonly #seen = new Map<string, LoopSite['seen']>();
  readonly #beganAtMs = Date.now();
  #hasThrown = false;
  #hasWarned = false;

  constructor(ports: StepPorts) {
    const { task, journal, onLate } = (this.#ports = ports);
    const onCut = (suspension: unknown): void => this.root.interrupt(suspension);
    const waits = (this.#waits = new OpenWaits({ task, journal, onCut, onLate }));
    this.#values = storedValuesOf(task);
    const hasStarted = (name: string): boolean => this.#starts.has(name);
    this.standIns = new StandIns({ task, journal, hasStarted, hasOwnPosition: ports.hasOwnPosition });
    this.#runner = new StepRunner(ports, waits, this.#values, this.standIns);
    this.#items = new ItemSteps(journal, hasStarted);
    this.gate = new StartGate(task, waits, ports.pausePoint, () => this.#runner.keepFailures());
    this.root = new Block(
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
        isInRun: () => findCurrentTask() === task,
        returnedByHandler: () => returnedIn(task),
        beforeEnd: (block) => this.standIns.beforeEnd(block),
        strays: this.#strays,
      },
      waits.root,
    );
  }

  /** True if the caller is inside a step or an item. */
  get isNested(): boolean {
    return this.root.caller.block !== this.root;
  }

  /** True while no step, list or cursor is running, and undefined before the first. */
  get isBetween(): boolean | undefined {
    return this.#isUsed ? !this.root.activity.hasChildren : undefined;
  }

  /** Records a pause, snooze or retry in the caller's block. */
  interrupt(reason: unknown): void {
    const { location } = this.root;
    location.block.interrupt(reason);
    this.#noteThrown(location, reason);
  }

  /** @param describe - checks the arguments, and returns what the step does */
  step<Result>(given: string, describe: () => Work): Promise<Result> {
    const stopped = this.#waits.stopIfCutOff();
    if (stopped !== undefined) return stopped;
    let work: Work;
    try {
      work = describe();
    } catch (error) {
      return Promise.reject(error instanceof Error ? error : new Error(String(error)));
    }
    // Redis stores half of an emoji as U+FFFD, so the next run would not find the step under the given name.
    const name = given.toWellFormed();
    if (work.kind === 'call') work = { ...work, name };
    const { location } = this.root;
    location.block.hasParts = true;
    const activity = location.activity.open(work.kind, name);
    // If a queue shared by several runs has called this code, it has the async context of another run, and maybe of
    // another tenant. So the step enters its own run. That must come after `location`, which recognizes a lost caller
    // by the foreign context.
    const start = (): Promise<unknown> => this.#start(name, work, location, activity);
    const step = activity.track(runAsCurrent(this.#ports.task, start) as Promise<Result>);
    if (work.kind === 'step') return step;
    // Handlers start a call early and await it later. Its error must not end the process in between.
    void Promise.prototype.then.call(step, undefined, (error: unknown) => {
      if (!activity.isAwaited) this.#unseenFailures.set(activity, error);
    });
    return step;
  }

  loop<Result>(kind: 'list' | 'cursor', run: (site: LoopSite) => Promise<Result>): Promise<Result> {
    const stopped = this.#waits.stopIfCutOff();
    if (stopped !== undefined) return stopped;
    const { journal, checkpoint, task } = this.#ports;
    const location = this.#locateLoop();
    const { block: parent, activity: outer } = location;
    const siblings = parent.loops[kind];
    const isFirstList = parent === this.root && kind === 'list' && siblings.length === 0;
    const path = `${parent.path}/${kind}${siblings.length}`;
    const isSecond = siblings.push(path) > 1;
    const beside = parent.onlyRunning?.kind === 'step' ? parent.onlyRunning.path : undefined;
    parent.hasParts = true;
    const interruption = this.#interruptionOf(parent);
    if (interruption !== undefined) return rethrow(interruption);
    const activity = outer.open('loop');
    const seen = this.#seen.get(path) ?? new WeakMap();
    const site: LoopSite = {
      seen,
      values: this.#values,
      checkpoint: isFirstList ? checkpoint : journal.loop(path),
      isInHandler: parent === this.root,
      isNested: parent.nearest('item') !== undefined,
      hasEnded: () => this.#hasEnded(parent),
      shutdown: this.gate,
      activity,
      enter: (part, work) => parent.enter(part, work),
      drop: (paths) => this.#items.drop(paths),
      sweep: () => this.#items.sweep(path),
      inItem: async (key, itemActivity, isConcurrent, work) => {
        const item = parent.open('item', `${path}/${JSON.stringify(key)}`, itemActivity);
        // `runTask` returns the results of all steps.
        if (!task.isCapturing) this.#items.open(item, isConcurrent);
        const held = this.gate.pass(item.path, itemActivity);
        if (held !== undefined) await held;
        refuseStart(task, item);
        await item.run(() => work(item));
        const committing = beforeFinish(task, item);
        if (committing !== undefined) await committing;
        return task.isCapturing ? item.loopPaths : [...item.loopPaths, item.path];
      },
    };
    const checkAndRun = async (): Promise<Result> => {
      // Only their order tells two loops of a block apart, so a run that skips the first would give its position to the second.
      // That cannot happen in a hook, which has no next run. A job that 1.x has begun may have stored several, and must go on.
      if (isSecond && !location.isLost && !isInHook(task) && !(await this.#ports.isBegunBy1x()))
        throw interrupting(parent, secondLoopError(kind));
      if (location.isLost || (beside !== undefined && (await this.#isBesideAnother(path, beside))))
        throw interrupting(parent, lostLoopError(kind));
      const result = await runAsCurrent(task, () => run(site));
      await site.sweep();
      parent.unfinishedLoops.delete(activity);
      return result;
    };
    parent.unfinishedLoops.set(activity, undefined);
    // If other blocks are running, a queue may have started their loop in this block's context. This block would then
    // be blamed for returning without it, so the loop is watched only if no other block could own it.
    if (this.root.innermost === parent) parent.watchLoop(activity);
    const loop = activity.track(
      this.#runner.loop(checkAndRun).catch((error: unknown) => {
        this.#seen.set(path, seen);
        parent.unfinishedLoops.set(activity, error);
        this.#noteThrown(location, error);
        throw error;
      }),
    );
    // If nothing awaits the loop, its block reports the error.
    void Promise.prototype.then.call(loop, undefined, () => undefined);
    return loop;
  }

  /** Closes the gate, unless the run has no steps, lists or cursors to wait for. */
  async windDown(): Promise<void> {
    if (this.#isUsed) await this.gate.close();
  }

  /** Rejects if the handler has returned although its run is unfinished. */
  async afterReturn(): Promise<void> {
    const { task, journal } = this.#ports;
    const { activity } = this.root;
    const checking = this.standIns.beforeEnd(this.root);
    if (checking !== undefined) await checking;
    this.#runner.endReplay();
    if (activity.hasChildren) await untilCut(task, () => this.root.awaitSteps());
    this.root.checkLoops();
    const interruption = this.#interruptionOfRun();
    if (interruption !== undefined) throw interruption as unknown;
    this.#waits.close();
    warnOfUnreplayed(task, journal, this.#starts, this.#beganAtMs);
    const caught = this.root.interruption;
    if (caught !== undefined && this.#isUsed)
      this.#warn(`the handler caught "${describeReason(caught)}", and succeeds with unfinished steps or items`);
    else if (activity.hasChildren) this.#warn('the handler returned while a list or cursor was running, which stops');
    for (const [{ name, isAwaited }, error] of this.#unseenFailures)
      if (!isAwaited) task.logger.warn(`step "${name}" has failed, but was never awaited`, { error });
    for (const name of journal.values.keys())
      if (!this.#starts.has(name) && journal.stepOf(name)?.state !== 'completed' && !journal.results.has(name))
        task.log.warn(`the job has received the value "${name}", but has never waited for it`);
  }

  /** Returns the error that ends the run (run-exit.ts), once nothing of the run can overlap the next one. */
  async afterThrow(given: unknown): Promise<unknown> {
    const { signal, logger } = this.#ports.task;
    const isStopped = (): boolean => signal.aborted && !isSoftLimit(signal.reason);
    const reason = this.#interruptionOfRun() ?? given;
    if (!signal.aborted && !isSuspension(reason) && !isPause(reason)) await this.standIns.beforeEnd(this.root);
    const { refusal } = this.standIns;
    const thrown = refusal ?? given;
    const end = {
      thrown,
      interruption: refusal ?? this.#interruptionOfRun(),
      hasSteps: this.#isUsed,
      isStopped: isStopped(),
    };
    const { error, ignoresThrown, awaitsLoops } = exitOf(end);
    if (ignoresThrown)
      this.#warn(
        `"${describeReason(thrown)}" is ignored, because the run was interrupted: ${(error as Error).message}`,
      );
    if (isSuspension(error)) warnOfUnreplayed(this.#ports.task, this.#ports.journal, this.#starts, this.#beganAtMs);
    this.#hasThrown = true;
    this.#strays.clear();
    this.#runner.endReplay();
    this.#waits.stopSuspending();
    const saving = this.#ports.beforeDrain(isSuspension(error));
    await this.root.activity.drain(isSuspension(error) ? 'suspended' : 'thrown', { awaitsLoops });
    await this.#runner.forget(exitOf({ ...end, isStopped: isStopped() }).forgets, error).catch((cause: unknown) => {
      logger.warn('the next run may throw the errors of failed steps again', { error: cause });
    });
    this.#waits.close();
    await saving;
    if (isPause(error) && this.gate.isHandingOver === true) return handOver();
    return isSuspension(error) ? this.#waits.suspension() : error;
  }

  async #start(name: string, work: Work, location: Location, activity: Activity): Promise<unknown> {
    const parent = location.block;
    const isLost = this.#items.noteStep(parent) || location.isLost || parent.hasReturned;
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
      const { gate } = this;
      const result = await this.#runner.resultOf({ name, work, parent, activity, obstacle, onAttempt, isLost, gate });
      this.#ports.onOutcome(name, start, result);
      return this.#runner.decode(name, result, parent);
    } catch (error) {
      start.hasThrown = true;
      this.#ports.onOutcome(name, start);
      this.#noteThrown(location, error);
      throw error;
    }
  }

  /**
   * Records an error in the caller's block. If the caller is lost, or its block has returned, it may really belong to
   * another block. That block could catch the interruption and be stored as finished, so the interruption is also kept
   * as a stray, which keeps the running blocks from finishing.
   */
  #noteThrown({ block, isLost }: Location, error: unknown): void {
    block.noteThrown(error);
    const isInterruption = isPause(error) || isRetry(error) || (error !== undefined && error === block.interruption);
    if (isInterruption && (isLost || block.hasReturned) && !this.#hasThrown) this.#strays.add(error);
  }

  /**
   * Returns the block of a new loop. If the caller is lost, that is the innermost running block. If several blocks run
   * side by side, it stays unknown.
   */
  #locateLoop(): Location {
    const root = this.root;
    const { location, innermost } = root;
    if (!location.isLost && !location.block.hasReturned) return location;
    const block = innermost ?? root;
    return { block, activity: block.activity, isLost: innermost === undefined };
  }

  /**
   * Returns true if an earlier run has started the loop at `path` while another step was running. A callback has the async
   * context of the code that opened its connection. If the handler opened it, the lists that callbacks start for different
   * steps all get one path. A run that replays the first step would then give that step's position to the second step's list.
   */
  async #isBesideAnother(path: string, beside: string): Promise<boolean> {
    const { journal } = this.#ports;
    await journal.load();
    const earlier = journal.notes('owner').get(path);
    if (earlier === undefined) await journal.saveNote('owner', path, beside);
    return earlier !== undefined && earlier !== beside;
  }

  /** The next run may skip the step or item that used the name first. The second use must not get its result then. */
  async #reserveName(name: string, first: Block, second: Block): Promise<void> {
    const { journal } = this.#ports;
    if (first.path === second.path) return;
    await journal.load();
    if (!journal.notes('owner').has(name)) await journal.saveNote('owner', name, first.path);
  }

  get #isUsed(): boolean {
    return this.#starts.size > 0 || this.root.loopPaths.length > 0;
  }

  #interruptionOfRun(): unknown {
    const { signal } = this.#ports.task;
    const isCutShort = this.#isUsed && signal.aborted && !isSoftLimit(signal.reason);
    return this.#interruptionOf(this.root) ?? (isCutShort ? (signal.reason as unknown) : undefined);
  }

  /**
   * Returns the interruption that keeps a block from finishing. The handler itself may catch its
   * soft time limit (../run-stop.ts). A plain task without steps ends with its last retry, and not its first (tasks/context/asked-retry.ts).
   */
  #interruptionOf(block: Block): unknown {
    const { interruption } = block;
    if (block !== this.root) return interruption;
    if (isInHook(this.#ports.task)) return undefined;
    const isPlainRetry = isRetry(interruption) && !this.#isUsed && !this.#ports.task.job.isJob;
    return isSoftLimit(interruption) || isPlainRetry ? undefined : interruption;
  }

  #hasEnded(block: Block): boolean {
    const { task } = this.#ports;
    return isLate(task) || block.isAbandoned || (this.#hasThrown && block === this.root && !isInHook(task));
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

/** A step may start again at the same site, after it or a step around it has thrown. */
function mayStartAgain({ parent, hasThrown }: Start, block: Block): boolean {
  return parent.path === block.path && (hasThrown || (parent !== block && parent.isAbandoned));
}

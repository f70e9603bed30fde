/**
 * The tree of what a run is doing: its handler, steps, loops, items and waits. It tells when only waits are left. It cannot
 * see plain asynchronous code, so a node counts as waiting as soon as the nodes below it do.
 */
import type { WaitingStep } from '../../../../protocol/waits.ts';
import { Observed, ObservedPastCatch } from '../../../../util/async/observed.ts';

/** `source` is the part of a loop that reads its items. */
export type ActivityKind = 'handler' | 'step' | 'loop' | 'source' | 'item' | WaitingStep['kind'];

/** `neutral`: it has no work to do, but the code around it does not wait for it. */
type State = 'busy' | 'waiting' | 'neutral';

/** Why a node will never end: its run is suspended, or the code around it has returned or thrown. */
export type AbandonReason = 'suspended' | 'returned' | 'thrown';

interface Tree {
  readonly onChange: () => void;
  nextChange?: PromiseWithResolvers<void> | undefined;
}

/** Most nodes never get a child, and share this set until they do. */
const NO_CHILDREN = new Set<Activity>();

export class Activity {
  readonly kind: ActivityKind;
  /** The name of a step. */
  readonly name: string;
  /** Releases or saves what the node has, because it will never end. */
  onAbandon: ((reason: AbandonReason) => unknown) | undefined;
  readonly #tree: Tree;
  #children = NO_CHILDREN;
  #parent: Activity | undefined;
  #isOpen = true;
  #isBlocked = false;
  #isAwaited = true;
  /** True if a step beside this one has ended since it started, so it may have lost a race. */
  #hasLostRace = false;
  #awaitsAll = false;
  #isDraining = false;

  private constructor(kind: ActivityKind, name: string, tree: Tree, parent?: Activity) {
    this.kind = kind;
    this.name = name;
    this.#tree = tree;
    this.#parent = parent;
  }

  static root(onChange: () => void): Activity {
    return new Activity('handler', '', { onChange });
  }

  get isAwaited(): boolean {
    return this.#isAwaited;
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  get hasChildren(): boolean {
    return this.#children.size > 0;
  }

  /** True if only waits are left below this node, and its code awaits at least one. */
  get isWaiting(): boolean {
    return this.#state === 'waiting';
  }

  /** True if code around this node has stopped, and only waits for the work that has begun. */
  get isDraining(): boolean {
    return this.#isDraining || this.#parent?.isDraining === true;
  }

  /** True if something else runs beside this node, or beside a step around it, within the same item. */
  get hasRivals(): boolean {
    const parent = this.#parent;
    return parent !== undefined && this.kind !== 'item' && (parent.#children.size > 1 || parent.hasRivals);
  }

  /**
   * True if a step or item below this node has only sleeps and waits for values left, and another has ended beside them.
   * Its code may be at work after a `Promise.race`, which looks just like a `Promise.all` that still waits.
   */
  get mayBeWorking(): boolean {
    const children = [...this.#children];
    const isLoser = (child: Activity): boolean => child.#hasLostRace && isIdle(child);
    const hasOnlyLosers = children.length > 0 && children.every(isLoser);
    return (hasOnlyLosers && this.kind !== 'handler') || children.some((child) => child.mayBeWorking);
  }

  /** True for a wait that has nothing left to do but wait, and for a source that is not being read. */
  get isBlocked(): boolean {
    return this.#isBlocked;
  }

  set isBlocked(isBlocked: boolean) {
    this.#isBlocked = isBlocked;
    this.#changed();
  }

  /** Adds a node. Code can outlive its step, and its nodes then belong to the nearest one that is still open. */
  open(kind: ActivityKind, name = ''): Activity {
    if (!this.#isOpen && this.#parent !== undefined) return this.#parent.open(kind, name);
    const child = new Activity(kind, name, this.#tree, this);
    if (this.#children === NO_CHILDREN) this.#children = new Set();
    this.#children.add(child);
    this.#changed();
    return child;
  }

  close(): void {
    const parent = this.#parent;
    if (!this.#isOpen || parent === undefined) return;
    this.#isOpen = false;
    parent.#children.delete(this);
    for (const child of this.#children) {
      child.#parent = parent;
      parent.#children.add(child);
    }
    if (parent.#children.size <= MAX_RACE_SIZE) for (const other of parent.#children) other.#hasLostRace = true;
    this.#changed();
  }

  /** Closes the node when `running` settles. Returns the promise for the handler, which notices when it is awaited. */
  track<Result>(running: Promise<Result>): Promise<Result> {
    this.#isAwaited = false;
    const tracked = new (this.kind === 'loop' ? ObservedPastCatch : Observed)<Result>((resolve, reject) => {
      const closing =
        <Value>(settle: (value: Value) => void) =>
        (value: Value): void => {
          this.close();
          settle(value);
        };
      running.then(closing(resolve), closing(reject));
    });
    // Not a function literal, which would keep the run from being collected young (docs/contributing/performance.md).
    tracked.onAwaited = this.#noteAwaited.bind(this);
    return tracked;
  }

  /**
   * Call this when the node's code has returned. It waits for the steps that are still running, since they may yet be
   * interrupted. It abandons sleeps and waits for values, which have no effect of their own.
   *
   * @param onForgotten - called for a step that the code seems to have forgotten to await
   */
  async awaitStepsAfterReturn(onForgotten: (step: Activity) => void): Promise<void> {
    const steps = (): Activity[] => [...this.#children].filter(({ kind }) => kind !== 'loop');
    const mayBeLoser = (step: Activity): boolean => step.kind !== 'step' && step.#isAwaited && step.#hasLostRace;
    const forgotten = steps().find((step) => !mayBeLoser(step));
    if (forgotten !== undefined) onForgotten(forgotten);
    this.#awaitsAll = true;
    this.#changed();
    await this.#until(() => steps().every(isIdle));
    await Promise.all(steps().map((step) => step.#abandon('returned')));
  }

  /** Resolves once `isWaiting` is true, which may be never. */
  untilWaiting(): Promise<void> {
    return this.#until(() => this.isWaiting);
  }

  /** Waits until the nodes below this one have ended or only wait, and abandons the latter. */
  async drain(reason: AbandonReason, { awaitsLoops }: { readonly awaitsLoops: boolean }): Promise<void> {
    this.#isDraining = true;
    await this.#until(() => !this.#hasWork(awaitsLoops));
    this.#isDraining = false;
    const idle = [...this.#children].filter((child) => child.#state !== 'busy');
    await Promise.all(idle.map((child) => child.#abandon(reason)));
  }

  get #state(): State {
    if (this.#isBlocked) return this.kind === 'source' ? 'neutral' : 'waiting';
    let state: State = 'busy';
    for (const child of this.#children) {
      const ofChild = child.#state;
      if (ofChild === 'busy') return 'busy';
      if (ofChild === 'waiting' && (child.#isAwaited || this.#awaitsAll)) state = 'waiting';
    }
    return state;
  }

  #hasWork(inLoops: boolean): boolean {
    for (const child of this.#children) {
      const isLoopPart = child.kind === 'loop' || child.kind === 'item' || child.kind === 'source';
      if (isLoopPart && !inLoops ? child.#hasWork(false) : child.#state === 'busy') return true;
    }
    return false;
  }

  /** Never rejects. The next run repeats what could not be saved. */
  async #abandon(reason: AbandonReason): Promise<void> {
    const children = [...this.#children].map((child) => child.#abandon(reason));
    this.close();
    await Promise.allSettled([...children, (async () => this.onAbandon?.(reason))()]);
  }

  async #until(isReached: () => boolean): Promise<void> {
    while (!isReached()) {
      await (this.#tree.nextChange ??= Promise.withResolvers()).promise;
      // Lets the code after a step start its next one.
      await new Promise(setImmediate);
    }
  }

  #noteAwaited(): void {
    this.#isAwaited = true;
    this.#changed();
  }

  #changed(): void {
    this.#tree.nextChange?.resolve();
    this.#tree.nextChange = undefined;
    this.#tree.onChange();
  }
}

/** Returns true for a wait that has no effect of its own, unlike a call or a step that waits for its next attempt. */
function isIdle({ kind, isBlocked }: Activity): boolean {
  return isBlocked && (kind === 'sleep' || kind === 'value');
}

/** More steps than these side by side are a fan-out, in which marking all at each end would take quadratic time. */
const MAX_RACE_SIZE = 16;

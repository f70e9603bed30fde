/**
 * Keeps the number of children that the pool needs, and spares: starts, replaces and retires them. Counterpart:
 * maintain_pool, grow, shrink and restart of billiard's Pool, 5.6.3.
 *
 * Invariant: a lost member is replaced at once, by a spare where one is ready. Children that fail to start are started
 * again after growing pauses, so that a module that crashes does not keep the machine busy.
 */
import { ConfigError } from '../../../errors.ts';
import type { Logger } from '../../../log.ts';
import { signals } from '../../../signals/signals.ts';
import { backoffMs, type BackoffPolicy } from '../../../util/async/backoff.ts';
import type { Clock } from '../../../util/async/clock.ts';
import { usableCpus } from '../../../util/system/cpus.ts';
import { deferred, type Deferred } from '../../../util/async/deferred.ts';
import { exitStatus } from '../../../util/system/process-signals.ts';
import { Child, type ChildRole } from './child.ts';
import type { Frame } from '../wire/frames.ts';
import type { ChildExit, Launch } from '../wire/link.ts';

export interface CrewOptions {
  /** `prefork` or `threads`, for messages. */
  readonly pool: string;
  /** `ForkPoolWorker`: the name of children, followed by a number. */
  readonly title: string;
  readonly launch: Launch;
  readonly size: number;
  readonly spares: number;
  /** Runs at once in each child. */
  readonly slots: number;
  readonly aliveTimeoutSeconds: number;
  /** The serialised start data of the child with that name. */
  readonly init: (name: string) => string;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly onFrame: (child: Child, frame: Frame) => void;
  /** Called when a child has exited. Its runs have ended with it. */
  readonly onGone: (child: Child, exit: ChildExit) => void;
  /** The number of free slots may have changed. */
  readonly onChange: () => void;
}

const PAUSES: BackoffPolicy = { startMs: 500, factor: 2, maxMs: 30_000, jitter: 0 };
/** A child that ends this early, before its first task, counts as one that failed to start. */
const EARLY_DEATH_MS = 10_000;
/** A failure after this time without one starts a new count. */
const FORGET_FAILURES_MS = 120_000;

export class Crew {
  readonly #options: CrewOptions;
  readonly #children = new Set<Child>();
  #size: number;
  #generation = 0;
  #names = 0;
  /** Failures in a row; all that happen during one pause count as one. */
  #failures = 0;
  #failedAt = -Infinity;
  /** Cancels the pause after a failure; undefined if there is no pause. */
  #cancelPause: (() => void) | undefined;
  #isStopping = false;
  #starting: Deferred<void> | undefined;
  #restarting: Deferred<void> | undefined;
  /** The restart that follows the one under way. */
  #another: Promise<void> | undefined;
  #empty: Deferred<void> | undefined;

  constructor(options: CrewOptions) {
    this.#options = options;
    this.#size = options.size;
  }

  get size(): number {
    return this.#size;
  }

  /** Children that run tasks, or soon will. */
  get members(): readonly Child[] {
    return [...this.#children].filter(
      ({ role, state }) => role === 'member' && (state === 'starting' || state === 'ready' || state === 'retiring'),
    );
  }

  /** Settles when the first child is ready. Rejects when none starts. */
  start(): Promise<void> {
    this.#starting = deferred();
    this.#maintain();
    return this.#starting.promise;
  }

  /** The member with a free slot that runs the fewest tasks. */
  pick(): Child | undefined {
    let best: Child | undefined;
    for (const child of this.#children) {
      if (child.role !== 'member' || child.free === 0) continue;
      if (child.busy === 0) return child;
      if (best === undefined || child.busy < best.busy) best = child;
    }
    return best;
  }

  /** The free slots of all members. */
  get free(): number {
    let free = 0;
    for (const child of this.#children) if (child.role === 'member') free += child.free;
    return free;
  }

  resize(size: number): void {
    this.#size = size;
    const members = this.members.filter(({ state }) => state === 'starting' || state === 'ready');
    // Children that are still starting go first, then idle ones.
    const leaving = members
      .sort((one, other) => weight(one) - weight(other))
      .slice(0, Math.max(0, members.length - size));
    for (const child of leaving) child.retire();
    this.#maintain();
    this.#joined();
    this.#options.onChange();
  }

  /** A run has ended normally in this child, so the modules work: earlier failures are forgotten. */
  worked(child: Child): void {
    if (this.#failures > 0 && child.startedAt > this.#failedAt) this.#failures = 0;
  }

  /** Gives the child no more tasks and replaces it at once, though it may still run one. */
  retire(child: Child): void {
    child.retire();
    this.#maintain();
    this.#options.onChange();
  }

  /**
   * Replaces all children, each when its successor is ready. Rejects when no new child starts; the old ones go on then.
   */
  restart(): Promise<void> {
    if (this.#restarting === undefined) return this.#restart();
    // The restart under way may have read the modules before they changed, so another one follows it.
    this.#another ??= this.#restarting.promise
      .catch(() => undefined)
      .then(() => {
        this.#another = undefined;
        return this.#restart();
      });
    return this.#another;
  }

  /** Starts a child for a single task, with a heap of that size. */
  launchDedicated(heapMebibytes: number): Child {
    return this.#launch('dedicated', heapMebibytes);
  }

  /** Running tasks end with their child. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    this.#endPause();
    if (this.#children.size === 0) return;
    this.#empty ??= deferred();
    for (const child of this.#children) {
      if (child.state === 'ready' && child.busy === 0) child.retire();
      else if (child.state !== 'leaving') child.kill('SIGKILL');
    }
    await this.#empty.promise;
  }

  #restart(): Promise<void> {
    this.#restarting = deferred();
    const { promise } = this.#restarting;
    this.#generation += 1;
    this.#failures = 0;
    this.#endPause();
    for (const child of [...this.#children]) if (child.role === 'spare') child.retire();
    this.#maintain();
    return promise;
  }

  #maintain(): void {
    if (this.#isStopping) return;
    let missing = this.#size - this.#current('member').length;
    for (const spare of this.#current('spare')) {
      if (missing <= 0) break;
      spare.role = 'member';
      missing -= 1;
      if (spare.state === 'ready') this.#joined();
    }
    if (this.#cancelPause !== undefined || this.#isFirstStartFailing) return;
    while (missing > 0 && this.#startingCount < Math.max(2, usableCpus())) {
      this.#launch('member');
      missing -= 1;
    }
    if (missing > 0 || this.#startingCount > 0) return;
    for (let spares = this.#current('spare').length; spares < this.#options.spares; spares += 1) this.#launch('spare');
  }

  #launch(role: ChildRole, heapMebibytes: number | null = null): Child {
    const { title, launch, slots, clock, init, logger, aliveTimeoutSeconds, onFrame } = this.#options;
    const name = `${title}-${(this.#names += 1)}`;
    if (signals.workerBeforeCreateProcess.isListened) {
      void signals.workerBeforeCreateProcess.send({ sender: null }, logger);
    }
    const child = new Child({
      launch,
      name,
      slots: role === 'dedicated' ? 1 : slots,
      role,
      generation: this.#generation,
      heapMebibytes,
      init: init(name),
      clock,
      aliveTimeoutSeconds,
      onReady: () => this.#ready(),
      onFrame,
      onGone: (gone, exit) => this.#gone(gone, exit),
    });
    this.#children.add(child);
    return child;
  }

  /** Children of the newest generation, those that are ready first. */
  #current(role: ChildRole): Child[] {
    return [...this.#children]
      .filter((child) => child.role === role && child.generation === this.#generation)
      .filter(({ state }) => state === 'starting' || state === 'ready')
      .sort((one, other) => weight(other) - weight(one));
  }

  get #startingCount(): number {
    let count = 0;
    for (const { state, role } of this.#children) if (state === 'starting' && role !== 'dedicated') count += 1;
    return count;
  }

  /** A child has failed and none is ready yet. Launching more children would keep `start` from ever rejecting. */
  get #isFirstStartFailing(): boolean {
    return this.#starting !== undefined && this.#failures > 0;
  }

  #ready(): void {
    this.#starting?.resolve();
    this.#starting = undefined;
    this.#joined();
    this.#maintain();
    this.#options.onChange();
  }

  /** During a restart, retires one old member for each new member that is ready. */
  #joined(): void {
    if (this.#restarting === undefined) return;
    const fresh = this.#current('member').filter(({ state }) => state === 'ready').length;
    const old = [...this.#children].filter(
      (child) => child.role === 'member' && child.generation !== this.#generation && child.state === 'ready',
    );
    for (const child of old.slice(0, Math.max(0, fresh + old.length - this.#size))) child.retire();
    if (fresh < this.#size) return;
    this.#restarting.resolve();
    this.#restarting = undefined;
  }

  #gone(child: Child, exit: ChildExit): void {
    const { clock, onGone, onChange, logger, pool } = this.#options;
    this.#children.delete(child);
    if (child.failure !== undefined && !this.#isStopping) {
      logger.error(`Process '${child.name}' pid:${child.pid} of pool ${pool} could not start: ${child.failure}`);
      // A heap too small for the module is the fault of that task's limit.
      if (child.role !== 'dedicated') this.#failed(child.failure);
    } else if (!child.isLeaving && !this.#isStopping) {
      logger.error(
        `Process '${child.name}' pid:${child.pid} exited with '${exitStatus(exit)}'${exit.reason === undefined ? '' : `: ${exit.reason}`}`,
      );
      if (child.taken === 0 && clock.now() - child.startedAt < EARLY_DEATH_MS) this.#failed(exitStatus(exit));
    }
    onGone(child, exit);
    if (this.#children.size === 0) this.#empty?.resolve();
    this.#maintain();
    onChange();
  }

  #failed(why: string): void {
    const { clock, pool, logger } = this.#options;
    const others = [...this.#children];
    if (!others.some(({ state }) => state === 'starting' || state === 'ready')) {
      this.#starting?.reject(new ConfigError(`pool ${pool}: none of its processes could start: ${why}`));
      this.#starting = undefined;
    }
    if (this.#restarting !== undefined && !this.#current('member').some(({ state }) => state === 'ready')) {
      this.#restarting.reject(new ConfigError(`pool ${pool} could not be restarted, the old processes go on: ${why}`));
      this.#restarting = undefined;
      const old = others.filter(({ state }) => state === 'ready').map(({ generation }) => generation);
      this.#generation = Math.max(0, ...old);
      for (const child of others) if (child.generation > this.#generation) child.retire();
    }
    if (this.#cancelPause !== undefined) return;
    if (clock.now() - this.#failedAt > FORGET_FAILURES_MS) this.#failures = 0;
    this.#failedAt = clock.now();
    this.#failures += 1;
    const pauseMs = backoffMs(PAUSES, this.#failures);
    if (this.#failures > 1)
      logger.warn(
        `pool ${pool}: processes failed ${this.#failures} times in a row; the next one starts in ${pauseMs / 1000} s`,
      );
    this.#cancelPause = clock.after(pauseMs, () => {
      this.#cancelPause = undefined;
      this.#maintain();
    });
  }

  #endPause(): void {
    this.#cancelPause?.();
    this.#cancelPause = undefined;
  }
}

/** Orders children: 0 if starting, 1 if idle, more if busy. */
function weight({ state, busy }: Child): number {
  return state === 'starting' ? 0 : 1 + busy;
}

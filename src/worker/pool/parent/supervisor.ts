/**
 * Starts, replaces and stops the pool's child processes or threads. Counterpart: maintain_pool, grow, shrink and
 * restart of billiard's Pool, 5.6.3.
 *
 * A child that dies is replaced immediately, by an idle spare if one is ready. Children that fail to start are
 * restarted with exponential backoff, so that a module that crashes on load does not cause a busy loop.
 */
import { ConfigError } from '../../../errors.ts';
import type { Logger } from '../../../log.ts';
import { signals } from '../../../signals/signals.ts';
import { backoffMs, type BackoffPolicy } from '../../../util/async/backoff.ts';
import type { Clock } from '../../../util/async/clock.ts';
import { usableCpus } from '../../../util/system/cpus.ts';
import { exitStatus } from '../../../util/system/process-signals.ts';
import { Child, type ChildRole } from './child.ts';
import type { Frame } from '../wire/frames.ts';
import type { ChildExit, Launch } from '../wire/link.ts';

export interface SupervisorOptions {
  /** The pool's name for log and error messages: `prefork` or `threads`. */
  readonly pool: string;
  /** The prefix of the children's names, such as `ForkPoolWorker`. A number is appended to it. */
  readonly title: string;
  readonly launch: Launch;
  /** Number of child processes or threads. */
  readonly size: number;
  /** Number of idle children kept ready to replace one that dies. */
  readonly spares: number;
  /** Number of tasks that each child runs at once. */
  readonly slots: number;
  readonly aliveTimeoutSeconds: number;
  /** Returns the serialized startup data for the child with the given name. */
  readonly init: (name: string) => string;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly onFrame: (child: Child, frame: Frame) => void;
  /** Called when a child has exited. Any runs that it had are no longer running. */
  readonly onGone: (child: Child, exit: ChildExit) => void;
  /** Called when the number of free slots may have changed. */
  readonly onChange: () => void;
}

const RESTART_BACKOFF: BackoffPolicy = { startMs: 500, factor: 2, maxMs: 30_000, jitter: 0 };
/** A child that exits within this time and before its first task counts as a failed start. */
const EARLY_DEATH_MS = 10_000;
/** The failure count is reset if no child has failed for this long. */
const FORGET_FAILURES_MS = 120_000;

export class Supervisor {
  readonly #options: SupervisorOptions;
  readonly #children = new Set<Child>();
  #size: number;
  #generation = 0;
  #lastChildNumber = 0;
  /** Number of consecutive start failures. All failures during one backoff delay count as one. */
  #failures = 0;
  #failedAt = -Infinity;
  /** Cancels the current backoff delay. Undefined if there is none. */
  #cancelBackoff: (() => void) | undefined;
  #isStopping = false;
  #starting: PromiseWithResolvers<void> | undefined;
  #restarting: PromiseWithResolvers<void> | undefined;
  /** A queued restart that will begin when the current restart has finished. */
  #queuedRestart: Promise<void> | undefined;
  #empty: PromiseWithResolvers<void> | undefined;

  constructor(options: SupervisorOptions) {
    this.#options = options;
    this.#size = options.size;
  }

  get size(): number {
    return this.#size;
  }

  /**
   * The regular children, which run tasks or are starting up to do so. Excludes idle spares and children started for a
   * single task.
   */
  get members(): readonly Child[] {
    return [...this.#children].filter(
      ({ role, state }) => role === 'member' && (state === 'starting' || state === 'ready' || state === 'retiring'),
    );
  }

  /** Starts the children. Resolves when the first one is ready, and rejects if none can start. */
  start(): Promise<void> {
    this.#starting = Promise.withResolvers();
    this.#maintain();
    return this.#starting.promise;
  }

  /** Returns the least busy regular child that has a free slot. */
  pick(): Child | undefined {
    let best: Child | undefined;
    for (const child of this.#children) {
      if (child.role !== 'member' || child.free === 0) continue;
      if (child.busy === 0) return child;
      if (best === undefined || child.busy < best.busy) best = child;
    }
    return best;
  }

  /** Total number of free slots across all regular children. Spares are not counted. */
  get free(): number {
    let free = 0;
    for (const child of this.#children) if (child.role === 'member') free += child.free;
    return free;
  }

  resize(size: number): void {
    this.#size = size;
    const members = this.members.filter(({ state }) => state === 'starting' || state === 'ready');
    // If the pool shrinks, stop the surplus children that are doing the least: first those that are still starting,
    // then idle ones, then those with the fewest tasks.
    const leaving = members
      .sort((one, other) => weight(one) - weight(other))
      .slice(0, Math.max(0, members.length - size));
    for (const child of leaving) child.retire();
    this.#maintain();
    this.#advanceRestart();
    this.#options.onChange();
  }

  /**
   * Called when a child completes a task. If that child started after the last start failure, children can evidently
   * start again, so the failure count for the backoff is reset.
   */
  recordSuccess(child: Child): void {
    if (this.#failures > 0 && child.startedAt > this.#failedAt) this.#failures = 0;
  }

  /** Stops assigning tasks to the child and starts its replacement immediately, even if it is still running a task. */
  retire(child: Child): void {
    child.retire();
    this.#maintain();
    this.#options.onChange();
  }

  /**
   * Performs a rolling restart: each child is retired when its replacement is ready. Rejects if no new child can start,
   * in which case the old ones keep running.
   */
  restart(): Promise<void> {
    if (this.#restarting === undefined) return this.#restart();
    // A restart is meant to load changed code, but the one in progress may have loaded the modules before the latest
    // change. Run another restart after it. All requests that arrive meanwhile share that one.
    this.#queuedRestart ??= this.#restarting.promise
      .catch(() => undefined)
      .then(() => {
        this.#queuedRestart = undefined;
        return this.#restart();
      });
    return this.#queuedRestart;
  }

  /** Starts a child that runs a single task with the given heap limit. */
  launchDedicated(heapMebibytes: number): Child {
    return this.#launch('dedicated', heapMebibytes);
  }

  /** Stops all children. Tasks that are still running are killed with their child. */
  async stop(signal?: NodeJS.Signals): Promise<void> {
    this.#isStopping = true;
    this.#clearBackoff();
    if (this.#children.size === 0) return;
    this.#empty ??= Promise.withResolvers();
    for (const child of this.#children) {
      if (child.state === 'ready' && child.busy === 0) child.retire(signal);
      else if (child.state !== 'leaving') child.kill('SIGKILL');
    }
    await this.#empty.promise;
  }

  #restart(): Promise<void> {
    this.#restarting = Promise.withResolvers();
    const { promise } = this.#restarting;
    this.#generation += 1;
    this.#failures = 0;
    this.#clearBackoff();
    for (const child of [...this.#children]) if (child.role === 'spare') child.retire();
    this.#maintain();
    return promise;
  }

  #maintain(): void {
    if (this.#isStopping) return;
    // A child that has received SIGTERM is replaced only after it has exited. The signal usually reaches all children,
    // and replacing them while they finish their tasks would double the worker's memory.
    const finishing = this.members.filter(({ hasReceivedTerm }) => hasReceivedTerm).length;
    let missing = this.#size - this.#current('member').length - finishing;
    for (const spare of this.#current('spare')) {
      if (missing <= 0) break;
      spare.role = 'member';
      missing -= 1;
      if (spare.state === 'ready') this.#advanceRestart();
    }
    if (this.#cancelBackoff !== undefined || this.#isFirstStartFailing) return;
    while (missing > 0 && this.#startingCount < Math.max(2, usableCpus())) {
      this.#launch('member');
      missing -= 1;
    }
    if (missing > 0 || this.#startingCount > 0) return;
    for (let spares = this.#current('spare').length; spares < this.#options.spares; spares += 1) this.#launch('spare');
  }

  #launch(role: ChildRole, heapMebibytes: number | null = null): Child {
    const { title, slots, init, logger } = this.#options;
    const name = `${title}-${(this.#lastChildNumber += 1)}`;
    if (signals.workerBeforeCreateProcess.isListened) {
      void signals.workerBeforeCreateProcess.send({ sender: null }, logger);
    }
    const child = new Child({
      ...this.#options,
      name,
      slots: role === 'dedicated' ? 1 : slots,
      role,
      generation: this.#generation,
      heapMebibytes,
      init: init(name),
      onReady: () => this.#ready(),
      onGone: (gone, exit) => this.#handleExit(gone, exit),
    });
    this.#children.add(child);
    return child;
  }

  /**
   * Returns the starting and ready children with this role that were launched since the last pool restart, ready ones
   * first.
   */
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

  /**
   * True if a child has failed during the initial start and none is ready yet. No more children are launched then,
   * because `start` could otherwise never reject.
   */
  get #isFirstStartFailing(): boolean {
    return this.#starting !== undefined && this.#failures > 0;
  }

  #ready(): void {
    this.#starting?.resolve();
    this.#starting = undefined;
    this.#advanceRestart();
    this.#maintain();
    this.#options.onChange();
  }

  /** During a rolling restart, stops one old child for each new child that is ready. */
  #advanceRestart(): void {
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

  #handleExit(child: Child, exit: ChildExit): void {
    const { clock, onGone, onChange, logger, pool } = this.#options;
    this.#children.delete(child);
    if (child.failure !== undefined && !this.#isStopping) {
      logger.error(`Process '${child.name}' pid:${child.pid} of pool ${pool} could not start: ${child.failure}`);
      // A failed start normally delays the launch of further children. Do not count a `dedicated` child, which was
      // started for one task with that task's heap limit: the limit may just be too small to load the app's modules.
      if (child.role !== 'dedicated') this.#failed(child.failure);
    } else if (!child.isExitExpected && !this.#isStopping) {
      logger.error(
        `Process '${child.name}' pid:${child.pid} exited with '${exitStatus(exit)}'${exit.reason === undefined ? '' : `: ${exit.reason}`}`,
      );
      if (child.runCount === 0 && clock.now() - child.startedAt < EARLY_DEATH_MS) this.#failed(exitStatus(exit));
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
      this.#restarting.reject(
        new ConfigError(`pool ${pool} could not be restarted, the old processes keep running: ${why}`),
      );
      this.#restarting = undefined;
      const old = others.filter(({ state }) => state === 'ready').map(({ generation }) => generation);
      this.#generation = Math.max(0, ...old);
      for (const child of others) if (child.generation > this.#generation) child.retire();
    }
    if (this.#cancelBackoff !== undefined) return;
    if (clock.now() - this.#failedAt > FORGET_FAILURES_MS) this.#failures = 0;
    this.#failedAt = clock.now();
    this.#failures += 1;
    const pauseMs = backoffMs(RESTART_BACKOFF, this.#failures);
    if (this.#failures > 1)
      logger.warn(
        `pool ${pool}: processes failed ${this.#failures} times in a row; the next one starts in ${pauseMs / 1000} s`,
      );
    this.#cancelBackoff = clock.after(pauseMs, () => {
      this.#cancelBackoff = undefined;
      this.#maintain();
    });
  }

  #clearBackoff(): void {
    this.#cancelBackoff?.();
    this.#cancelBackoff = undefined;
  }
}

/** Returns a sort key for a child: 0 if it is starting, 1 if it is idle, and higher the more tasks it is running. */
function weight({ state, busy }: Child): number {
  return state === 'starting' ? 0 : 1 + busy;
}

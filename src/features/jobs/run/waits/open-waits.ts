/**
 * The waits of one run. Each is watched in memory while the run has other work. When only waits are left, the run is
 * suspended: its handler is cut off (tasks/context/cut.ts), and its outcome lists the waits. A run that waits for new
 * children first stays in memory for a while, and lends its slot if it may (worker/consumer/lending.ts).
 */
import { HOLD_MS, IDLE_MS, MAX_LISTED_WAITS, type WaitingStep, type Waits } from '../../../../protocol/waits.ts';
import { partsOf, type TaskContext } from '../../../../tasks/context/context.ts';
import { canCut, cut, cutReason, never } from '../../../../tasks/context/cut.ts';
import { isInHook } from '../../../../tasks/context/write-guard.ts';
import { suspensionFor, type Suspension } from '../../../../tasks/outcome/predicates.ts';
import { setTimeout } from '../../../../util/async/timers.ts';
import { endOfTurn } from '../../../../util/async/turns.ts';
import type { Journal } from '../journal/journal.ts';
import { Activity } from '../tree/activity.ts';

/** How often a run without a slot asks whether it may stay in memory. */
const LENT_CHECK_MS = 300;
/** How long a step or item may work beside the losers of its race. A test should not wait that long for its suspension. */
const RACE_GRACE_MS = { worker: 10_000, test: 1000 };

export interface Wait {
  readonly name: string;
  readonly kind: WaitingStep['kind'];
  readonly taskId?: string;
  readonly isRetry?: true;
  /** The end of the sleep, or the timeout, in Unix milliseconds. */
  readonly untilMs: number | null;
  /** When a call was sent, or 0 if it is not due yet. A new call may answer at once, and so delays the suspension. */
  readonly sentAtMs?: number;
  /** The run starts again by this time, because the worker cannot tell when the wait has ended. */
  readonly pollAtMs?: number;
  /** From when on, and in which queue, the worker checks that a call still exists. */
  readonly loss?: { readonly atMs: number; readonly queue: string };
  /** Calls `onEnd` when the awaited thing has happened. Returns a function that stops watching. */
  readonly watch?: (onEnd: () => void) => () => void;
}

export interface OpenWaitsPorts {
  readonly task: TaskContext;
  readonly journal: Pick<Journal, 'idleMs' | 'mayBePaused' | 'readPauseSigns'>;
  /** Called before the handler is cut off. */
  readonly onCut: (suspension: Suspension) => void;
  /** Called at most once, if the handler goes on after it was cut off. Its argument is the idle time that would have sufficed. */
  readonly onLate: (idleMs: number) => void;
}

interface OpenWait {
  readonly wait: Wait;
  readonly activity: Activity;
  readonly stop: () => void;
  readonly reject: (reason: unknown) => void;
}

export class OpenWaits {
  readonly root = Activity.root(() => this.#onChange());
  readonly #ports: OpenWaitsPorts;
  readonly #open = new Set<OpenWait>();
  /** The waits of a run that is being suspended. They are no longer watched. */
  #frozen: Wait[] | undefined;
  readonly #startedAt = performance.now();
  #changedAt = 0;
  #cutAfter: number | undefined;
  #timer: NodeJS.Timeout | undefined;
  #listensToAbort = false;
  #maySuspend = true;
  #isOfferDue = false;
  #pauseReadAt = 0;

  constructor(ports: OpenWaitsPorts) {
    this.#ports = ports;
  }

  /** True if no worker would run the task again, so that its waits must end in this run. */
  get staysInMemory(): boolean {
    const { task } = this.#ports;
    return !task.isCapturing && (task.request.isEager || task.request.calledDirectly || isInHook(task));
  }

  /** Resolves when the wait has ended or reached its time, and rejects if the run is aborted. At a suspension, it stays pending. */
  async wait(activity: Activity, wait: Wait): Promise<void> {
    const { signal } = this.#ports.task;
    const { runtime, run } = partsOf(this.#ports.task);
    signal.throwIfAborted();
    if (!this.#listensToAbort) signal.addEventListener('abort', () => this.#rejectAll(signal.reason), { once: true });
    this.#listensToAbort = true;
    this.#maySuspend &&= !this.staysInMemory;
    await new Promise<void>((resolve, reject) => {
      const end = (): void => {
        if (!this.#open.has(open)) return;
        // The wait stays open without a slot, so that the run is suspended if it gets none.
        const reclaiming = runtime.reclaimSlot?.(run, 'end of wait');
        if (reclaiming !== undefined) return void reclaiming.then(end);
        stop();
        activity.isBlocked = false;
        resolve();
      };
      const restMs = (): number => (wait.untilMs ?? Infinity) - Date.now();
      // A timer can fire a millisecond early.
      const onTime = (): void => (restMs() > 0 ? void (timer = setTimeout(onTime, restMs())) : end());
      let timer = setTimeout(onTime, restMs());
      const unwatch = wait.watch?.(end);
      const stop = (): void => {
        clearTimeout(timer);
        unwatch?.();
        this.#open.delete(open);
      };
      const open: OpenWait = { wait, activity, stop, reject };
      const { onAbandon } = activity;
      activity.onAbandon = (reason) => {
        // A branch can begin a wait while the handler unwinds.
        if (reason === 'suspended' && this.#open.has(open)) this.#frozen?.push(wait);
        stop();
        return onAbandon?.(reason);
      };
      this.#open.add(open);
      activity.isBlocked = true;
    });
  }

  /** Returns the error that ends a suspended run. */
  suspension(): Suspension {
    return suspensionFor(summarize(this.#frozen ?? [], this.#idleMs), this.#ports.task.request.retries);
  }

  /** Call this before a step or loop starts or finishes. If the run was cut off, returns a promise that never settles. */
  stopIfCutOff(): Promise<never> | undefined {
    const { task } = this.#ports;
    if (cutReason(task) === undefined || isInHook(task)) return undefined;
    this.#noteLate();
    return never();
  }

  /** Call this when the handler has ended, and its run is about to. */
  stopSuspending(): void {
    this.#maySuspend = false;
    clearTimeout(this.#timer);
  }

  /** Stops watching the remaining waits. */
  close(): void {
    this.stopSuspending();
    for (const { stop } of this.#open) stop();
  }

  get #idleMs(): number {
    return Math.max(IDLE_MS, this.#ports.journal.idleMs);
  }

  /** A `Promise.all` gets this time too, and must not reach a time limit in it. */
  get #graceMs(): number {
    const { task } = this.#ports;
    const limits = [task.request.softTimeLimit ?? task.softTimeLimit, task.request.timeLimit ?? task.timeLimit];
    const restMs =
      Math.min(...limits.map((seconds) => seconds || Infinity)) * 1000 - (this.#changedAt - this.#startedAt);
    return Math.min(task.isCapturing ? RACE_GRACE_MS.test : RACE_GRACE_MS.worker, restMs / 4);
  }

  #onChange(): void {
    if (!this.#maySuspend || (this.#open.size === 0 && this.#frozen === undefined)) return;
    this.#changedAt = performance.now();
    this.#timer ??= setTimeout(() => this.#check(), this.#idleMs);
    // An earlier run that has asked for a longer idle time has found code beside its waits.
    if (this.#isOfferDue || this.#ports.journal.idleMs > 0) return;
    this.#isOfferDue = true;
    void endOfTurn().then(() => {
      this.#isOfferDue = false;
      if (this.#maySuspend && this.root.isWaiting) this.#lendSlot();
    });
  }

  /** Returns true if the run, which has only waits left, stays in memory without a slot. */
  #lendSlot(): boolean {
    const { task, journal } = this.#ports;
    const { runtime, run, task: definition } = partsOf(task);
    // A suspension closes resources and middleware. They may hold a connection or a lock that the next tasks need.
    const layers = definition.options.middleware ?? definition.appMiddleware?.[0];
    if (runtime.sharesEventLoop !== true || (task.resources ?? layers) !== undefined || journal.mayBePaused)
      return false;
    const isForCalls = this.#open.values().every(({ wait }) => wait.kind === 'call');
    return isForCalls && runtime.lendSlot?.(run, Date.now() - this.#sentAtMs) === true;
  }

  /** When the latest of the open calls was sent, or 0. */
  get #sentAtMs(): number {
    return this.#open.values().reduce((latest, { wait }) => Math.max(latest, wait.sentAtMs ?? 0), 0);
  }

  /** Nothing tells a run of a pause, so one that stays in memory looks every second. */
  #lookForPause(): void {
    if (performance.now() - Math.max(this.#changedAt, this.#pauseReadAt) < HOLD_MS) return;
    this.#pauseReadAt = performance.now();
    void this.#ports.journal.readPauseSigns();
  }

  /** @param hasRoom - undefined until the worker has been asked, which is done only if the answer matters */
  #check(hasRoom?: boolean): void {
    if (!this.#maySuspend) return;
    let restMs = this.#changedAt + this.#idleMs - performance.now();
    if (restMs <= 0 && this.root.mayBeWorking) restMs = this.#changedAt + this.#graceMs - performance.now();
    const isIdle = restMs <= 0 && this.root.isWaiting;
    if (isIdle && this.#lendSlot()) {
      this.#timer = setTimeout(() => this.#check(), LENT_CHECK_MS);
      this.#lookForPause();
      return;
    }
    if (isIdle && hasRoom !== false) {
      restMs = this.#sentAtMs + HOLD_MS - Date.now();
      if (restMs > 0 && hasRoom === undefined) return void this.#hasRoom().then((answer) => this.#check(answer));
    }
    this.#timer = restMs > 0 ? setTimeout(() => this.#check(), Math.min(restMs, this.#idleMs)) : undefined;
    if (isIdle && restMs <= 0) this.#suspend();
  }

  async #hasRoom(): Promise<boolean> {
    const { runtime, run } = partsOf(this.#ports.task);
    return run === undefined || ((await runtime.hasRoom?.(run).catch(() => false)) ?? true);
  }

  #suspend(): void {
    const { task, onCut } = this.#ports;
    const open = [...this.#open];
    this.#frozen = [...(this.#frozen ?? []), ...open.map(({ wait }) => wait)];
    for (const { stop } of open) stop();
    const suspension = this.suspension();
    if (open.length > 0 && !canCut(task)) {
      // If the code still waits for other steps after these errors, the next check cuts it off.
      for (const each of open) reject(each, suspension);
      return;
    }
    this.#cutAfter = this.#changedAt;
    this.stopSuspending();
    onCut(suspension);
    cut(task, suspension, () => this.#noteLate());
  }

  #rejectAll(reason: unknown): void {
    for (const each of this.#open) reject(each, reason);
  }

  #noteLate(): void {
    if (this.#cutAfter !== undefined) this.#ports.onLate(Math.ceil(2 * (performance.now() - this.#cutAfter)));
    this.#cutAfter = undefined;
  }
}

function reject(open: OpenWait, reason: unknown): void {
  open.stop();
  open.activity.isBlocked = false;
  open.reject(reason);
}

/** Jobs are found by their listed waits, so a large number of calls must not hide an approval. */
function listed(all: readonly Wait[]): readonly Wait[] {
  if (all.length <= MAX_LISTED_WAITS) return all;
  return ['value', 'sleep', 'call']
    .flatMap((each) => all.filter(({ kind }) => kind === each))
    .slice(0, MAX_LISTED_WAITS);
}

function summarize(all: readonly Wait[], idleMs: number): Waits {
  const earliest = (timeOf: (wait: Wait) => number | null | undefined): number =>
    all.reduce((least, wait) => Math.min(least, timeOf(wait) ?? Infinity), Infinity);
  const untilMs = Math.min(
    earliest((wait) => wait.untilMs),
    earliest((wait) => wait.pollAtMs),
  );
  const queues = [...new Set(all.flatMap(({ loss }) => loss?.queue ?? []))];
  return {
    steps: listed(all).map(({ name, kind, taskId, isRetry, untilMs: endMs }) => ({
      name,
      kind,
      ...(taskId !== undefined && { taskId }),
      ...(isRetry && { isRetry }),
      until: endMs === null ? null : new Date(endMs).toISOString(),
    })),
    calls: [...new Set(all.flatMap(({ taskId, pollAtMs }) => (pollAtMs === undefined ? (taskId ?? []) : [])))],
    values: all.flatMap(({ kind, name }) => (kind === 'value' ? name : [])),
    untilMs: untilMs === Infinity ? null : untilMs,
    idleMs,
    ...(queues.length > 0 && { loss: { atMs: earliest(({ loss }) => loss?.atMs), queues } }),
  };
}

/**
 * The pool's handle for one child process or thread, with its state machine. Counterpart: billiard's WorkerProcess and
 * its slot in the Pool, 5.6.3.
 *
 *   starting -ready-> ready -retire-> retiring -no more runs-> leaving -exit-> gone
 *      \------- kill, from any state -----------------------> dying --exit-> gone
 *      \------- crash or failed start, from any state ----------------------> gone
 */
import { watchLeads } from '../../../redis/connection/lead.ts';
import type { Clock } from '../../../util/async/clock.ts';
import { FRAME, type Frame } from '../wire/frames.ts';
import { startFailureReason, type ChildExit, type ChildLink, type Launch } from '../wire/link.ts';

export type ChildState = 'starting' | 'ready' | 'retiring' | 'leaving' | 'dying' | 'gone';

/**
 * A `member` is a regular child that runs tasks. A `spare` is kept idle and ready to replace a member that dies. A
 * `dedicated` child runs a single task that needs its own heap limit.
 */
export type ChildRole = 'member' | 'spare' | 'dedicated';

export interface ChildOptions {
  readonly launch: Launch;
  /** The child's name, such as `ForkPoolWorker-1`. */
  readonly name: string;
  readonly slots: number;
  readonly role: ChildRole;
  /**
   * The pool generation that the child belongs to. Each pool restart, which reloads the user's modules, increments it.
   */
  readonly generation: number;
  readonly heapMebibytes: number | null;
  /** The child's startup data: a serialized ChildInit. */
  readonly init: string;
  readonly clock: Clock;
  /** Maximum time for the child to become ready. */
  readonly aliveTimeoutSeconds: number;
  readonly onReady: (child: Child) => void;
  readonly onFrame: (child: Child, frame: Frame) => void;
  readonly onGone: (child: Child, exit: ChildExit) => void;
}

/**
 * How long a child may take to exit before it is killed, including 2 s to flush logs and traces. This prevents, for
 * example, an unclosed database pool from blocking the worker's shutdown.
 */
const EXIT_TIMEOUT_MS = 7000;
/** A child that does not reply to a ping within this time is considered to have a blocked event loop. */
const PING_TIMEOUT_MS = 1000;
/** How long a thread may take to abort the signal of a task at its hard limit. A blocked one is ended that much later. */
const ABORT_TIMEOUT_MS = 250;
/** How long a child may take to exit after a catchable signal, before it gets SIGKILL. */
const SIGNAL_GRACE_MS = 2000;
/**
 * How long to wait for a process to exit after SIGKILL. The kernel may be unable to kill it, so the pool then treats it
 * as gone.
 */
const KILL_TIMEOUT_MS = 1000;

/**
 * Calls `run` after `ms`, but restarts the timer if it fires after twice that time or more. Such a delay means that
 * this process or the whole machine was stalled, so the child may have had no time to reply, or its reply is still
 * unread.
 */
function afterUnlessStalled(clock: Clock, ms: number, run: () => void): () => void {
  const since = clock.now();
  let cancel = clock.after(ms, () => {
    if (clock.now() - since < 2 * ms) run();
    else cancel = afterUnlessStalled(clock, ms, run);
  });
  return () => cancel();
}

export class Child {
  readonly name: string;
  readonly generation: number;
  readonly startedAt: number;
  role: ChildRole;
  state: ChildState = 'starting';
  /** Total number of runs that were sent to this child. */
  runCount = 0;
  /** The error message if the child failed to start. */
  failure: string | undefined;
  /** True if the pool asked the child to exit, so its exit is not an error. */
  isExitExpected = false;
  /** True if the process has received SIGTERM from outside. */
  hasReceivedTerm = false;
  /** True if it had programs at that time, which the signal may have killed. */
  mayHaveLostPrograms = false;
  readonly #options: ChildOptions;
  readonly #link: ChildLink;
  /** Sequence numbers of the runs that occupy a slot in this child. */
  readonly #busy = new Set<number>();
  #stopSignal: NodeJS.Signals | undefined;
  readonly #unwatchLeads: () => void;
  #cancelTimer: () => void;
  #cancelPongTimer: (() => void) | undefined;
  /** When the oldest unanswered ping was sent. */
  #pingedAt: number | undefined;
  #diesAtPong = false;
  #handlesTerm = false;

  constructor(options: ChildOptions) {
    this.#options = options;
    this.name = options.name;
    this.role = options.role;
    this.generation = options.generation;
    this.startedAt = options.clock.now();
    this.#link = options.launch(
      { name: options.name, heapMebibytes: options.heapMebibytes },
      { frame: (frame) => this.#handleFrame(frame), exit: (exit) => this.#exited(exit) },
    );
    this.#cancelTimer = options.clock.after(options.aliveTimeoutSeconds * 1000, () => {
      this.failure = `it was not ready within ${options.aliveTimeoutSeconds} s (worker_proc_alive_timeout)`;
      this.kill('SIGKILL');
    });
    this.send({ kind: FRAME.init, seq: 0, head: '', body: options.init });
    this.#unwatchLeads = watchLeads((change) =>
      this.send({ kind: FRAME.lead, seq: 0, head: JSON.stringify(change), body: '' }),
    );
  }

  get pid(): number {
    return this.#link.pid ?? 0;
  }

  get busy(): number {
    return this.#busy.size;
  }

  get free(): number {
    return this.state === 'ready' ? this.#options.slots - this.#busy.size : 0;
  }

  /** The sequence numbers of the runs assigned to this child. */
  get runs(): Iterable<number> {
    return this.#busy;
  }

  occupy(run: number): void {
    this.#busy.add(run);
  }

  vacate(run: number): void {
    if (this.#busy.delete(run) && this.state === 'retiring' && this.#busy.size === 0) this.#requestExit();
  }

  send(frame: Frame): void {
    if (this.state !== 'gone') this.#link.send(frame);
  }

  /**
   * Stops assigning tasks to the child. It exits after its last run has finished.
   *
   * @param signal - the signal that stopped the worker, for the app's handlers in the child.
   */
  retire(signal?: NodeJS.Signals): void {
    if (this.state === 'starting') {
      this.isExitExpected = true;
      this.kill('SIGKILL');
    }
    if (this.state !== 'ready') return;
    this.state = 'retiring';
    this.#stopSignal = signal;
    if (this.#busy.size === 0) this.#requestExit();
  }

  /** Sends the signal to the child, followed by SIGKILL if it has not exited after a grace period. */
  kill(signal: NodeJS.Signals): void {
    if (this.state === 'gone') return;
    this.state = 'dying';
    this.#cancelTimer();
    const { clock } = this.#options;
    this.#cancelTimer =
      signal === 'SIGKILL'
        ? clock.after(KILL_TIMEOUT_MS, () => this.#exited({ exitCode: null, signal }))
        : afterUnlessStalled(clock, SIGNAL_GRACE_MS, () => this.kill('SIGKILL'));
    if (signal !== 'SIGKILL') this.send({ kind: FRAME.terminate, seq: 0, head: signal, body: '' });
    this.#link.kill(signal);
  }

  /**
   * Kills the child for a terminate whose grace has ended. A process catches SIGTERM, and a blocked one would work on
   * until the SIGKILL. So it gets more time only if the app has a handler, and `ping` has not shown it to be blocked.
   */
  terminate(signal: NodeJS.Signals): void {
    const isBlocked = this.#options.clock.now() - (this.#pingedAt ?? Infinity) >= PING_TIMEOUT_MS;
    this.kill(signal);
    if (signal === 'SIGTERM' && (isBlocked || !this.#handlesTerm)) this.kill('SIGKILL');
  }

  /** Kills the child as soon as it has handled the frames that were sent so far, or turns out to be blocked. */
  killAfterFrames(): void {
    if (this.state === 'dying' || this.state === 'gone') return;
    this.state = 'dying';
    this.#diesAtPong = true;
    this.#cancelTimer();
    this.#cancelTimer = afterUnlessStalled(this.#options.clock, ABORT_TIMEOUT_MS, () => this.kill('SIGKILL'));
    this.ping();
  }

  /**
   * Pings the child and kills it if it does not reply in time, which means that its event loop is blocked. Otherwise
   * its tasks keep running.
   */
  killIfBlocked(): void {
    this.#cancelPongTimer ??= afterUnlessStalled(this.#options.clock, PING_TIMEOUT_MS, () => this.kill('SIGKILL'));
    this.ping();
  }

  ping(): void {
    this.#pingedAt ??= this.#options.clock.now();
    this.send({ kind: FRAME.ping, seq: 0, head: '', body: '' });
  }

  #requestExit(): void {
    this.state = 'leaving';
    this.isExitExpected = true;
    this.send({ kind: FRAME.exit, seq: 0, head: this.#stopSignal ?? '', body: '' });
    this.#cancelTimer = afterUnlessStalled(this.#options.clock, EXIT_TIMEOUT_MS, () => this.kill('SIGKILL'));
  }

  #handleFrame(frame: Frame): void {
    if (this.state === 'gone') return;
    switch (frame.kind) {
      case FRAME.ready:
        if (this.state !== 'starting') return;
        this.#cancelTimer();
        if (frame.body !== '') this.#options.onFrame(this, frame);
        this.state = 'ready';
        this.#options.onReady(this);
        return;
      case FRAME.failed:
        this.failure ??= frame.body;
        return;
      case FRAME.pong:
        this.#cancelPongTimer?.();
        this.#cancelPongTimer = undefined;
        this.#pingedAt = undefined;
        if (this.#diesAtPong) this.kill('SIGKILL');
        return;
      case FRAME.programsSignaled:
        this.mayHaveLostPrograms = true;
        return;
      case FRAME.handlesTerm:
        this.#handlesTerm = frame.body !== '';
        return;
      default:
        this.#options.onFrame(this, frame);
    }
  }

  #exited(exit: ChildExit): void {
    if (this.state === 'gone') return;
    this.#unwatchLeads();
    this.#cancelTimer();
    this.#cancelPongTimer?.();
    if (this.state === 'starting') this.failure ??= startFailureReason(exit);
    this.state = 'gone';
    this.#options.onGone(this, exit);
  }
}

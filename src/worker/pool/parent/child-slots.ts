/**
 * Assigns each run to a slot in a child process or thread. If a run's child has died, the run waits here for the
 * replacement.
 */
import type { Request } from '../../request/request.ts';
import type { Child } from './child.ts';
import type { Supervisor } from './supervisor.ts';
import { FRAME } from '../wire/frames.ts';
import { RunHeads } from '../wire/run-frames.ts';
import type { RunLimits } from './run-limits.ts';
import type { Run } from './run.ts';
import { timeLimitsOf } from '../base/time-limits.ts';

export interface ChildSlotsOptions {
  readonly supervisor: Supervisor;
  readonly limits: RunLimits;
  readonly maxTasksPerChild: number | null;
  readonly reassigned?: ((request: Request) => void) | undefined;
}

export class ChildSlots {
  readonly #options: ChildSlotsOptions;
  readonly #heads = new RunHeads();
  /** Number of runs that occupy a slot or are waiting for a replacement child. */
  #occupied = 0;
  /** Runs that are waiting for a child to become ready, in FIFO order. */
  #waiting: Run[] = [];
  #isStopping = false;

  constructor(options: ChildSlotsOptions) {
    this.#options = options;
  }

  /**
   * Total number of free and occupied slots, including those of children that are finishing their last tasks before
   * they exit.
   */
  get count(): number {
    return this.#options.supervisor.free + this.#occupied;
  }

  /**
   * Reserves a slot for the run. If no child is free because a dead one is being replaced, the run will use the
   * replacement.
   */
  reserve(run: Run): void {
    if (run.child === undefined) {
      run.child = this.#options.supervisor.pick();
      run.child?.occupy(run.seq);
    }
    if (run.hasSlot || run.child?.role === 'dedicated') return;
    run.hasSlot = true;
    this.#occupied += 1;
  }

  /** Sends the run to its child, or queues it until a child is free. */
  send(run: Run): void {
    this.reserve(run);
    if (run.child === undefined) this.#waiting.push(run);
    else this.#send(run, run.child);
  }

  /** Starts a new child for this run alone, with the given heap limit, and sends the run once that child is ready. */
  sendToDedicated(run: Run, heapMebibytes: number): void {
    run.child = this.#options.supervisor.launchDedicated(heapMebibytes);
    run.child.occupy(run.seq);
    this.#waiting.push(run);
  }

  vacate(run: Run): void {
    if (run.hasSlot) this.#occupied -= 1;
    run.hasSlot = false;
    run.child?.vacate(run.seq);
    if (this.#waiting.length > 0) this.sendWaiting();
  }

  /** Queues a run for another child after its child died. This is safe because the handler had not started. */
  move(run: Run): void {
    run.child = undefined;
    run.isSent = false;
    run.moves += 1;
    this.#options.limits.end(run);
    this.#waiting.push(run);
  }

  /** Sends the waiting runs to free children, before the dispatcher can give those slots to new tasks. */
  sendWaiting(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const run of waiting) {
      if (run.isOver) continue;
      if (run.child?.role === 'dedicated' && run.child.state === 'starting') this.#waiting.push(run);
      else this.send(run);
    }
  }

  /** Notifies the children of these runs, and of runs that are sent later, that the worker has begun to stop. */
  announceStop(runs: Iterable<Run>): void {
    this.#isStopping = true;
    for (const { child, isSent } of runs) if (isSent) child?.send({ kind: FRAME.stopping, seq: 0, head: '', body: '' });
  }

  #send(run: Run, child: Child): void {
    const { supervisor, limits, maxTasksPerChild, reassigned } = this.#options;
    const { request, seq, hasHooks } = run;
    // The child that was first assigned may have died, or the run has had to wait for a child.
    if (request.workerPid !== child.pid) {
      request.workerPid = child.pid;
      reassigned?.(request);
    }
    limits.begin(run, child);
    const head = this.#heads.of(request, timeLimitsOf(request).soft, hasHooks);
    child.runCount += 1;
    run.isSent = true;
    child.send({ kind: FRAME.run, seq, head, body: request.delivery.raw });
    if (this.#isStopping) this.announceStop([run]);
    if (child.role === 'dedicated') child.retire();
    if (maxTasksPerChild !== null && child.runCount >= maxTasksPerChild) supervisor.retire(child);
  }
}

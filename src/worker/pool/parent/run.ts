/** The state of one task run in the prefork or threads pool, and the outcomes that are reported if its child dies. */
import type { FailureOutcome, Outcome } from '../../../tasks/outcome/outcome.ts';
import type { HookFailure } from '../../../tasks/hooks.ts';
import type { Request } from '../../request/request.ts';
import type { Child } from './child.ts';
import type { ChildExit } from '../wire/link.ts';
import type { LimitTimers } from '../base/time-limits.ts';

export class Run {
  readonly request: Request;
  readonly seq: number;
  readonly ended = Promise.withResolvers<Outcome>();
  child: Child | undefined;
  /**
   * True if the run counts toward the pool's occupied slots. This can be the case while it is still waiting for a
   * child.
   */
  hasSlot = false;
  isSent = false;
  /** True once the child has reported that it is starting the handler. */
  hasBegun = false;
  /** Number of times the run was reassigned because its child died before starting it. */
  moves = 0;
  isOver = false;
  /**
   * True if the task has post-run hooks. The child then keeps the run's context and its slot until `Pool.release` is
   * called.
   */
  hasHooks = false;
  timers: LimitTimers | undefined;
  endMemoryWatch: (() => void) | undefined;
  /** The outcome to report if the pool kills the child deliberately, for example on a timeout. */
  forcedOutcome: Outcome | undefined;
  finishing: PromiseWithResolvers<HookFailure | null> | undefined;
  windingDown: PromiseWithResolvers<void> | undefined;

  constructor(request: Request, seq: number) {
    this.request = request;
    this.seq = seq;
  }
}

export function lost({ pid }: Child, { exitCode, signal }: ChildExit, suspects: number): Outcome {
  return { kind: 'lost', pid, exitCode, signal, suspects };
}

/**
 * Builds the outcome for a run that has failed unexpectedly after SIGTERM may have killed a program of its process. That
 * is not the task's fault, so the options for a lost process decide whether it runs again.
 */
export function lostToTerm({ pid, busy }: Child, { exception }: FailureOutcome): Outcome {
  return { kind: 'lost', pid, exitCode: null, signal: 'SIGTERM', suspects: busy, failure: exception };
}

/** Builds the outcome for a task that exceeded its memory limit: a failure with Python's MemoryError. */
export function outOfMemory({ type }: Request, how: string): Outcome {
  const text = `the task took more than ${type.memoryMebibytes ?? 0} MiB (its resourceLimits.memory): ${how}`;
  const exception = { excType: 'MemoryError', excModule: 'builtins', excArgs: [text] };
  return { kind: 'failure', exception, traceback: null, isExpected: false, runtimeSeconds: 0 };
}

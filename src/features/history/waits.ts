/**
 * Measures how long each attempt of a task waited. The two ends of a wait can come from different senders, whose events
 * overtake each other. So they are paired by the causal order of the task's steps, and not by their arrival.
 */
import type { Change, TaskStep } from './record.ts';

export interface Wait {
  readonly startedAtMs: number;
  readonly seconds: number;
}

/** One end of a wait. */
interface End extends Pick<TaskStep, 'state' | 'atMs' | 'worker'> {
  /** From when the attempt could have run, as far as this step's event says. */
  readonly dueMs: number;
}

/** If a task starts more than this before it was sent, the clocks differ, and its wait is not known. */
const MAX_SKEW_MS = 1000;
/** Enough for the three events of each of four attempts. */
const MAX_ENDS = 12;
/** The steps that can lie between the sending of a message and its start. */
const BEFORE_START: ReadonlySet<string> = new Set(['PENDING', 'RECEIVED', 'REJECTED']);

const isStart = ({ state }: End | TaskStep): boolean => state === 'STARTED';
const isAt = (end: End, step: TaskStep): boolean =>
  end.state === step.state && end.atMs === step.atMs && end.worker === step.worker;

/** The waits of one task. */
export class Waits {
  #ends: End[] = [];

  /** True if an attempt has started whose wait is not known yet. */
  get isIncomplete(): boolean {
    return this.#ends.some(isStart);
  }

  /**
   * Notes the time in a change, and returns the waits that it completes.
   * @param steps - the task's steps, including that of the change
   */
  observe(change: Change, steps: readonly TaskStep[]): Wait[] {
    const [, state, atMs, worker] = change;
    const dueMs = dueMsOf(change, steps);
    if (dueMs !== undefined) this.#ends = this.#ends.slice(1 - MAX_ENDS).concat({ state, atMs, worker, dueMs });
    return this.#ends.filter(isStart).flatMap((start) => {
      const due = this.#dueBefore(start, steps);
      if (due === undefined) return [];
      // The time by which a task was postponed is no wait.
      const waitMs = start.atMs - Math.max(due.dueMs, start.dueMs);
      if (waitMs < -MAX_SKEW_MS) return [];
      this.#ends = this.#ends.filter((end) => end !== start && end !== due);
      return { startedAtMs: start.atMs, seconds: Math.max(0, waitMs) / 1000 };
    });
  }

  /** Prefers `task-received`, because the `task-sent` of a snooze has the same retries as the attempt before it. */
  #dueBefore(start: End, steps: readonly TaskStep[]): End | undefined {
    const to = steps.findLastIndex((step) => isAt(start, step));
    if (to === -1) return undefined;
    const from = steps.findLastIndex(({ state }, at) => at < to && !BEFORE_START.has(state)) + 1;
    const attempt = steps.slice(from, to);
    const retries = (attempt.findLast(({ state }) => state === 'RECEIVED') ?? attempt.at(-1))?.retries ?? 0;
    const ends = this.#ends.filter((end) => attempt.some((step) => isAt(end, step) && (step.retries ?? 0) === retries));
    return ends.findLast(({ state }) => state === 'RECEIVED') ?? ends.at(-1);
  }
}

function dueMsOf([, state, atMs, , facts]: Change, steps: readonly TaskStep[]): number | undefined {
  const etaMs = facts?.eta === undefined ? 0 : Date.parse(facts.eta) || 0;
  if (state === 'STARTED') return etaMs;
  if (state === 'PENDING') return Math.max(atMs, etaMs);
  if (state !== 'RECEIVED') return undefined;
  if (atMs <= etaMs) return etaMs;
  if (facts?.sentAtMs !== undefined) return Math.max(facts.sentAtMs, etaMs);
  // An ETA that has passed may be far older than its message, unless an earlier attempt has set it for its retry.
  return steps.some((step) => isStart(step) && step.atMs <= etaMs) ? etaMs : undefined;
}

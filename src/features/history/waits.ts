/**
 * Measures how long each attempt of a task waited. The two ends of a wait can come from different senders, whose events
 * overtake each other. So they are paired by their timestamps, and not by their arrival.
 */
import type { Change, TaskStep } from './record.ts';

export interface Wait {
  readonly startedAtMs: number;
  readonly seconds: number;
}

interface Start extends Pick<TaskStep, 'atMs' | 'worker'> {
  /** The ETA that the message had in the end, or 0. The time by which a task was postponed is no wait. */
  readonly etaMs: number;
}

/** A sent or received event that says from when an attempt could have run. */
interface Due extends Pick<TaskStep, 'state' | 'atMs' | 'worker'> {
  readonly retries: number;
  readonly dueMs: number;
  /** The start that it was paired with. An earlier start that arrives late can still use it. */
  startedAtMs: number;
}

/** If a task starts more than this before it was sent, the clocks differ, and its wait is not known. */
const MAX_SKEW_MS = 1000;
/** Bounds the memory of a task that keeps retrying. */
const MAX_KEPT = 60;
/** After these steps, a task needs another message to run. */
const CONSUMED: ReadonlySet<string> = new Set(['STARTED', 'FAILURE', 'REVOKED']);

/** The waits of one task. */
export class Waits {
  #starts: Start[] = [];
  #dues: Due[] = [];

  /** Notes the time in a change of the task that has these steps. */
  observe([, state, atMs, worker, facts]: Change, steps: readonly TaskStep[]): void {
    const etaMs = facts?.eta === undefined ? 0 : Date.parse(facts.eta) || 0;
    if (state === 'STARTED') this.#starts = this.#starts.slice(1 - MAX_KEPT).concat({ atMs, worker, etaMs });
    if (state !== 'PENDING' && state !== 'RECEIVED') return;
    const sentAtMs = state === 'PENDING' || atMs <= etaMs ? atMs : facts?.sentAtMs;
    // An ETA that has passed may be far older than its message, unless an earlier attempt has set it for its retry.
    if (sentAtMs === undefined && !steps.some((step) => step.state === 'STARTED' && step.atMs <= etaMs)) return;
    const [retries, dueMs] = [facts?.retries ?? 0, Math.max(sentAtMs ?? 0, etaMs)];
    this.#dues = this.#dues.slice(1 - MAX_KEPT).concat({ state, atMs, worker, retries, dueMs, startedAtMs: Infinity });
  }

  /** Returns each wait once, when both of its ends are known. */
  take(steps: readonly TaskStep[]): Wait[] {
    const waits: Wait[] = [];
    for (const start of this.#starts.splice(0)) {
      const due = this.#dueOf(start, steps);
      const waitMs = start.atMs - Math.max(due?.dueMs ?? 0, start.etaMs);
      if (due === undefined || waitMs < -MAX_SKEW_MS) this.#starts.push(start);
      else {
        due.startedAtMs = start.atMs;
        waits.push({ startedAtMs: start.atMs, seconds: Math.max(0, waitMs) / 1000 });
      }
    }
    return waits;
  }

  #dueOf(start: Start, steps: readonly TaskStep[]): Due | undefined {
    const earlier = steps.filter(({ state, atMs }) => CONSUMED.has(state) && atMs < start.atMs);
    const fromMs = Math.max(0, ...earlier.map(({ atMs }) => atMs));
    const received = steps.findLast(({ state, atMs }) => state === 'RECEIVED' && atMs > fromMs && atMs < start.atMs);
    const unused = this.#dues.filter(
      ({ atMs, retries, startedAtMs }) =>
        atMs >= fromMs && startedAtMs > start.atMs && retries >= (received?.retries ?? 0),
    );
    const before = unused.filter(({ atMs, dueMs }) => Math.min(atMs, dueMs) < start.atMs);
    return (
      before.findLast(({ state }) => state === 'RECEIVED') ??
      before.at(-1) ??
      // The sender's clock may be ahead. But the retry that this attempt has sent belongs to the next one.
      unused.find(
        ({ atMs, worker, retries }) => retries <= earlier.length && (worker !== start.worker || atMs === start.atMs),
      )
    );
  }
}

import type { Count } from '../../operations/health/condition.ts';
import type { ConditionKind } from '../../operations/health/kinds.ts';

/** A problem that `celeriac doctor` reports to the operator. */
export interface Finding {
  /**
   * The impact of the problem: `loses` if tasks can be lost, `delays` if tasks wait or run longer than necessary, and
   * `surprises` if the behavior may be unexpected.
   */
  readonly cost: 'loses' | 'delays' | 'surprises';
  /** Describes the problem, its consequence, and the fix. Name a command with `withCommand`, unless there is a `summary`. */
  readonly text: string;
  /** Set for the problems that the console can link to. */
  readonly kind?: ConditionKind;
  /** The name of the queue, schedule or server, if the problem concerns one. */
  readonly subject?: string | null;
  /** `text` without the fix, for which the console has a link. */
  readonly summary?: string;
  /** The numbers in `summary`, in their order. The console links each to its tasks. */
  readonly counts?: Count[];
  /** The task names, if the problem's only cause is that workers did not have these tasks. */
  readonly unregistered?: readonly string[];
}

export const loses = (text: string): Finding => ({ cost: 'loses', text });
export const delays = (text: string): Finding => ({ cost: 'delays', text });
export const surprises = (text: string): Finding => ({ cost: 'surprises', text });

/** Dates the conditions whose symptoms show no start. The times stay in memory, because Redis may refuse writes. */
import type { Condition } from './condition.ts';
import { THRESHOLDS } from './thresholds.ts';

export interface DatedCondition extends Condition {
  readonly sinceMs: number;
  /** True if `sinceMs` is only when this process first saw the condition. */
  readonly isFirstSeen: boolean;
}

/** Findings of the kind `other` differ only in their words. */
const keyOf = ({ kind, subject, summary }: Condition): string =>
  `${kind} ${subject} ${kind === 'other' ? summary.replaceAll(/\d/gu, '') : ''}`;

export class Onsets {
  readonly #seen = new Map<string, { condition: Condition; firstMs: number; lastMs: number }>();

  /**
   * Records a reading, and returns its conditions, each with a start.
   * @param isSkipped - true for the conditions that this reading has not checked, and so cannot clear
   */
  record(
    conditions: readonly Condition[],
    nowMs: number,
    isSkipped?: (condition: Condition) => boolean,
  ): DatedCondition[] {
    const present = new Set(conditions.map(keyOf));
    for (const [key, { condition, lastMs }] of this.#seen) {
      const hasCleared = !present.has(key) && isSkipped?.(condition) !== true;
      if (hasCleared || nowMs - lastMs > THRESHOLDS.readingGapMs) this.#seen.delete(key);
    }
    return conditions.map((condition) => {
      const firstMs = this.#seen.get(keyOf(condition))?.firstMs ?? nowMs;
      this.#seen.set(keyOf(condition), { condition, firstMs, lastMs: nowMs });
      return { ...condition, sinceMs: condition.sinceMs ?? firstMs, isFirstSeen: condition.sinceMs === null };
    });
  }
}

/** A problem that `celeriac doctor` reports to the operator. */
export interface Finding {
  /**
   * The impact of the problem: `loses` if tasks can be lost, `delays` if tasks wait or run longer than necessary, and
   * `surprises` if the behavior may be unexpected.
   */
  readonly cost: 'loses' | 'delays' | 'surprises';
  /** Describes the problem, its consequence, and the fix. */
  readonly text: string;
}

export const loses = (text: string): Finding => ({ cost: 'loses', text });
export const delays = (text: string): Finding => ({ cost: 'delays', text });
export const surprises = (text: string): Finding => ({ cost: 'surprises', text });

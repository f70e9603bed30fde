/** A problem that `celeriac doctor` reports to the operator. */
export interface Finding {
  /**
   * The impact of the problem: `loses` if tasks can be lost, `delays` if tasks wait or run longer than necessary, and
   * `surprises` if the behavior may be unexpected.
   */
  readonly cost: 'loses' | 'delays' | 'surprises';
  /** Describes the problem, its consequence, and the fix. Name a command with `withCommand`, or in the fix of `linked`. */
  readonly text: string;
  /** Set for the problems that the console can link to. */
  readonly kind?: 'no-workers' | 'unconsumed-queue' | 'abandoned-tasks' | 'visibility-timeout' | 'dead-letters';
  /** The name of the queue, if the problem concerns one. */
  readonly subject?: string | null;
  /** `text` without the fix, for which the console has a link. */
  readonly summary?: string;
  /** The numbers in `summary`, in their order. The console links each to its tasks. */
  readonly counts?: WaitingCount[];
}

/** A number in a sentence, and the query with which the list of waiting tasks finds what it counts. */
export interface WaitingCount {
  /** The number with the words that follow it. */
  readonly text: string;
  readonly count: number;
  readonly list: 'waiting';
  readonly filter: Record<string, string>;
}

export function waitingCount(count: number, words: string, filter: Record<string, string>): WaitingCount {
  return { text: `${count} ${words}`, count, list: 'waiting', filter };
}

export const loses = (text: string): Finding => ({ cost: 'loses', text });
export const delays = (text: string): Finding => ({ cost: 'delays', text });
export const surprises = (text: string): Finding => ({ cost: 'surprises', text });

/** Creates a finding for which the console offers a link in place of the fix. */
export function linked(
  cost: Finding['cost'],
  kind: NonNullable<Finding['kind']>,
  { fix, subject = null, ...problem }: Pick<Finding, 'subject' | 'counts'> & { summary: string; fix: string },
): Finding {
  return { cost, text: `${problem.summary}: ${fix}`, kind, subject, ...problem };
}

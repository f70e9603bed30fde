/** Defines a condition, which is a named problem of the running system, and ranks conditions by their impact. */
import { withoutCommands } from '../../util/values/command-advice.ts';
import { SEVERITIES, type ConditionKind, type Severity } from './kinds.ts';

/** A number in a sentence, with the list that has what it counts. */
export interface Count {
  /** The number with the words that follow it. */
  readonly text: string;
  readonly count: number;
  readonly list: 'tasks' | 'waiting' | 'workers' | 'schedules';
  readonly filter?: Record<string, string>;
  readonly ids?: string[];
}

export interface Condition {
  readonly kind: ConditionKind;
  readonly severity: Severity;
  /** `loses` makes `celeriac doctor` exit with 1. */
  readonly cost: 'loses' | 'delays' | 'surprises';
  readonly subject: string | null;
  /** When it began at the latest, or null if that is unknown. */
  readonly sinceMs: number | null;
  /** The number of tasks, or null if that is unknown. */
  readonly affected: number | null;
  readonly summary: string;
  /** The next step, as a sentence without commands. Null if the summary includes it. */
  readonly next: string | null;
  /** The summary and the next step, for a terminal. */
  readonly text: string;
  /** The numbers in `summary`, in their order. */
  readonly counts?: Count[];
  /** The conditions that this one stands for in a list. */
  readonly parts?: readonly Condition[];
}

type Details = Partial<Pick<Condition, 'cost' | 'subject' | 'sinceMs' | 'affected' | 'counts' | 'parts'>> & {
  readonly summary: string;
  readonly next: string;
  /** The next step for a terminal, if it differs. */
  readonly fix?: string;
};

export function condition(kind: ConditionKind, severity: Severity, details: Details): Condition {
  const { next, fix = next, counts = [], ...rest } = details;
  return {
    ...{ kind, severity, cost: 'delays', subject: null, sinceMs: null, affected: null },
    ...rest,
    ...(counts.length > 0 && { counts }),
    next: next.charAt(0).toUpperCase() + withoutCommands(next).slice(1),
    text: `${rest.summary}: ${fix}`,
  };
}

export function waitingCount(count: number, words: string, filter: Record<string, string>): Count {
  return { text: `${count} ${words}`, count, list: 'waiting', filter };
}

export const taskCount = (text: string, ids: string[]): Count => ({ text, count: ids.length, list: 'tasks', ids });

export const sum = (numbers: readonly number[]): number => numbers.reduce((total, each) => total + each, 0);

/** Returns the start and the size of several conditions together. */
export function extentOf(conditions: readonly Condition[]): Pick<Condition, 'sinceMs' | 'affected'> {
  const starts = conditions.flatMap(({ sinceMs }) => sinceMs ?? []);
  return {
    sinceMs: starts.length === 0 ? null : Math.min(...starts),
    affected: sum(conditions.map(({ affected }) => affected ?? 0)),
  };
}

/** Returns each condition followed by its parts, for a reader that selects by subject. */
export function withParts(conditions: readonly Condition[]): Condition[] {
  return conditions.flatMap((each) => [each, ...(each.parts ?? [])]);
}

/** These concern every task, so they come first within their severity. */
const SYSTEM_WIDE: readonly ConditionKind[] = ['redis-full', 'redis-refuses-writes', 'redis-nearly-full', 'no-workers'];
const COSTS: readonly Condition['cost'][] = ['loses', 'delays', 'surprises'];

/** Sorts by severity, and then by the number of tasks affected. */
export function ranked(conditions: readonly Condition[]): Condition[] {
  const scope = ({ kind }: Condition): number => [...SYSTEM_WIDE, kind].indexOf(kind);
  return conditions.toSorted(
    (a, b) =>
      SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity) ||
      scope(a) - scope(b) ||
      (b.affected ?? 0) - (a.affected ?? 0) ||
      COSTS.indexOf(a.cost) - COSTS.indexOf(b.cost),
  );
}

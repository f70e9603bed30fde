/** Arranges a job's steps for its timeline. Steps in the first formats of a journal lack their kind, start and parent. */
import type { Job } from './documents.ts';

type Step = Job['steps'][number];

export interface StepRow {
  readonly step: Step;
  /** The step around it, if that is still on record. */
  readonly parent: StepRow | undefined;
  readonly depth: number;
  readonly state: Step['state'] | 'waiting';
  readonly isWait: boolean;
  readonly startMs: number | null;
  /** For an open step, the time so far. */
  readonly seconds: number | null;
}

export interface Timeline {
  /** Each step is followed by the steps inside it. */
  readonly rows: readonly StepRow[];
  /** The bounds of the bars. They are not finite if no step has a start. */
  readonly fromMs: number;
  readonly toMs: number;
}

/** Returns a step's error as its job would have it. A child's error reaches the step wrapped in a TaskError. */
export const errorOfStep = ({ error }: Step): string | null => error?.replace(/^TaskError: (?=\S+: )/u, '') ?? null;

/** Returns true if a step has this error. The step's copy is masked and cut, so only its other parts are compared. */
export function hasError(step: Step, { type, message }: NonNullable<Job['error']>): boolean {
  const parts = errorOfStep(step)?.split(/['"]?\*{2,}['"]?|\.{3}$/u) ?? [];
  const text = `${type}: ${message}`;
  if (parts.length < 2) return parts[0] === text;
  let end = 0;
  return parts.every((part, i) => {
    const start = text.indexOf(part, end);
    end = start + part.length;
    return i === 0 ? start === 0 : start >= 0;
  });
}

export function timelineOf(
  { steps, status, waiting }: Pick<Job, 'steps' | 'status' | 'waiting'>,
  nowMs: number,
): Timeline {
  const names = new Set(steps.map(({ name }) => name));
  const inside = Map.groupBy(steps, ({ parent }) => (parent !== undefined && names.has(parent) ? parent : undefined));
  // The records of a failed or resumed job no longer change, so their open steps have no end.
  const isLive = status !== 'failed' && status !== 'resumed';
  const rows: StepRow[] = [];
  const added = new Set<Step>();
  const add = (step: Step, parent?: StepRow): void => {
    if (added.has(step)) return;
    added.add(step);
    const isWait = (step.kind ?? step.task_id ?? step.retry_at) !== undefined;
    const isOpen = step.state === 'running';
    const startMs = Date.parse(step.started_at ?? '') || null;
    const soFar = isLive && startMs !== null ? Math.max(0, nowMs - startMs) / 1000 : null;
    const row: StepRow = {
      ...{ step, parent, isWait, startMs, depth: parent === undefined ? 0 : parent.depth + 1 },
      state: !isOpen ? step.state : !isLive ? 'interrupted' : isWait || waiting != null ? 'waiting' : 'running',
      seconds: isOpen ? soFar : step.duration,
    };
    rows.push(row);
    for (const inner of inside.get(step.name) ?? []) add(inner, row);
  };
  // After a deploy, two steps can each name the other as its parent, and are then not reached from the top.
  for (const step of [...(inside.get(undefined) ?? []), ...steps]) add(step);
  const spans = rows.flatMap(({ startMs, seconds }) =>
    startMs === null ? [] : [startMs, startMs + (seconds ?? 0) * 1000],
  );
  return { rows, fromMs: Math.min(...spans), toMs: Math.max(...spans) };
}

/**
 * Returns about `size` rows in their original order, each with its enclosing steps. It prefers the steps at which the
 * job has failed or is now, and then the latest ones.
 */
export function shortened(rows: readonly StepRow[], size: number, status: Job['status']): StepRow[] {
  // Failed steps rank first only if the job has failed. Otherwise it has caught their errors, so open steps rank first.
  const rank = ({ state }: StepRow): number =>
    state === 'completed' ? 2 : Number((state === 'failed') !== (status === 'failed'));
  const kept = new Set<StepRow>();
  for (const row of rows.toReversed().toSorted((a, b) => rank(a) - rank(b))) {
    if (kept.size >= size) break;
    for (let each: StepRow | undefined = row; each !== undefined; each = each.parent) kept.add(each);
  }
  return rows.filter((row) => kept.has(row));
}

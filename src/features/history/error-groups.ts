/** Groups failed tasks by the type of their error and the location in the application that raised it. */
import { createHash } from 'node:crypto';
import { originOf } from './error-origin.ts';
import type { ErrorOrigin, TaskRecord } from './record.ts';
import { byFrequency } from '../../util/values/frequency.ts';

/** The failed tasks that have the same error class and the same origin in the code. */
export interface FailureGroup {
  /** Identifies the group in the filter `group`. It stays the same across deployments. */
  readonly id: string;
  /** The class of the error, such as `KeyError`. */
  readonly type: string;
  /** The innermost frame of the application in the latest failure, or null if no traceback shows such a frame. */
  readonly origin: ErrorOrigin | null;
  /** The error of the latest failure. */
  readonly exception: string;
  /** Number of failed tasks in the group that match the filter. */
  readonly count: number;
  /** Number of jobs among them, which are resumed instead of rerun. Absent if there are none. */
  readonly failedJobs?: number;
  /** The task names in this group, the most frequent first. */
  readonly names: readonly { readonly name: string; readonly count: number }[];
  /** Time of the group's oldest failure in the history, even if the filter excludes that failure. */
  readonly firstAtMs: number;
  /** Time of the latest failure, in Unix milliseconds. */
  readonly lastAtMs: number;
  /** The id of the task that failed last. */
  readonly lastTaskId: string;
}

const UNKNOWN_ERROR = 'unknown error';
/** The class in the `repr` of an error. Celery wraps an error that it cannot pickle, and names its class second. */
const TYPE = /^(?:UnpickleableExceptionWrapper\('[^']*', '|<)?([\p{L}\w.$]{1,200})/u;
/** A function name that V8 has made up, and that different functions of one file can share. */
const UNNAMED = /<anonymous>|<lambda>|^Object\./u;

const GENERIC_TYPES: ReadonlySet<string> = new Set(['Error', 'Exception']);

/** Returns a task's error message, with each number and id replaced by `#`. */
export function errorPatternOf({ exception = UNKNOWN_ERROR }: TaskRecord): string {
  return exception
    .slice(0, 200)
    .toWellFormed()
    .replace(/\b(?:[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}|(?=[a-f]*\d)[\da-f]{8,}|0x[\da-f]+|\d+)\b/giu, '#');
}

const typeOf = ({ exception = '' }: TaskRecord): string => TYPE.exec(exception)?.[1] ?? UNKNOWN_ERROR;

/** Format 3 stores no origin. */
function originOfTask({ origin, traceback }: TaskRecord): ErrorOrigin | undefined {
  return origin ?? (traceback === undefined ? undefined : originOf(traceback));
}

/**
 * Returns the id of a failed task's group. It leaves out what a deployment changes: the directory of the release and,
 * in a named function, the line. Otherwise every old error would look new afterwards. A generic type keeps its line,
 * because nothing else tells the errors of one function apart.
 */
export function groupIdOf(task: TaskRecord): string {
  const origin = originOfTask(task);
  const location = origin && [
    origin.file
      .split(/[/\\]/u)
      .slice(-2)
      .filter((part, at, parts) => at === parts.length - 1 || !/\d/u.test(part)),
    origin.function === null || UNNAMED.test(origin.function) || GENERIC_TYPES.has(typeOf(task))
      ? origin.line
      : origin.function,
  ];
  const key = JSON.stringify([typeOf(task), location ?? errorPatternOf(task)]);
  return createHash('sha256').update(key).digest('hex').slice(0, 16);
}

/** Returns the groups of the failed tasks that match, largest first. */
export function groupFailures(failed: readonly TaskRecord[], matches: (task: TaskRecord) => boolean): FailureGroup[] {
  const groups = [...Map.groupBy(failed, groupIdOf)].flatMap(([id, all]) => {
    const tasks = all.filter(matches);
    const firstAtMs = all.reduce((first, { atMs }) => Math.min(first, atMs), Infinity);
    return tasks.length === 0 ? [] : { id, firstAtMs, ...summaryOf(tasks) };
  });
  return groups.sort((a, b) => b.count - a.count || b.lastAtMs - a.lastAtMs);
}

function summaryOf(tasks: readonly TaskRecord[]): Omit<FailureGroup, 'id' | 'firstAtMs'> {
  const last = tasks.reduce((latest, task) => (task.atMs >= latest.atMs ? task : latest));
  const origin = originOfTask(last);
  const failedJobs = tasks.filter(({ isJob }) => isJob).length;
  return {
    type: typeOf(last),
    origin: origin === undefined ? null : { ...origin },
    exception: last.exception ?? UNKNOWN_ERROR,
    count: tasks.length,
    ...(failedJobs > 0 && { failedJobs }),
    names: byFrequency(tasks.flatMap(({ name }) => name ?? [])).map(([name, count]) => ({ name, count })),
    lastAtMs: last.atMs,
    lastTaskId: last.id,
  };
}

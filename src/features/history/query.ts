/** Filters and paginates the tasks in the history. */
import { InputError } from '../../errors.ts';
import type { FilterFields } from '../../util/values/filter.ts';
import { globToRegExp } from '../../util/values/glob.ts';
import { errorPatternOf, groupIdOf } from './error-groups.ts';
import { HISTORY_STATES, type HistoryState, type TaskRecord, type TaskStep } from './record.ts';

/** Selects tasks in the history. A task must match all fields that are set. */
export interface TaskFilter {
  /** The task's state, such as `FAILURE`, or `FINISHED` for SUCCESS and FAILURE. Case-insensitive. */
  readonly state?: string | undefined;
  /**
   * Matches the tasks for which an event has reported this state, whatever their state is now. These events are what
   * the statistics count. `name`, `queue`, `worker`, `since` and `until` then apply to that step of the task.
   */
  readonly step?: string | undefined;
  /** A task name, or a pattern with `*` wildcards. A task that has replaced itself matches under each of its names. */
  readonly name?: string | undefined;
  /** Matches the tasks of this queue. Tasks whose queue is not known do not match. */
  readonly queue?: string | undefined;
  /** Matches the tasks of the worker with this node name. */
  readonly worker?: string | undefined;
  /** Matches tasks whose last state change was at or after this time. */
  readonly since?: Date | undefined;
  /** Matches tasks whose last state change was at or before this time. */
  readonly until?: Date | undefined;
  /** A substring to find in the task's id, name, arguments, result or error. Case-insensitive. */
  readonly search?: string | undefined;
  /** Matches the failed tasks with this error, in which `#` stands for each number and id. Its first 200 characters count. */
  readonly error?: string | undefined;
  /** Matches the failed tasks of a `FailureGroup`. Pass its `id`, or several with commas between them. */
  readonly group?: string | undefined;
  /** Matches the successful tasks that ran for at least this many seconds. */
  readonly minRuntime?: number | undefined;
  /** Matches the tasks that were retried, or if false those that were not. */
  readonly retried?: boolean | undefined;
  /** Matches the tasks with these ids. */
  readonly ids?: readonly string[] | undefined;
  /** Matches the tasks whose name, queue or time in the queue is not known. */
  readonly lacks?: 'name' | 'queue' | 'wait' | undefined;
}

export const FILTER_FIELDS: FilterFields<TaskFilter> = {
  state: 'one',
  step: 'one',
  name: 'one',
  queue: 'one',
  worker: 'one',
  since: 'one',
  until: 'one',
  search: 'one',
  error: 'one',
  group: 'one',
  minRuntime: 'one',
  retried: 'one',
  ids: 'list',
  lacks: ['name', 'queue', 'wait'],
};

/** Alternative state names that are accepted in filters. */
const SYNONYMS: Readonly<Record<string, readonly HistoryState[]>> = {
  FAILED: ['FAILURE'],
  SUCCEEDED: ['SUCCESS'],
  RUNNING: ['STARTED'],
  FINISHED: ['SUCCESS', 'FAILURE'],
};

/** Returns the states that a name stands for, ignoring case. @throws InputError if the state is unknown */
export function parseStates(text: string, path = 'state'): readonly HistoryState[] {
  const name = text.trim().toUpperCase();
  const states = SYNONYMS[name] ?? HISTORY_STATES.filter((known) => known === name);
  if (states.length > 0) return states;
  const message = `must be one of ${HISTORY_STATES.join(', ')}`;
  throw new InputError(`the ${path} ${JSON.stringify(text)} ${message}`, [{ path, message }]);
}

/** Returns a predicate that tests a task against the filter. @throws InputError if the state is unknown */
export function matcherOf(filter: TaskFilter): (task: TaskRecord) => boolean {
  const { error, minRuntime, retried, lacks } = filter;
  const ids = filter.ids && new Set(filter.ids);
  const groups = filter.group?.split(',');
  const states = filter.state === undefined ? undefined : parseStates(filter.state);
  const [isInScope, isNamed, countSteps] = [scopeOf(filter), nameMatcherOf(filter), stepCounterOf(filter)];
  const hasName = (task: TaskRecord): boolean =>
    isNamed(task.name) || task.steps.some(({ name }) => name !== undefined && isNamed(name));
  const search = filter.search ? new RegExp(RegExp.escape(filter.search), 'iu') : undefined;
  const has = (text: string | undefined): boolean => text !== undefined && search?.test(text) === true;
  return (task) =>
    (ids === undefined || ids.has(task.id)) &&
    (states === undefined || states.includes(task.state)) &&
    (countSteps === null ? isInScope(task, task.queue) && hasName(task) : countSteps(task) > 0) &&
    (minRuntime === undefined || (task.state === 'SUCCESS' && (task.runtime ?? -1) >= minRuntime)) &&
    (retried === undefined || wasRetried(task) === retried) &&
    (lacks === undefined || (lacks === 'wait' ? !hasDueTime(task) : task[lacks] === undefined)) &&
    (groups === undefined || (task.state === 'FAILURE' && groups.includes(groupIdOf(task)))) &&
    (error === undefined || (task.state === 'FAILURE' && errorPatternOf(task) === error)) &&
    (search === undefined ||
      has(task.id) ||
      has(task.name) ||
      has(task.args) ||
      has(task.kwargs) ||
      has(task.result) ||
      has(task.exception) ||
      task.steps.some(({ name }) => has(name)));
}

/**
 * Returns a function that counts the steps of a task that the filter's `step` selects, or null without `step`.
 * @throws InputError if that state is unknown
 */
export function stepCounterOf(filter: TaskFilter): ((task: TaskRecord) => number) | null {
  if (filter.step === undefined) return null;
  const [states, isInScope, isNamed] = [parseStates(filter.step, 'step'), scopeOf(filter), nameMatcherOf(filter)];
  const matches = (step: TaskStep, task: TaskRecord): boolean =>
    states.includes(step.state) &&
    step.isDerived !== true &&
    isInScope(step, step.queue ?? task.queue) &&
    isNamed(step.name ?? task.name);
  return (task) => task.steps.reduce((count, step) => count + Number(matches(step, task)), 0);
}

/** Returns a predicate that tests the time, worker and queue of a task or of one of its steps. */
function scopeOf({ since, until, queue, worker }: TaskFilter) {
  const [fromMs, toMs] = [since?.getTime() ?? -Infinity, until?.getTime() ?? Infinity];
  return (at: Pick<TaskRecord, 'atMs' | 'worker'>, itsQueue: string | undefined): boolean =>
    at.atMs >= fromMs &&
    at.atMs <= toMs &&
    (queue === undefined || itsQueue === queue) &&
    (worker === undefined || at.worker === worker);
}

function nameMatcherOf({ name: wanted }: TaskFilter): (name: string | undefined) => boolean {
  if (wanted === undefined) return () => true;
  const pattern = globToRegExp(wanted);
  // A name can contain characters that have a meaning in patterns.
  return (name) => name === wanted || pattern.test(name ?? '');
}

function wasRetried({ retries = 0, steps }: TaskRecord): boolean {
  return retries > 0 || steps.some(({ state }) => state === 'RETRY');
}

/** True if it is known from when the task could have run, which is where the tracker starts to measure its wait. */
function hasDueTime({ sentAtMs, eta, steps }: TaskRecord): boolean {
  const etaMs = Date.parse(eta ?? '');
  const tells = ({ state, atMs, isDerived }: TaskStep): boolean =>
    isDerived !== true && (state === 'PENDING' || (state === 'RECEIVED' && atMs <= etaMs));
  return sentAtMs !== undefined || steps.some(tells);
}

type Position = Pick<TaskRecord, 'atMs' | 'id'>;

function latestFirst(a: Position, b: Position): number {
  return b.atMs - a.atMs || (a.id < b.id ? -1 : a.id > b.id ? 1 : 0);
}

/** Returns one page of tasks, newest first. @throws InputError if the cursor is malformed */
export function pageOf<Task extends Position>(
  tasks: readonly Task[],
  limit: number,
  cursor: string | null,
): { tasks: Task[]; nextCursor: string | null } {
  const after = cursor === null ? null : positionOf(cursor);
  const rest = tasks.filter((task) => after === null || latestFirst(after, task) < 0).sort(latestFirst);
  const last = rest.length > limit ? rest[limit - 1] : undefined;
  const nextCursor = last === undefined ? null : `${last.atMs}-${Buffer.from(last.id).toString('base64url')}`;
  return { tasks: rest.slice(0, limit), nextCursor };
}

function positionOf(cursor: string): Position {
  const [, atMs, id] = /^(\d+)-([\w-]+)$/u.exec(cursor) ?? [];
  if (id !== undefined) return { atMs: Number(atMs), id: Buffer.from(id, 'base64url').toString() };
  const message = 'must be the next cursor of the previous page';
  throw new InputError(`${JSON.stringify(cursor)} is not a cursor`, [{ path: 'cursor', message }]);
}

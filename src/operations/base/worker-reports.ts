/**
 * Queries the workers about a task. A task that was acknowledged early has no message in Redis, so only its worker
 * knows about it.
 */
import type { Follower } from '../../protocol/followers.ts';
import { idString } from '../../protocol/typed-ids.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import type { Obstacle } from '../../client/control/obstacles.ts';
import type { Fleet } from './fleet.ts';
import type { Relation } from '../../canvas/unsent-ids.ts';

export interface WorkerReport {
  readonly taskId: string;
  readonly taskName: string | null;
  readonly node: string;
  readonly place: 'running' | 'reserved' | 'scheduled';
  /** What keeps a reserved task from starting. Null if the worker does not say, as Python's do not. */
  readonly obstacle: Obstacle | null;
  readonly groupId: string | null;
  /**
   * Set if the requested task runs after this one: as the body of its chord (`chord`), or in its chain, callbacks or
   * errbacks (`task`). Null if this is the requested task itself, or a member of the requested group.
   */
  readonly relation: Relation | null;
  /** The tasks that this one will cause. Only celeriac workers list them. */
  readonly followers: readonly Follower[];
}

export interface WorkerReports {
  readonly all: readonly WorkerReport[];
  readonly replied: ReadonlySet<string>;
}

const PLACES: ReadonlyMap<unknown, WorkerReport['place']> = new Map([
  ['active', 'running'],
  ['reserved', 'reserved'],
  ['scheduled', 'scheduled'],
] as const);

const OBSTACLE_BY_AWAITS_TOKEN: ReadonlyMap<unknown, Obstacle> = new Map([
  [true, 'token'],
  [false, 'slot'],
] as const);

/**
 * Asks all workers which of the tasks they have. The caller searches Redis itself, so celeriac workers are told not to.
 * @param isDetailed - for a single id. celeriac workers then say what the task waits for, and also list the tasks that
 * precede it in a workflow or belong to the group with that id. Python workers ignore it.
 */
export async function queryTasks(fleet: Fleet, ids: readonly string[], isDetailed = false): Promise<WorkerReports> {
  const args = { ids, ...(isDetailed ? { celeriac_related: true } : { celeriac_local: true }) };
  return reportsIn(ids.length === 0 ? new Map() : await fleet.request('query_task', args));
}

/** Returns the report about a task. If several workers have it, one that runs it counts. */
export function nearestReport(reports: readonly WorkerReport[], id: string): WorkerReport | undefined {
  const own = reports.filter(({ taskId }) => taskId === id);
  return own.find(({ place }) => place === 'running') ?? own[0];
}

/** Returns the ids of the tasks that are running on workers other than celeriac's. */
export async function activeTasks(fleet: Fleet): Promise<string[]> {
  const others = fleet.mailboxes.filter((name) => fleet.mayBePython(name));
  const tasks = workersByTask(await fleet.request('active', { safe: true }, others));
  return tasks.flatMap(([id]) => textOrNull(id) ?? []);
}

/** Converts the replies to `active`, `reserved` or `scheduled` to pairs of task id and node name. */
export function workersByTask(replies: ReadonlyMap<string, unknown>): [id: unknown, node: string][] {
  return [...replies].flatMap(([node, items]) =>
    (Array.isArray(items) ? items : []).filter(isObjectNotArray).map((item): [unknown, string] => {
      const request = isObjectNotArray(item['request']) ? item['request'] : item;
      return [idString(request['id']), node];
    }),
  );
}

function reportsIn(replies: ReadonlyMap<string, unknown>): WorkerReports {
  // A worker that replies with an error has not said that it lacks the tasks.
  const valid = [...replies].filter(([, reply]) => isObjectNotArray(reply) && typeof reply['error'] !== 'string');
  const all = valid.flatMap(([node, reply]) =>
    Object.entries(reply as object).flatMap(([taskId, entry]) => {
      const [state, info] = Array.isArray(entry) ? (entry as unknown[]) : [];
      const place = PLACES.get(state);
      if (place === undefined || !isObjectNotArray(info)) return [];
      const relation = info['relation'] === 'chord' || info['relation'] === 'task' ? info['relation'] : null;
      const [taskName, groupId] = [textOrNull(info['type']), textOrNull(info['group'])];
      const followers = Array.isArray(info['followers']) ? info['followers'].flatMap(followerIn) : [];
      const obstacle = OBSTACLE_BY_AWAITS_TOKEN.get(info['awaits_token']) ?? null;
      return [{ taskId, taskName, node, place, obstacle, groupId, relation, followers } satisfies WorkerReport];
    }),
  );
  return { all, replied: new Set(valid.map(([node]) => node)) };
}

function followerIn(item: unknown): Follower[] {
  const { id, name, after, groupId, bodyOf } = isObjectNotArray(item) ? item : {};
  if (typeof id !== 'string' || id === '' || !Array.isArray(after)) return [];
  const before = after.filter((each): each is string => typeof each === 'string' && each !== '');
  return [{ id, name: textOrNull(name), after: before, groupId: textOrNull(groupId), bodyOf: textOrNull(bodyOf) }];
}

/**
 * Returns the worker that is keeping the task until its ETA, or null. This needs a separate query, because `query_task`
 * omits such tasks before Celery 5.7.
 */
export async function schedulerOf(fleet: Fleet, id: string): Promise<string | null> {
  return workersByTask(await fleet.request('scheduled')).find(([taskId]) => taskId === id)?.[1] ?? null;
}

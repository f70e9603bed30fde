/**
 * Queries the workers about a task. A task that was acknowledged early has no message in Redis, so only its worker
 * knows about it.
 */
import { idString } from '../../protocol/typed-ids.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import type { Fleet } from './fleet.ts';
import type { Relation } from './followers.ts';

export interface WorkerReport {
  readonly taskId: string;
  readonly taskName: string | null;
  readonly node: string;
  readonly place: 'running' | 'reserved' | 'scheduled';
  readonly groupId: string | null;
  /**
   * Set if the requested task runs after this one: as the body of its chord (`chord`), or in its chain, callbacks or
   * errbacks (`task`). Null if this is the requested task itself, or a member of the requested group.
   */
  readonly relation: Relation | null;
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

/**
 * Sends `query_task` to all workers. With `celeriac_related`, celeriac workers also list the tasks that precede `id` in
 * a workflow or belong to the group `id`. Python workers ignore that argument.
 */
export async function queryWorkers(fleet: Fleet, id: string): Promise<WorkerReports> {
  const replies = await fleet.request('query_task', { ids: [id], celeriac_related: true });
  const all = [...replies].flatMap(([node, reply]) =>
    Object.entries(isObjectNotArray(reply) ? reply : {}).flatMap(([taskId, entry]) => {
      const [state, info] = Array.isArray(entry) ? (entry as unknown[]) : [];
      const place = PLACES.get(state);
      if (place === undefined || !isObjectNotArray(info)) return [];
      const relation = info['relation'] === 'chord' || info['relation'] === 'task' ? info['relation'] : null;
      const [taskName, groupId] = [textOrNull(info['type']), textOrNull(info['group'])];
      return [{ taskId, taskName, node, place, groupId, relation } satisfies WorkerReport];
    }),
  );
  return { all, replied: new Set(replies.keys()) };
}

/**
 * Returns the worker that is keeping the task until its ETA, or null. This needs a separate query, because `query_task`
 * omits such tasks before Celery 5.7.
 */
export async function schedulerOf(fleet: Fleet, id: string): Promise<string | null> {
  const isTask = (item: unknown): boolean =>
    isObjectNotArray(item) && isObjectNotArray(item['request']) && idString(item['request']['id']) === id;
  const replies = [...(await fleet.request('scheduled'))];
  return replies.find(([, items]) => Array.isArray(items) && items.some(isTask))?.[0] ?? null;
}

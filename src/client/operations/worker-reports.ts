/** What workers say about a task. A task that was acknowledged early has no message, so only its worker knows it. */
import { idText } from '../../protocol/typed-ids.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import type { Fleet } from './fleet.ts';
import type { Relation } from './followers.ts';

export interface Sighting {
  readonly taskId: string;
  readonly taskName: string | null;
  readonly node: string;
  readonly place: 'running' | 'reserved' | 'scheduled';
  readonly groupId: string | null;
  /** How it leads to the task that was asked for; null if it is that task, or a part of that group. */
  readonly relation: Relation | null;
}

export interface Sightings {
  readonly all: readonly Sighting[];
  readonly answered: ReadonlySet<string>;
}

const PLACES: ReadonlyMap<unknown, Sighting['place']> = new Map([
  ['active', 'running'],
  ['reserved', 'reserved'],
  ['scheduled', 'scheduled'],
] as const);

/** celeriac workers also name their tasks that lead to `id`, or belong to the group `id`. Others ignore that argument. */
export async function askAbout(fleet: Fleet, id: string): Promise<Sightings> {
  const answers = await fleet.ask('query_task', { ids: [id], celeriac_related: true });
  const all = [...answers].flatMap(([node, answer]) =>
    Object.entries(isObjectNotArray(answer) ? answer : {}).flatMap(([taskId, entry]) => {
      const [state, info] = Array.isArray(entry) ? (entry as unknown[]) : [];
      const place = PLACES.get(state);
      if (place === undefined || !isObjectNotArray(info)) return [];
      const relation = info['relation'] === 'chord' || info['relation'] === 'task' ? info['relation'] : null;
      const [taskName, groupId] = [textOrNull(info['type']), textOrNull(info['group'])];
      return [{ taskId, taskName, node, place, groupId, relation } satisfies Sighting];
    }),
  );
  return { all, answered: new Set(answers.keys()) };
}

/** The worker that keeps a task until its ETA. Before Celery 5.7, `query_task` leaves such tasks out. */
export async function schedulerOf(fleet: Fleet, id: string): Promise<string | null> {
  const isIt = (item: unknown): boolean =>
    isObjectNotArray(item) && isObjectNotArray(item['request']) && idText(item['request']['id']) === id;
  const answers = [...(await fleet.ask('scheduled'))];
  return answers.find(([, items]) => Array.isArray(items) && items.some(isIt))?.[0] ?? null;
}

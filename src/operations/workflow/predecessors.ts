/** Finds what an unsent task of a workflow is waiting for: the preceding task or chord, and the task that holds that up. */
import type { Found } from '../../broker/places/place.ts';
import type { SearchOptions } from '../../broker/places/search.ts';
import { blockerOf } from '../../features/admission/unique/uniques.ts';
import type { Fleet } from '../base/fleet.ts';
import type { Past } from '../base/past.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { survey, type Surveyed } from '../state/survey.ts';
import type { Blocker, TaskPlace, WaitsFor } from '../state/task-location.ts';
import { WorkflowSearch } from './workflow-search.ts';

const PLACE_OF_MESSAGE: Readonly<Record<Found['place'], TaskPlace>> = {
  queued: 'queued',
  arriving: 'reserved',
  held: 'reserved',
  parked: 'scheduled',
  limited: 'limited',
  'dead-letter': 'dead-letter',
};

/** Of several tasks that hold a workflow up, one that needs an operator comes first. */
const URGENCY: Readonly<Partial<Record<TaskPlace, number>>> = { 'dead-letter': 3, ended: 3, paused: 2, running: -1 };

export interface Predecessors {
  readonly waitsFor: WaitsFor;
  readonly blockedBy?: Blocker;
}

/**
 * Returns what an unsent task is waiting for, or null if nothing is found.
 * @param id - the id of the task, or the group id of a chord's header
 * @param excerpt - what the history says about this id
 */
export async function predecessorsOf(
  ports: OperationsPorts,
  fleet: Fleet,
  options: SearchOptions,
  id: string,
  excerpt: Past,
): Promise<Predecessors | null> {
  const search = new WorkflowSearch(ports, fleet, options);
  await search.run(id, excerpt);
  const { graph } = search;
  const chord = [...graph.groups].find(([groupId, { bodyIds }]) => groupId === id || bodyIds.has(id));
  // A task that was sent once, and has replaced itself since, no longer waits for its sender.
  const before = [...(graph.nodes.get(id)?.after ?? [])].filter((each) => each !== excerpt.task(id)?.parentId);
  const ids = chord === undefined ? before : graph.partsOf(chord[0]).map((part) => part.id);
  const open = ids.filter((each) => chord?.[1].counted.has(each) !== true);
  const sent = search.awaitedBy(id);
  const { surveyed } = await survey(ports, fleet, [...new Set([...open, ...sent])], options);
  const unfinished = (among: readonly string[]): Promise<Blocker[]> =>
    Promise.all(
      among
        .map((each) => surveyed.get(each) as Surveyed)
        .filter(({ verdict }) => verdict?.state !== 'SUCCESS' && verdict?.state !== 'RESUMED')
        .map((each) => asBlocker(ports, each, graph.nodes.get(each.evidence.id)?.name)),
    );
  const missing = (await unfinished(open)).map(({ taskId, place, state }) => ({ taskId, place, state }));
  missing.sort((a, b) => Number(a.place === 'running') - Number(b.place === 'running'));
  const urgency = ({ place }: Blocker): number => URGENCY[place] ?? 0;
  const [blockedBy] = (await unfinished(sent)).sort((a, b) => urgency(b) - urgency(a));
  const blocked = blockedBy && { blockedBy };
  if (chord === undefined)
    return missing[0] === undefined ? null : { waitsFor: { kind: 'task', taskId: missing[0].taskId }, ...blocked };
  const [groupId, { size, counted }] = chord;
  if (size === null && missing.length === 0) return null;
  const ended = size === null ? ids.length - missing.length : counted.size;
  return { waitsFor: { kind: 'chord', groupId, size, ended, missing }, ...blocked };
}

/** @param name - the task's name according to the workflow */
export async function asBlocker(ports: OperationsPorts, surveyed: Surveyed, name?: string | null): Promise<Blocker> {
  const { id: taskId, stored, task } = surveyed.evidence;
  const taskName = name ?? stored.taskName ?? task?.name ?? null;
  const state = surveyed.verdict?.state ?? null;
  const { isJob, restartedAs } = stored;
  const place = await placeOf(ports, surveyed);
  return { taskId, taskName, place, state, isJob, ...(restartedAs != null && { restartedAs }) };
}

async function placeOf(
  { redis, settings }: OperationsPorts,
  { verdict, evidence: { report, message } }: Surveyed,
): Promise<TaskPlace> {
  if (verdict?.state === 'PAUSED') return 'paused';
  // A task that waits for a unique key is parked like one with an ETA. A worker holds it briefly for each new attempt, and
  // then reports it as scheduled.
  const mayWait = message?.place === 'parked' || message?.place === 'held';
  if (mayWait && (await blockerOf(redis, settings.keys, message)) !== null) return 'limited';
  if (report !== undefined) return report.place;
  if (message !== undefined) return PLACE_OF_MESSAGE[message.place];
  if (verdict?.state === 'STARTED') return 'running';
  return verdict === null || verdict.state === 'LOST' || verdict.state === 'UNKNOWN' ? 'unknown' : 'ended';
}

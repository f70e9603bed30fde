/** Finds what an unsent task of a workflow is waiting for: the preceding task, or the header tasks of its chord. */
import type { Found } from '../../broker/places/place.ts';
import type { SearchOptions } from '../../broker/places/search.ts';
import { blockerOf } from '../../features/admission/unique/uniques.ts';
import type { Fleet } from '../base/fleet.ts';
import type { Past } from '../base/past.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { survey, type Surveyed } from '../state/survey.ts';
import type { TaskPlace, WaitsFor } from '../state/task-location.ts';
import { WorkflowSearch } from './workflow-search.ts';

const PLACE_OF_MESSAGE: Readonly<Record<Found['place'], TaskPlace>> = {
  queued: 'queued',
  arriving: 'reserved',
  held: 'reserved',
  parked: 'scheduled',
  limited: 'limited',
  'dead-letter': 'dead-letter',
};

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
): Promise<WaitsFor | null> {
  const search = new WorkflowSearch(ports, fleet, options);
  await search.run(id, excerpt);
  const { graph } = search;
  const chord = [...graph.groups].find(([groupId, { bodyIds }]) => groupId === id || bodyIds.has(id));
  // A task that was sent once, and has replaced itself since, no longer waits for its sender.
  const before = [...(graph.nodes.get(id)?.after ?? [])].filter((each) => each !== excerpt.task(id)?.parentId);
  const ids = chord === undefined ? before : graph.partsOf(chord[0]).map((part) => part.id);
  const open = ids.filter((each) => chord?.[1].counted.has(each) !== true);
  const { surveyed } = await survey(ports, fleet, open, options);
  const missing = await Promise.all(
    [...surveyed]
      .filter(([, { verdict }]) => verdict?.state !== 'SUCCESS')
      .map(async ([taskId, each]) => ({
        taskId,
        place: await placeOf(ports, each),
        state: each.verdict?.state ?? null,
      })),
  );
  missing.sort((a, b) => Number(a.place === 'running') - Number(b.place === 'running'));
  if (chord === undefined) return missing[0] === undefined ? null : { kind: 'task', taskId: missing[0].taskId };
  const [groupId, { size, counted }] = chord;
  if (size === null && missing.length === 0) return null;
  return { kind: 'chord', groupId, size, ended: size === null ? ids.length - missing.length : counted.size, missing };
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

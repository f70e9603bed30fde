/** Finds what an unsent task of a workflow is waiting for: the preceding task, or the header tasks of its chord. */
import type { Found } from '../../broker/places/place.ts';
import type { Places } from '../../broker/places/places.ts';
import type { SearchOptions } from '../../broker/places/search.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import type { Fleet } from './fleet.ts';
import { base64Forms, embedOf, relationTo } from './followers.ts';
import type { OperationsPorts } from './ports.ts';
import { queryWorkers, type WorkerReport } from './worker-reports.ts';
import type { TaskPlace, WaitsFor } from './task-location.ts';

export interface PredecessorPorts extends OperationsPorts {
  readonly places: Places;
  readonly fleet: Fleet;
  readonly search: SearchOptions;
}

type Predecessor = Pick<WorkerReport, 'taskId' | 'groupId' | 'relation'>;

const PLACE_OF_PART: Readonly<Record<Found['place'], TaskPlace>> = {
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
 */
export async function predecessorsOf(
  ports: PredecessorPorts,
  id: string,
  reports: readonly WorkerReport[],
): Promise<WaitsFor | null> {
  if ((await chordSize(ports, id)) !== null) return chordOf(ports, id);
  const before = reports.find(({ relation }) => relation !== null) ?? (await messageBefore(ports, id));
  if (before === null) return null;
  if (before.relation === 'chord' && before.groupId !== null) return chordOf(ports, before.groupId);
  return { kind: 'task', taskId: before.taskId };
}

/**
 * Searches Redis for a message whose chain, chord, callbacks or errbacks contain the task `id`. Compressed bodies are
 * not searched.
 */
async function messageBefore({ places, search, config }: PredecessorPorts, id: string): Promise<Predecessor | null> {
  for await (const { place, taskId, envelope } of places.scan({ ...search, containing: base64Forms(id) })) {
    if (place === 'dead-letter' || taskId === null) continue;
    const embed = await embedOf(envelope, config);
    const relation = embed === null ? null : relationTo(id, embed);
    if (relation !== null) return { taskId, relation, groupId: textOrNull(envelope.headers['group']) };
  }
  return null;
}

async function chordOf(ports: PredecessorPorts, groupId: string): Promise<WaitsFor> {
  const { places, fleet, search, backend } = ports;
  const parts = new Map<string, TaskPlace>();
  for await (const { place, taskId, envelope } of places.scan({ ...search, containing: [groupId] })) {
    if (taskId !== null && envelope.headers['group'] === groupId && !parts.has(taskId))
      parts.set(taskId, PLACE_OF_PART[place]);
  }
  for (const { taskId, place, groupId: group } of (await queryWorkers(fleet, groupId)).all)
    if (group === groupId) parts.set(taskId, place);
  const size = await chordSize(ports, groupId);
  const ended = size === null ? [] : await (await backend()).chords.read(groupId);
  for (const { taskId } of ended) parts.delete(taskId);
  const missing = [...parts].map(([taskId, place]) => ({ taskId, place }));
  return { kind: 'chord', groupId, size, ended: ended.length, missing };
}

async function chordSize({ backend }: PredecessorPorts, groupId: string): Promise<number | null> {
  const { isEnabled, chords } = await backend();
  return isEnabled ? chords.size(groupId) : null;
}

/** Finds the children that need a `keepOrder` permit or a unique key which is kept by the tasks that wait for them. */
import type { Found } from '../../../broker/places/place.ts';
import { Places } from '../../../broker/places/places.ts';
import { retainedPermits } from '../../../features/admission/limits/holders.ts';
import { waitPositionOf } from '../../../features/admission/limits/wait-position.ts';
import { blockerOf } from '../../../features/admission/unique/uniques.ts';
import { OPEN_STATES, type TaskRecord } from '../../../features/history/record.ts';
import { isChildId } from '../../../protocol/child-ids.ts';
import { Fleet, type FleetPorts } from '../../base/fleet.ts';
import type { BlockedCall } from '../symptoms.ts';
import { THRESHOLDS } from '../thresholds.ts';

/** Each child costs a few commands. */
const MAX_CHILDREN = 20;

interface Child {
  readonly task: TaskRecord;
  /** The unfinished tasks that wait for it, directly or through others. */
  readonly callers: readonly TaskRecord[];
}

/** Takes no command unless a child has not started for long. */
export async function readBlockedCalls(ports: FleetPorts, tasks: readonly TaskRecord[]): Promise<BlockedCall[]> {
  const { redis, settings } = ports;
  const late = tasks.filter(
    ({ id, state, atMs }) =>
      (state === 'PENDING' || state === 'RECEIVED') && isChildId(id) && Date.now() - atMs >= THRESHOLDS.stallMs,
  );
  if (late.length === 0) return [];
  const byId = new Map(tasks.map((task) => [task.id, task]));
  const retained = await retainedPermits(redis, settings.keys);
  // A unique key begins with the name of its task.
  const suspects = late
    .map((task) => ({ task, callers: callersOf(task, byId) }))
    .filter(({ task, callers }) => callers.some(({ id, name }) => retained.has(id) || name === task.name))
    .sort((a, b) => a.task.atMs - b.task.atMs)
    .slice(0, MAX_CHILDREN);
  if (suspects.length === 0) return [];
  const mayBeUnique = suspects.some(({ task, callers }) => callers.some(({ name }) => name === task.name));
  const { found } = await new Places(redis, settings).find(
    suspects.map(({ task }) => task.id),
    { queues: (await Fleet.open(ports)).knownQueues, places: mayBeUnique ? ['limited', 'parked'] : ['limited'] },
  );
  const reading = suspects.map(async (child) => {
    const message = found.find(({ taskId }) => taskId === child.task.id);
    const need = message && (await needOf(ports, message));
    return need === undefined ? [] : [{ ...child, ...need }];
  });
  return deadlocked((await Promise.all(reading)).flat()).map(({ task: { id, name = 'unknown', atMs }, needs }) => ({
    ...{ id, name, needs },
    sinceMs: atMs,
  }));
}

function callersOf(child: TaskRecord, byId: ReadonlyMap<string, TaskRecord>): TaskRecord[] {
  const line = new Set([child]);
  for (const { id, parentId = '' } of line) {
    const parent = isChildId(id) ? byId.get(parentId) : undefined;
    if (parent !== undefined && OPEN_STATES.has(parent.state)) line.add(parent);
  }
  return [...line].slice(1);
}

type Need = Pick<BlockedCall, 'needs'> & { readonly holders: readonly (string | null)[] };

/** Returns the tasks of which one must end before the message can start, if all of them are known. */
async function needOf({ redis, settings: { keys } }: FleetPorts, message: Found): Promise<Need | undefined> {
  if (message.place === 'parked') {
    const blocker = await blockerOf(redis, keys, message);
    return blocker === null ? undefined : { needs: 'unique key', holders: [blocker.holder] };
  }
  const limit = message.place === 'limited' ? await waitPositionOf(redis, keys, message.queue, message.field) : null;
  if (limit?.concurrency == null || limit.holders.length < Math.max(limit.concurrency, limit.running + limit.reserved))
    return undefined;
  return { needs: 'keepOrder permit', holders: limit.holders.map(({ taskId }) => taskId) };
}

/** Keeps the children whose holders all wait for one of those that are kept. */
function deadlocked<T extends Child & Need>(children: readonly T[]): readonly T[] {
  const waiting = new Set<string | null>(children.flatMap(({ callers }) => callers.map(({ id }) => id)));
  const kept = children.filter(({ holders }) => holders.every((id) => waiting.has(id)));
  return kept.length === children.length ? kept : deadlocked(kept);
}

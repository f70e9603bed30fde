/** Checks whether a task that seems to wait for a slot is in a queue that has stalled. */
import type { Fleet, FleetPorts } from '../base/fleet.ts';
import { deriveConditions } from '../health/derive.ts';
import { readBacklogs } from '../health/reading/backlogs.ts';
import { readBroker } from '../health/reading/server.ts';
import type { Facts } from '../state/task-location.ts';

/** Returns the condition that holds the task up, with its next step, or null if there is none. */
export async function stallAdvice(ports: FleetPorts, fleet: Fleet, facts: Facts): Promise<string | null> {
  const { place, queue, waitsFor, willBeDiscarded } = facts;
  if (place !== 'queued' || queue === null || waitsFor?.kind !== 'slot' || willBeDiscarded !== null) return null;
  const broker = await readBroker(ports.redis, ports.settings.keys);
  const backlogs = broker.refusal === null ? await readBacklogs(ports, fleet, [queue]) : [];
  const conditions = deriveConditions({ nowMs: Date.now(), servers: [broker], backlogs });
  // Workers that confirm that they are busy go on taking tasks from a full Redis.
  if (broker.refusal !== null) return waitsFor.isUnconfirmed === true ? (conditions[0]?.text ?? null) : null;
  const own = conditions.find(
    ({ kind, counts }) => kind !== 'unconsumed-queue' && counts?.[0]?.filter?.['queue'] === queue,
  );
  if (own !== undefined) return own.text;
  const free = backlogs[0]?.consumers.find(({ state }) => state === 'free');
  return free === undefined || waitsFor.isUnconfirmed !== true
    ? null
    : `${free.name} has a free slot. Ask again in a moment`;
}

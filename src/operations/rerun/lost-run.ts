/**
 * Finds out whether a task's worker died with it. All sources are asked again, because the history may be seconds old,
 * and a task that still runs or waits must not be sent twice.
 */
import { requeueHeld } from '../../broker/places/requeue-held.ts';
import { Fleet } from '../base/fleet.ts';
import { timeIn } from '../base/message-times.ts';
import { openRunOf } from '../state/liveness.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { Survey } from '../state/evidence.ts';

export type LostRun =
  /** The task was acknowledged early, so its message is gone. */
  | { readonly kind: 'lost' }
  /** The dead worker still holds the message. `requeue` returns false if that has changed. */
  | {
      readonly kind: 'held';
      readonly taskName: string;
      readonly isDue: boolean;
      readonly requeue: () => Promise<boolean>;
    };

const REPLY_SECONDS = 1;
const MAX_MESSAGES = 100_000;

/** Returns null unless it is known that the task's worker died, and that no other worker or queue has the task. */
export async function lostRunOf(ports: OperationsPorts, id: string): Promise<LostRun | null> {
  const fleet = await Fleet.open(ports, REPLY_SECONDS);
  const surveyed = await new Survey(ports, fleet, MAX_MESSAGES, await fleet.allQueues()).of([id]);
  const { verdict, evidence } = surveyed.get(id) ?? {};
  if (evidence === undefined) return null;
  const { message, stored, past } = evidence;
  if (verdict?.state === 'LOST') return { kind: 'lost' };
  // A held message is PENDING only if its worker is dead.
  if (verdict?.state !== 'PENDING' || message?.place !== 'held' || message.taskName === null) return null;
  // Redis does not say which Python worker holds a message. One that was taken after the death has another holder.
  const left = openRunOf(past.task(id), stored.startedBy, evidence)?.left;
  if (message.instance === null && message.since * 1000 > (left?.byMs ?? 0)) return null;
  const isDue = (timeIn(message, 'eta')?.getTime() ?? 0) <= Date.now();
  return {
    kind: 'held',
    taskName: message.taskName,
    isDue,
    requeue: () => requeueHeld(ports.redis, ports.settings, message),
  };
}

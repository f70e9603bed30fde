/**
 * Finds out whether a task's worker died with it. All sources are asked again, because the history may be seconds old,
 * and a task that still runs or waits must not be sent twice.
 */
import { requeueHeld } from '../../broker/places/requeue-held.ts';
import { Fleet } from '../base/fleet.ts';
import { timeIn } from '../base/message-times.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { survey } from '../state/survey.ts';

export type LostRun =
  /** The task has failed, and has not been sent since. */
  | { readonly kind: 'failed' }
  /** The task was acknowledged early, so its message is gone. */
  | { readonly kind: 'lost' }
  /** The dead worker still holds the message. `requeue` returns false if that has changed. */
  | {
      readonly kind: 'held';
      readonly taskName: string;
      readonly headers: Readonly<Record<string, unknown>>;
      readonly isDue: boolean;
      readonly requeue: () => Promise<boolean>;
    };

/** Returns null unless it is known that the task has failed or its worker died, and that no other worker or queue has the task. */
export async function lostRunOf(ports: OperationsPorts, id: string): Promise<LostRun | null> {
  const fleet = await Fleet.open(ports);
  const { surveyed } = await survey(ports, fleet, [id], { queues: await fleet.allQueues() });
  const { verdict, evidence } = surveyed.get(id) ?? {};
  if (evidence === undefined) return null;
  const { message, run } = evidence;
  if (verdict?.state === 'LOST') return { kind: 'lost' };
  if (verdict?.state === 'FAILURE') return { kind: 'failed' };
  // A held message is PENDING only if its worker is dead.
  if (verdict?.state !== 'PENDING' || message?.place !== 'held' || message.taskName === null) return null;
  // Redis does not say which Python worker holds a message. One that was taken after the death has another holder.
  if (message.instance === null && message.since * 1000 > (run?.left?.byMs ?? 0)) return null;
  const isDue = (timeIn(message, 'eta')?.getTime() ?? 0) <= Date.now();
  return {
    kind: 'held',
    taskName: message.taskName,
    headers: message.envelope.headers,
    isDue,
    requeue: () => requeueHeld(ports.redis, ports.settings, message),
  };
}

/** The last step of finishing a task: acknowledging or requeuing its message. */
import type { Crashes } from '../../protocol/crashes.ts';
import type { Request } from '../request/request.ts';
import type { SettlementPorts } from './ports.ts';

/**
 * Acknowledges, drops or requeues a late-ack message. Does nothing if the message is already acknowledged. `drop`
 * rejects it without a requeue, which on Redis is the same as an ack.
 *
 * @param crashes - the updated crash record for a requeued message. Default: the record is unchanged.
 */
export async function endHold(
  request: Request,
  action: 'ack' | 'drop' | 'requeue',
  { events }: SettlementPorts,
  crashes?: Crashes,
): Promise<void> {
  if (!request.takeAck()) return;
  // Monitors show a task's last event, which must come from the worker that has the message now.
  if (action !== 'ack' && !request.isFenced) events.rejected(request, action === 'requeue');
  await (action === 'requeue' ? request.delivery.requeue(crashes) : request.delivery.ack());
}

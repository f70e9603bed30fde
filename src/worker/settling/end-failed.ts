/** Disposes of the message of a task that has failed permanently. */
import { newDeliveryTag } from '../../broker/base/delivery-tag.ts';
import { changeCrashes } from '../../protocol/crashes.ts';
import { exceptionRepr, type WireException } from '../../protocol/exceptions.ts';
import { asFirstAttempt } from '../../protocol/first-attempt.ts';
import { readdress } from '../../protocol/readdress.ts';
import type { Request } from '../request/request.ts';
import { endHold } from './end-hold.ts';
import type { SettlementPorts } from './ports.ts';

/** Maximum length of the error stored with a dead letter. The task result contains the full error. */
const MAX_REASON_LENGTH = 1000;

/**
 * Acknowledges or drops a failed task's message, or keeps it as a dead letter. It becomes a dead letter if the task has
 * a dead-letter queue (even after an early ack) or has crashed its process too many times.
 */
export async function endFailed(
  request: Request,
  action: 'ack' | 'drop',
  exception: WireException,
  ports: SettlementPorts,
  traceback: string | null = null,
): Promise<void> {
  const { delivery, type } = request;
  const isDeadLetter = type.deadLetterQueue !== null || request.isPoison;
  // Add the task to the failure history in Redis, from which it can be run again. The write is not awaited: it uses the
  // same connection as the ack below, so Redis still stores it before the message is removed.
  ports.recordFailure?.(request, exceptionRepr(exception), isDeadLetter ? null : firstAttemptOf(request), traceback);
  if (!isDeadLetter) return endHold(request, action, ports);
  const isHeld = request.takeAck();
  if (isHeld && action === 'drop') ports.events.rejected(request, false);
  await delivery.deadLetterFailed({
    message: firstAttemptOf(request),
    queue: delivery.queue,
    reason: exceptionRepr(exception).slice(0, MAX_REASON_LENGTH),
    deadLetterQueue: type.deadLetterQueue,
  });
}

function firstAttemptOf({ crashes, isRevoked, delivery }: Request): string {
  // A revoke sticks to a delivery tag (broker/control/queued-revokes.ts), and must not drop a later run of the message.
  const raw = isRevoked ? readdress(delivery.raw, newDeliveryTag(), new Map()) : delivery.raw;
  return asFirstAttempt(crashes === null ? raw : changeCrashes(raw, () => null));
}

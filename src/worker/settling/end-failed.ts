/** Stores the permanent failure of a task, and disposes of its message, in a way that lets the task be rerun. */
import { newDeliveryTag } from '../../broker/base/delivery-tag.ts';
import { changeCrashes } from '../../protocol/crashes.ts';
import { exceptionRepr, type WireException } from '../../protocol/exceptions.ts';
import { asFirstAttempt } from '../../protocol/first-attempt.ts';
import { readdress } from '../../protocol/readdress.ts';
import type { Request } from '../request/request.ts';
import { endHold } from './end-hold.ts';
import type { Failure } from './failure-value.ts';
import type { SettlementPorts } from './ports.ts';
import { storeFailure } from './store.ts';

/** Maximum length of the error stored with a dead letter. The task result contains the full error. */
const MAX_REASON_LENGTH = 1000;

/** Stores a failure after which the task is neither retried nor redelivered, and adds it to the failure history. */
export function storeFinalFailure(request: Request, failure: Failure, ports: SettlementPorts): Promise<void> {
  return keepForRerun(request, failure, ports, () => storeFailure(request, failure, ports));
}

/** Calls `store`, which makes a failure visible, and adds the failure to the history. A rerun waits for both. */
export async function keepForRerun(
  request: Request,
  { exception, traceback }: Failure,
  { rerunDelay, recordFailure }: SettlementPorts,
  store: () => Promise<void>,
): Promise<void> {
  await rerunDelay?.begin(request.delivery, request.id);
  await store();
  const message = isDeadLetter(request) ? null : firstAttemptOf(request);
  // The write is not awaited: it uses the same connection as the ack, so Redis stores it before the message is removed.
  const recording = recordFailure?.(request, exceptionRepr(exception), message, traceback);
  if (recording !== undefined) rerunDelay?.include(request.delivery, recording);
}

/**
 * Acknowledges or drops a failed task's message, or keeps it as a dead letter. It becomes a dead letter if the task has
 * a dead-letter queue (even after an early ack) or has crashed its process too many times.
 */
export async function endFailed(
  request: Request,
  action: 'ack' | 'drop',
  exception: WireException,
  ports: SettlementPorts,
): Promise<void> {
  const { delivery, type } = request;
  if (!isDeadLetter(request)) return endHold(request, action, ports);
  const isHeld = request.takeAck();
  if (isHeld && action === 'drop') ports.events.rejected(request, false);
  await delivery.deadLetterFailed({
    message: firstAttemptOf(request),
    queue: delivery.queue,
    reason: exceptionRepr(exception).slice(0, MAX_REASON_LENGTH),
    deadLetterQueue: type.deadLetterQueue,
  });
}

/** A duplicate that shares another task's failure has not run, so only that task becomes a dead letter. */
function isDeadLetter({ type, isPoison, end }: Request): boolean {
  return (type.deadLetterQueue !== null && end?.kind !== 'joined') || isPoison;
}

function firstAttemptOf({ crashes, isRevoked, delivery }: Request): string {
  // A revoke sticks to a delivery tag (broker/control/queued-revokes.ts), and must not drop a later run of the message.
  const raw = isRevoked ? readdress(delivery.raw, newDeliveryTag(), new Map()) : delivery.raw;
  return asFirstAttempt(crashes === null ? raw : changeCrashes(raw, () => null));
}

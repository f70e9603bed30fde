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
export const MAX_REASON_LENGTH = 1000;

/**
 * Stores a failure after which the task is neither retried nor redelivered.
 * @param store - the write that makes the failure visible
 */
export async function storeFinalFailure(
  request: Request,
  failure: Failure,
  ports: SettlementPorts,
  store = (): Promise<void> => storeFailure(request, failure, ports),
): Promise<void> {
  for (const feature of ports.features.all) await feature.failing?.(request.delivery, request.id);
  await store();
  for (const feature of ports.features.all) feature.failed?.(request, failure);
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
export function isDeadLetter({ type, isPoison, end }: Request): boolean {
  return (type.deadLetterQueue !== null && end?.kind !== 'joined') || isPoison;
}

/** Returns the request's raw message, reset so that it can be run again. */
export function firstAttemptOf({ crashes, isRevoked, delivery }: Request): string {
  // A revoke sticks to a delivery tag (broker/control/queued-revokes.ts), and must not drop a later run of the message.
  const raw = isRevoked ? readdress(delivery.raw, newDeliveryTag(), new Map()) : delivery.raw;
  return asFirstAttempt(crashes === null ? raw : changeCrashes(raw, () => null));
}

/** Finishes a successful task that has callbacks, continues a chain or is part of a chord. */
import { isFollowed } from '../../canvas/follow-ups/followers.ts';
import { BrokerConnectionError } from '../../errors.ts';
import { exceptionRepr, toWireException } from '../../protocol/exceptions.ts';
import type { SuccessOutcome } from '../../tasks/outcome/outcome.ts';
import { FENCED } from '../request/end.ts';
import type { Request } from '../request/request.ts';
import { endHold } from './end-hold.ts';
import { fail } from './failure.ts';
import { failureOf } from './failure-value.ts';
import type { SettlementPorts } from './ports.ts';
import { storeState } from './store.ts';

/**
 * Sends the follow-up tasks first, so that the stored result lists them as children. Returns false if sending failed
 * and the request was failed or requeued instead, or if another worker has failed it.
 */
export async function succeedInCanvas(
  request: Request,
  { value, children }: SuccessOutcome,
  ports: SettlementPorts,
): Promise<boolean> {
  const { followUps } = ports;
  let all = children;
  if (isFollowed(request.body.embed)) {
    try {
      all = await followUps.sendFollowUps(request, value, children);
      request.hasLeftTrace = true;
    } catch (error) {
      if (await mayEnd(request)) await handleFollowUpError(request, error, ports);
      return false;
    }
    if (!(await mayEnd(request))) return false;
  }
  await storeState(request, { state: 'SUCCESS', result: value, children: all }, ports);
  if (request.body.embed.chord !== null) await followUps.count(request, 'SUCCESS', value, all);
  return true;
}

/** Deletes the run's record, unless a follow-up has done that. Returns false if its outcome must be dropped. */
async function mayEnd(request: Request): Promise<boolean> {
  if ((await request.endRecord?.()) !== false) return true;
  request.end = FENCED;
  return false;
}

/**
 * Handles follow-up tasks that could not be sent. After a broker connection error, an unacknowledged task is requeued.
 * Otherwise the task fails, as in Celery.
 */
async function handleFollowUpError(request: Request, error: unknown, ports: SettlementPorts): Promise<void> {
  if (!(error instanceof BrokerConnectionError) || request.isAcknowledged) {
    return fail(request, failureOf(error), ports, { kind: 'failure', error });
  }
  await endHold(request, 'requeue', ports);
  const text = exceptionRepr(toWireException(error));
  ports.logger.error(
    `Task ${request.name}[${request.id}] was requeued: its follow-up tasks could not be sent: ${text}`,
    request.logFields,
  );
}

/**
 * Disposes of the message of a task whose settlement has thrown, as when Redis refuses its result for a reason that is
 * not known to be temporary. Differs from Celery, which acknowledges the message, so that the task leaves no trace.
 */
import { exceptionRepr, type WireException } from '../../protocol/exceptions.ts';
import { cutText } from '../../util/values/cut-text.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import type { RequestOutcome } from '../request/end.ts';
import type { Request } from '../request/request.ts';
import { endFailed, isDeadLetter, MAX_REASON_LENGTH } from './end-failed.ts';
import { endHold } from './end-hold.ts';
import type { SettlementPorts } from './ports.ts';

/** Keeps the message as a dead letter if nothing else is left of the task, and otherwise drops it. */
export async function endUnstored(
  request: Request,
  outcome: RequestOutcome,
  exception: WireException,
  ports: SettlementPorts,
): Promise<void> {
  if (!needsMessage(request, outcome)) return endHold(request, 'drop', ports);
  const label = `Task ${request.name}[${request.id}]: its outcome is not stored`;
  try {
    if (isDeadLetter(request)) await endFailed(request, 'drop', exception, ports);
    else if (request.takeAck()) {
      ports.events.rejected(request, false);
      const reason = `its outcome could not be stored: ${exceptionRepr(exception)}`;
      await request.delivery.deadLetter(cutText(reason, MAX_REASON_LENGTH));
    }
    ports.logger.error(`${label}. The message is kept as a dead letter: celeriac dead-letter list`, request.logFields);
  } catch (error) {
    ports.logger.error(
      `${label}, and neither is a dead letter (${errorMessage(error)}). The message stays unacknowledged, and runs ` +
        'again when this worker has stopped',
      request.logFields,
    );
  }
}

function needsMessage(
  { isAcknowledged, hasLeftTrace, acksLate, delivery }: Request,
  { kind }: RequestOutcome,
): boolean {
  if (isAcknowledged || hasLeftTrace || delivery.isSettled) return false;
  // An ignored task has no outcome, and may have sent its replacement. A discarded one is unacknowledged in any case.
  return kind !== 'ignored' && (acksLate || kind !== 'discarded');
}

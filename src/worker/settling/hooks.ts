/** What follows when a hook of the task, called after the run, throws. */
import { exceptionRepr } from '../../protocol/exceptions.ts';
import { hasEnd, type Ending } from '../../tasks/hooks.ts';
import type { SuccessOutcome } from '../../tasks/outcome/outcome.ts';
import type { Request } from '../request/request.ts';
import { endFailed } from './end-failed.ts';
import { endHold } from './end-hold.ts';
import { toWire, type Failure } from './failure-value.ts';
import type { SettlementPorts } from './ports.ts';
import { storeFailure } from './store.ts';
import { tellFailure } from './log-outcome.ts';

/**
 * Calls the hooks. True: one threw, and the request has been settled as failed by it. A stored SUCCESS stays; any other
 * stored state becomes FAILURE. Celery: the outermost `except` of trace_task, app/trace.py.
 */
export async function failsByHook(
  request: Request,
  ending: SuccessOutcome | Ending,
  ports: SettlementPorts,
): Promise<boolean> {
  if (!hasEnd(request.type.definition)) return false;
  const { finish, logger } = ports;
  const failure = await finish(request, ending);
  if (failure === null) return false;
  const stored: Failure = { ...failure, exception: toWire(failure.exception) };
  await storeFailure(request, { exception: stored.exception, traceback: stored.traceback }, ports);
  const second = await finish(request, { kind: 'hook-failure' });
  const verb = request.type.acksOnFailure ? 'ack' : 'drop';
  // After a success its result stands, and after a retry the next attempt is on its way.
  if (ending.kind === 'failure') await endFailed(request, verb, stored.exception, ports);
  else await endHold(request, verb, ports);
  tellFailure(request, stored, ports);
  if (second !== null) {
    const text = exceptionRepr(toWire(second.exception));
    logger.error(
      `Task ${request.name}[${request.id}]: its onFailure raised ${text} when told of that\n${second.traceback ?? ''}`,
      request.logFields,
    );
  }
  return true;
}

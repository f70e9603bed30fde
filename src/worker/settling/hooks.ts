/** Runs a task's post-run hooks and handles errors that they throw. */
import { cutMessage, cutStack } from '../../log/cut-error.ts';
import { exceptionRepr } from '../../protocol/exceptions.ts';
import { needsEndCallbacks, type Ending } from '../../tasks/hooks.ts';
import type { SuccessOutcome } from '../../tasks/outcome/outcome.ts';
import type { Request } from '../request/request.ts';
import { endFailed } from './end-failed.ts';
import { endHold } from './end-hold.ts';
import { toWire, type Failure } from './failure-value.ts';
import type { SettlementPorts } from './ports.ts';
import { storeFailure } from './store.ts';
import { reportFailure } from './log-outcome.ts';

/**
 * Calls the task's hooks. Returns true if a hook threw, in which case the task has already been finished as failed: a
 * stored SUCCESS is kept, and any other stored state becomes FAILURE. Celery: the outermost `except` in trace_task,
 * app/trace.py.
 */
export async function runHooksOrFail(
  request: Request,
  ending: SuccessOutcome | Ending,
  ports: SettlementPorts,
): Promise<boolean> {
  if (!needsEndCallbacks(request.type.definition)) return false;
  const { finish, logger } = ports;
  const failure = await finish(request, ending);
  if (failure === null) return false;
  const stored: Failure = { ...failure, exception: toWire(failure.exception) };
  await storeFailure(request, { exception: stored.exception, traceback: stored.traceback }, ports);
  const second = await finish(request, { kind: 'hook-failure' });
  const action = request.type.acksOnFailure ? 'ack' : 'drop';
  // If the task itself failed, dispose of its message as for any failure, which may keep it as a dead letter to be run
  // again later. If only a hook threw, just remove the message: the task has succeeded or its retry is already sent, so
  // it must not be run again.
  if (ending.kind === 'failure') await endFailed(request, action, stored.exception, ports);
  else await endHold(request, action, ports);
  reportFailure(request, stored, ports);
  if (second !== null) {
    const text = exceptionRepr(toWire(second.exception));
    logger.error(
      `Task ${request.name}[${request.id}]: its onFailure raised ${cutMessage(text)} while handling that error\n${cutStack(second.traceback ?? '')}`,
      request.logFields,
    );
  }
  return true;
}

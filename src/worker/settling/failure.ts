/**
 * Finishes a task as FAILURE: the handler threw, its result is not serializable, or its follow-up tasks could not be
 * sent.
 */
import type { Ending } from '../../tasks/hooks.ts';
import type { Request } from '../request/request.ts';
import { endFailed, storeFinalFailure } from './end-failed.ts';
import type { Failure } from './failure-value.ts';
import { runHooksOrFail } from './hooks.ts';
import type { SettlementPorts } from './ports.ts';
import { logFailure, reportFailure } from './log-outcome.ts';

/** @param ending - the outcome that is passed to the task's hooks, such as `onFailure`. */
export async function fail(
  request: Request,
  failure: Failure,
  ports: SettlementPorts,
  ending: Ending = { kind: 'failure' },
): Promise<void> {
  if ('error' in ending) request.lateError = ending.error;
  await storeFinalFailure(request, failure, ports);
  // The error of a hook is stored instead of this one, so monitors get only that.
  if (await runHooksOrFail(request, ending, ports)) {
    logFailure(request, failure, ports);
    return;
  }
  await endFailed(request, request.type.acksOnFailure ? 'ack' : 'drop', failure.exception, ports);
  reportFailure(request, failure, ports);
}

/**
 * Converts a task's outcome to the status reported to instrumentation such as Sentry. It includes an error only if the
 * run could not report that error itself.
 */
import { TimeLimitExceeded } from '../../errors.ts';
import { PythonError } from '../../protocol/exceptions.ts';
import type { Settled } from '../../tasks/tracing/instrument.ts';
import type { RequestOutcome } from '../request/end.ts';
import type { Request } from '../request/request.ts';
import { workerLost } from './terminated.ts';
import { poisonError } from './poison.ts';

export function settledOf({ lateError, startedAt }: Request, end: RequestOutcome, maxCrashes: number): Settled {
  if (lateError instanceof Error) return { status: 'failed', error: lateError };
  const settled = statusOf(end, maxCrashes);
  if (settled.error === undefined) return settled;
  return { ...settled, unreported: { kind: end.kind, startedAtMs: startedAt === null ? null : startedAt * 1000 } };
}

function statusOf(end: RequestOutcome, maxCrashes: number): Settled {
  switch (end.kind) {
    case 'success':
      return { status: 'succeeded' };
    case 'retry':
      return { status: 'failed' };
    case 'rejected':
      return { status: end.requeue ? 'other' : 'failed' };
    case 'failure': {
      // Include the error only if instrumentation such as Sentry has yet to see it. `trace` is set if the run was
      // instrumented, and the error was then reported when the handler threw. A failure that the pool creates, such as
      // for an exceeded memory limit, has no `trace`. Errors listed in `throws` are left out.
      if (end.trace !== undefined || end.isExpected) return { status: 'failed' };
      const { excType, excArgs, excModule: module } = end.exception;
      return { status: 'failed', error: new PythonError(excType, excArgs, { module }) };
    }
    case 'timeout':
      if (end.trace !== undefined) return { status: 'failed' };
      return { status: 'failed', error: new TimeLimitExceeded(end.limitSeconds) };
    case 'lost':
      return { status: 'failed', error: workerLost(end) };
    case 'poison':
      return { status: 'failed', error: poisonError(end.crashes, maxCrashes) };
    case 'refused':
      return { status: 'failed', error: end.error };
    case 'joined':
      return { status: end.outcome.status === 'SUCCESS' ? 'succeeded' : 'failed' };
    case 'suspended':
    case 'ignored':
    case 'paused':
    case 'revoked':
    case 'discarded':
      return { status: 'other' };
  }
}

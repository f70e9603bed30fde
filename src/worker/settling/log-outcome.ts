/** Says in the log and to monitors how a run ended; both show the same text. */
import { HIDDEN, sentences, type LogFields } from '../../log.ts';
import { DESCRIBED, rebuiltError } from '../../log/normalize-args.ts';
import { exceptionRepr, PythonError, type WireException } from '../../protocol/exceptions.ts';
import { saferepr } from '../../protocol/values/saferepr.ts';
import type { SuccessOutcome } from '../../tasks/outcome/outcome.ts';
import type { Request } from '../request/request.ts';
import type { Failure } from './failure-value.ts';
import type { SettlementPorts } from './ports.ts';

export function tellSuccess(request: Request, outcome: SuccessOutcome, ports: SettlementPorts): void {
  const { logger, events } = ports;
  const isWanted = events.isWanted(request.type);
  const isLogged = logger.isEnabled('info');
  if (!isWanted && !isLogged) return;
  const result = shown(request, outcome, ports);
  if (isWanted) events.succeeded(request, result, outcome.runtimeSeconds);
  if (isLogged)
    logger.info(sentences.taskSucceeded(request.name, request.id, outcome.runtimeSeconds, result), request.logFields);
}

export function tellFailure(
  request: Request,
  { exception, traceback, isExpected }: Failure,
  { logger, events }: SettlementPorts,
): void {
  const text = exceptionRepr(exception);
  events.failed(request, text, traceback);
  if (isExpected) logger.info(sentences.taskFailedExpectedly(request.name, request.id, text), request.logFields);
  else
    logger.error(
      sentences.taskFailed(request.name, request.id, text, traceback),
      failureFields(request, exception, traceback),
    );
}

/** The fields of the log line of a failure. */
export function failureFields(request: Request, exception: WireException, traceback: string | null = null): LogFields {
  const { name, message } = new PythonError(exception.exc_type, exception.exc_message);
  return { ...request.logFields, [DESCRIBED]: rebuiltError(name, message, traceback) };
}

function shown({ type }: Request, outcome: SuccessOutcome, { hidesArguments }: SettlementPorts): string {
  return hidesArguments ? HIDDEN : (outcome.shown ?? resultRepr(outcome.value, type.resultreprMaxsize));
}

/** Celery: Task.resultrepr_maxsize. Results that are not stored may be anything. */
function resultRepr(value: unknown, maxLength: number | undefined): string {
  try {
    return saferepr(value, maxLength);
  } catch {
    return `<${typeof value}>`;
  }
}

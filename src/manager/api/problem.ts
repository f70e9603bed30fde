/** Maps errors to HTTP status codes and RFC 9457 problem documents, and provides the final Express error handler. */
import type { ErrorRequestHandler, Response } from 'express';
import {
  CeleriacError,
  ConfigError,
  DecodeError,
  EncodeError,
  ForbiddenError,
  InputError,
  JobConflictError,
  JobNotFoundError,
  RedisReplyError,
  UnauthenticatedError,
} from '../../errors.ts';
import type { Logger } from '../../log.ts';
import { isOutage } from '../../redis/base/classify-error.ts';
import { withoutCommands } from '../../util/values/command-advice.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { ProblemDocument } from './documents.ts';
import { outgoingText } from './exit.ts';
import { explainRedisFailure } from './redis-failures.ts';
import type { Source } from './to-document.ts';

type Problem = Source<typeof ProblemDocument>;

const TITLES: Readonly<Record<number, string>> = {
  400: 'Bad request',
  401: 'Unauthenticated',
  403: 'Forbidden',
  404: 'Not found',
  405: 'Method not allowed',
  409: 'Conflict',
  413: 'Content too large',
  415: 'Unsupported media type',
  422: 'Unprocessable content',
  429: 'Too many requests',
  500: 'Internal server error',
  501: 'Not implemented',
  503: 'Service unavailable',
};

const STATUSES = [
  [JobNotFoundError, 404],
  [UnauthenticatedError, 401],
  [ForbiddenError, 403],
  [ConfigError, 400],
  [EncodeError, 400],
  [DecodeError, 400],
] as const;

export function problem(status: number, detail?: string, more: Partial<Problem> = {}): Problem {
  return {
    type: 'about:blank',
    title: TITLES[status] ?? 'Error',
    status,
    ...(detail === undefined ? {} : { detail: withoutCommands(detail) }),
    ...more,
  };
}

/** Returns an error that the error handler sends as a problem document with this status. */
export function httpError(status: number, message: string, options?: ErrorOptions): Error {
  return Object.assign(new Error(message, options), { status });
}

export function sendProblem(response: Response, document: Problem): void {
  if (document.status === 401) response.setHeader('WWW-Authenticate', 'Bearer');
  if (document.status === 503) response.setHeader('Retry-After', '5');
  response
    .status(document.status)
    .type('application/problem+json')
    .send(outgoingText(response.req, document, ProblemDocument));
}

/** Converts an error to a problem document. Returns null for an internal error that the client cannot act on. */
export function problemOf(error: unknown, conflictsAs400 = false): Problem | null {
  if (error instanceof JobConflictError) {
    const steps = error.handledSteps.map(({ step, followedBy }) => ({ step, followed_by: followedBy }));
    const more = { code: error.code, job_status: error.status, ...(steps.length > 0 && { handled_steps: steps }) };
    const blocker = error.blockedBy === null ? {} : { blocked_by: error.blockedBy };
    return problem(conflictsAs400 ? 400 : 409, error.message, { ...more, ...blocker });
  }
  if (error instanceof JobNotFoundError && error.blockedBy !== null)
    return problem(404, error.message, { code: error.code, blocked_by: error.blockedBy });
  if (error instanceof InputError) return problem(400, error.message, { code: error.code, errors: error.issues });
  if (!(error instanceof CeleriacError)) return fromHttpError(error);
  const failure = explainRedisFailure(error);
  if (failure !== null) return problem(503, failure, { code: error.code });
  const [, status] = STATUSES.find(([kind]) => error instanceof kind) ?? [];
  return status === undefined ? null : problem(status, error.message, { code: error.code });
}

/** Converts errors that have an HTTP `status` property, as thrown by Express, the body parser and JWT verification. */
function fromHttpError(error: unknown): Problem | null {
  if (!isObjectNotArray(error) && !(error instanceof Error)) return null;
  const { status, message } = error as { status?: unknown; message?: unknown };
  if (status === 503) return problem(503, message as string);
  if (typeof status !== 'number' || status < 400 || status > 499) return null;
  return problem(status, typeof message === 'string' ? message : undefined);
}

/** @param conflictsAs400 - reports conflicts as 400 instead of 409. Set by `celeriac_manager_legacy_conflicts` */
export function problemHandler(logger: Logger, conflictsAs400: boolean): ErrorRequestHandler {
  return (error: unknown, request, response, next) => {
    const document = problemOf(error, conflictsAs400);
    // The document omits the command or key that an operator has to correct.
    const needsDetails = error instanceof RedisReplyError && !isOutage(error);
    if (document === null || needsDetails) logger.error(`${request.method} ${request.path} failed`, { error });
    if (response.headersSent) {
      next(error);
      return;
    }
    sendProblem(response, document ?? problem(500));
  };
}

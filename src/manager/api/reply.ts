/**
 * Route handlers return their response as a `Reply` object. It is sent after all work for the request has finished,
 * unless the request has already failed because of a Redis outage.
 */
import type { Request, RequestHandler, Response } from 'express';
import type { RedisHealth } from './redis-health.ts';

export interface Reply {
  /** HTTP status code. @defaultValue 200 */
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
  /**
   * Value of the `Location` header, relative to /api/v1. The prefix under which the API is mounted is added
   * automatically.
   */
  readonly location?: string;
  /**
   * Response body, serialized as JSON. A string is sent unchanged, with the JSON content type unless `headers` sets
   * another.
   */
  readonly body?: unknown;
}

/** Result of a mutating route: the response, and the id of the affected job for the audit log. */
export interface Change {
  readonly jobId: string | null;
  /** Description of the change for the audit log, if it did not affect a job. */
  readonly detail?: string;
  readonly reply: Reply;
}

export type RouteHandler = (request: Request) => Promise<Reply>;

/**
 * Converts a handler to Express middleware that sends its reply, or fails early if Redis becomes unavailable. It does
 * not check Redis beforehand, so the handler must do that itself.
 */
export function toMiddleware(redisHealth: RedisHealth, handle: RouteHandler): RequestHandler {
  return async (request, response) => send(response, await redisHealth.failOnOutage(handle(request)));
}

/** Converts a read-only handler to Express middleware that first checks that Redis is available. */
export function toReadMiddleware(redisHealth: RedisHealth, handle: RouteHandler): RequestHandler {
  return toMiddleware(redisHealth, async (request) => {
    await redisHealth.assertAvailable();
    return handle(request);
  });
}

function send(response: Response, { status = 200, headers = {}, location, body }: Reply): void {
  response.status(status).set(headers);
  if (location !== undefined) response.set('Location', response.req.baseUrl + location);
  if (body === undefined) response.end();
  else if (typeof body !== 'string') response.json(body);
  else (response.get('content-type') === undefined ? response.type('json') : response).send(body);
}

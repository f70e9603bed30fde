/** What a route answers, as a value: it is sent when all that belongs to it is done, unless nobody waits for it any more. */
import type { Request, RequestHandler, Response } from 'express';
import type { Pulse } from './redis-health.ts';

export interface Reply {
  /** @defaultValue 200 */
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
  /** The header Location, as a path below /api/v1. The API may be mounted under a prefix. */
  readonly location?: string;
  /** Sent as JSON; a text as it is, JSON too unless the headers say otherwise. */
  readonly body?: unknown;
}

/** What a change answers, and the job it was done to. */
export interface Change {
  readonly jobId: string | null;
  /** For the audit: what was changed, if it was no job. */
  readonly detail?: string;
  readonly reply: Reply;
}

export type Handle = (request: Request) => Promise<Reply>;

/** A route that changes nothing, or sees to what it changes itself. */
export function answering(pulse: Pulse, handle: Handle): RequestHandler {
  return async (request, response) => send(response, await pulse.during(handle(request)));
}

/** A route that reads. */
export function reading(pulse: Pulse, handle: Handle): RequestHandler {
  return answering(pulse, async (request) => {
    await pulse.require();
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

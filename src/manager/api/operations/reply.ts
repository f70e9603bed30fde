/**
 * Handlers return their response instead of writing it. It is sent after all work for the request has finished, unless
 * the request has already failed because of a Redis outage.
 */
import type { Response } from 'express';

export interface ReplyOptions {
  /** HTTP status to send instead of the route's usual success status. */
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
  /** The `Location` header, relative to /api/v1. The prefix under which the API is mounted is added automatically. */
  readonly location?: string;
}

/** A handler's response with its own status or headers. A handler that needs neither returns just the body. */
export class Reply<Body = unknown> {
  /** Serialized as JSON. A string is sent unchanged, with the JSON content type unless `headers` sets another. */
  readonly body: Body | string | undefined;
  readonly #options: ReplyOptions;

  constructor(body: Body | string | undefined, options: ReplyOptions = {}) {
    this.body = body;
    this.#options = options;
  }

  send(response: Response, defaultStatus = 200): void {
    const { body } = this;
    const { status = defaultStatus, headers = {}, location } = this.#options;
    response.status(status).set(headers);
    if (location !== undefined) response.set('Location', response.req.baseUrl + location);
    if (body === undefined) response.end();
    else if (typeof body !== 'string') response.json(body);
    else (response.get('content-type') === undefined ? response.type('json') : response).send(body);
  }
}

/** Writes a long-lived response. It runs after the handler, so a later Redis outage does not fail the request. */
export type Stream = (response: Response) => Promise<void>;

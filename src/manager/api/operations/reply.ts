/**
 * Handlers return their response instead of writing it. It is sent after all work for the request has finished, unless
 * the request has already failed because of a Redis outage.
 */
import { createHash } from 'node:crypto';
import type { Request, Response } from 'express';
import type { z } from 'zod';
import { outgoingText } from '../exit.ts';
import { toDocument } from '../to-document.ts';

export interface ReplyOptions {
  readonly headers?: Readonly<Record<string, string>>;
  /** The `Location` header, relative to /api/v1. The prefix under which the API is mounted is added automatically. */
  readonly location?: string;
  /** If true, the response has a strong ETag, and is 304 if the request names that tag. */
  readonly isConditional?: boolean;
}

/** A handler's response with its own headers. A handler that needs none returns just the body. */
export class Reply<Body = unknown> {
  /** Serialized as JSON. A string is sent as text, with the JSON content type unless `headers` sets another. */
  readonly body: Body | string;
  readonly #options: ReplyOptions;

  constructor(body: Body | string, options: ReplyOptions = {}) {
    this.body = body;
    this.#options = options;
  }

  send(response: Response, schema: z.ZodType, status = 200): void {
    const text = outgoingText(response.req, toDocument(schema, this.body), schema);
    const { headers = {}, location, isConditional = false } = this.#options;
    response.status(status).set(headers);
    if (location !== undefined) response.set('Location', response.req.baseUrl + location);
    // The tag is that of the masked text, because a digest of a secret would let its reader test guesses.
    const tag = isConditional ? `"${createHash('sha256').update(text).digest('base64url').slice(0, 27)}"` : null;
    if (tag !== null) response.set('ETag', tag);
    if (tag !== null && hasTag(response.req, tag)) response.status(304).end();
    else (response.get('content-type') === undefined ? response.type('json') : response).send(text);
  }
}

/** Express skips this comparison for `Cache-Control: no-cache`, which Node's `fetch` adds to conditional requests. */
function hasTag(request: Request, tag: string): boolean {
  const ifNoneMatch = request.get('if-none-match') ?? '';
  return ifNoneMatch === '*' || ifNoneMatch.split(',').some((item) => item.trim().replace(/^W\//u, '') === tag);
}

/** Writes a long-lived response. It runs after the handler, so a later Redis outage does not fail the request. */
export type Stream = (response: Response) => Promise<void>;

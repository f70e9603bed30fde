/** Encodes a remote control command for the workers' pidbox. Counterpart: Mailbox._publish in kombu/pidbox.py, 5.6. */
import { randomUUID } from 'node:crypto';
import type { Envelope } from './envelope.ts';
import { encodePayload, type EncodedPayload } from './serializers/serializers.ts';

export interface ControlRequest {
  readonly method: string;
  readonly arguments: Readonly<Record<string, unknown>>;
  readonly destination: readonly string[] | null;
  readonly pattern: string | null;
  readonly matcher: string | null;
  /** `ticket` and `reply_to` are set only if the caller wants a reply. */
  readonly ticket?: string;
  readonly reply_to?: { readonly exchange: string; readonly routing_key: string };
}

/**
 * Builds the message for a remote control command. `timeoutSeconds` is how long the sender waits for replies. It
 * determines the `expires` header, and 0 means that the command never expires.
 */
export function encodeControlRequest(
  request: ControlRequest,
  options: {
    readonly exchange: string;
    readonly serializer: string;
    readonly clock: number;
    readonly timeoutSeconds: number;
  },
): Envelope {
  const { exchange, serializer, clock, timeoutSeconds } = options;
  const { data, contentType, contentEncoding } = encodeRequest(request, serializer);
  return {
    body: Buffer.from(data).toString('base64'),
    contentType,
    contentEncoding,
    headers: { clock, expires: timeoutSeconds === 0 ? 0 : Date.now() / 1000 + timeoutSeconds },
    properties: {
      delivery_mode: 2,
      delivery_info: { exchange, routing_key: '' },
      priority: 0,
      body_encoding: 'base64',
      delivery_tag: randomUUID(),
    },
  };
}

/**
 * Serializes the request with the configured serializer. Falls back to JSON, which all workers accept, if that fails,
 * for example because the app has not registered the serializer.
 */
function encodeRequest(request: ControlRequest, serializer: string): EncodedPayload {
  try {
    return encodePayload(request, serializer);
  } catch {
    return encodePayload(request, 'json');
  }
}

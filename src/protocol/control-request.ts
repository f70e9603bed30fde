/** Encodes a remote control command for the workers' pidbox. Counterpart: Mailbox._publish in kombu/pidbox.py, 5.6. */
import { envelopeOf, type Envelope } from './envelope.ts';
import { encodePayload } from './serializers/serializers.ts';
import { tryOr } from '../util/values/try-or.ts';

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
  // JSON, which all workers accept, is the fallback, for example if the app has not registered the serializer.
  const payload = tryOr(() => encodePayload(request, serializer), null) ?? encodePayload(request, 'json');
  const expires = timeoutSeconds === 0 ? 0 : Date.now() / 1000 + timeoutSeconds;
  return envelopeOf(payload, { clock, expires }, { exchange, routingKey: '' }, 2);
}

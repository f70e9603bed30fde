/** Decodes a message body for display, regardless of the `accept_content` setting. */
import type { Envelope } from '../../protocol/envelope.ts';
import { customSerializerNames } from '../../protocol/serializers/own-serializers.ts';
import { acceptSet } from '../../protocol/serializers/serializers.ts';
import { readTaskPayload } from '../../protocol/forwarding.ts';

/** Rejects with DecodeError or ContentDisallowedError if the body cannot be decoded. */
export async function readAnyBody(envelope: Envelope, maxBytes: number): Promise<unknown> {
  const accept = acceptSet(['json', 'msgpack', 'yaml', 'pickle', 'text', 'raw', ...customSerializerNames()]);
  return readTaskPayload(envelope, { accept, maxBytes });
}

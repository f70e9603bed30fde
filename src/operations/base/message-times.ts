import type { Message } from '../../broker/places/place.ts';
import { parseIso8601 } from '../../protocol/values/iso8601.ts';

/** Returns the time in a message's header, or null if it has no valid one. */
export function timeIn({ envelope }: Message, header: 'eta' | 'expires'): Date | null {
  const text = envelope.headers[header];
  const instant = typeof text === 'string' ? parseIso8601(text) : null;
  return instant === null ? null : new Date(instant.epochMs);
}

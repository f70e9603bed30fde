/** Finds the ids of a canvas's later steps in a stored message. They are in its body, which is in base64. */
import type { Envelope } from '../../protocol/envelope.ts';

/** Returns the ids of the signatures in a body, if that is uncompressed JSON. */
export function laterStepsOf({ body }: Envelope): string[] {
  const text = Buffer.from(body, 'base64').toString();
  return Array.from(text.matchAll(/"task_id": ?"([^"\\]+)"/gu), ([, id]) => id as string);
}

/** Returns three strings, one of which is in the base64 of any data that contains this ASCII text. */
export function inBase64(text: string): string[] {
  return [0, 1, 2].map((skipped) => {
    const rest = text.slice(skipped);
    return Buffer.from(rest.slice(0, rest.length - (rest.length % 3))).toString('base64');
  });
}

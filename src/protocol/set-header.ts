/** Changes headers or properties of a serialized message. The rest of the JSON stays exactly as the producer wrote it. */
import { DecodeError } from '../errors.ts';
import { apply, objectIn, setMember } from './serializers/json-edit.ts';
import { scanMembers } from './serializers/json-scan.ts';
import { dumps } from './serializers/json.ts';

/**
 * Returns the message with the header `name` set to a string.
 * @param raw the envelope's JSON, or its bytes read as latin1.
 * @throws DecodeError if `raw` is not a JSON object with headers.
 */
export function setHeader(raw: string, name: string, value: string): string {
  return setMembers(raw, 'headers', { [name]: dumps(value) });
}

/**
 * Like `setHeader`, for several headers or properties.
 * @param texts the JSON of each new value, or undefined to remove the member.
 */
export function setMembers(
  raw: string,
  section: 'headers' | 'properties',
  texts: Readonly<Record<string, string | undefined>>,
): string {
  const start = objectIn(raw, 0, section);
  if (start === undefined) throw new DecodeError(`envelope has no ${section}`);
  return Object.entries(texts).reduce(
    (edited, [name, text]) => apply(edited, setMember(edited, scanMembers(edited, start), name, text)),
    raw,
  );
}

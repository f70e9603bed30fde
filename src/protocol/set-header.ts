/** Changes one header of a serialized message. The rest of the JSON stays exactly as the producer wrote it. */
import { DecodeError } from '../errors.ts';
import { asciiString } from './redelivery.ts';
import { apply, insertMember } from './serializers/json-edit.ts';
import { isObjectAt, lastMember, scanMembers } from './serializers/json-scan.ts';

/**
 * Returns the message with the header `name` set to a string.
 * @param raw the envelope's JSON, or its bytes read as latin1.
 * @throws DecodeError if `raw` is not a JSON object with headers.
 */
export function setHeader(raw: string, name: string, value: string): string {
  const headers = lastMember(raw, scanMembers(raw, 0).members, 'headers');
  if (headers === undefined || !isObjectAt(raw, headers.valueStart)) throw new DecodeError('envelope has no headers');
  const { members, end } = scanMembers(raw, headers.valueStart);
  const header = lastMember(raw, members, name);
  const text = asciiString(value);
  if (header === undefined) return apply(raw, insertMember(members, end, `${asciiString(name)}: ${text}`));
  return apply(raw, { start: header.valueStart, end: header.valueEnd, text });
}

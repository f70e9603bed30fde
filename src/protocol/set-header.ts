/** Changes headers or properties of a serialized message. The rest of the JSON stays exactly as the producer wrote it. */
import { DecodeError } from '../errors.ts';
import { asciiString } from './redelivery.ts';
import { apply, insertMember, removeMember } from './serializers/json-edit.ts';
import { isObjectAt, lastMember, scanMembers } from './serializers/json-scan.ts';

/**
 * Returns the message with the header `name` set to a string.
 * @param raw the envelope's JSON, or its bytes read as latin1.
 * @throws DecodeError if `raw` is not a JSON object with headers.
 */
export function setHeader(raw: string, name: string, value: string): string {
  return setMembers(raw, 'headers', { [name]: asciiString(value) });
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
  const start = lastMember(raw, scanMembers(raw, 0).members, section)?.valueStart;
  if (start === undefined || !isObjectAt(raw, start)) throw new DecodeError(`envelope has no ${section}`);
  return Object.entries(texts).reduce((edited, [name, text]) => {
    const { members, end } = scanMembers(edited, start);
    const member = lastMember(edited, members, name);
    if (text === undefined) return member === undefined ? edited : apply(edited, removeMember(members, member));
    if (member === undefined) return apply(edited, insertMember(members, end, `${asciiString(name)}: ${text}`));
    return apply(edited, { start: member.valueStart, end: member.valueEnd, text });
  }, raw);
}

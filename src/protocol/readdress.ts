/**
 * Rewrites a message for migration to another broker, with a new delivery tag and the exchange and routing key used
 * there. The rest of the JSON stays exactly as the producer wrote it. Counterpart: republish in
 * celery/contrib/migrate.py, 5.6.3, which decodes and re-encodes the message.
 */
import { DecodeError } from '../errors.ts';
import { isObjectAt, isStringAt, lastMember, scanMembers, type MemberSpan } from './serializers/json-scan.ts';
import { asciiString, parseLatin1String } from './redelivery.ts';

/**
 * Returns the message with its delivery tag replaced and its exchange and routing key renamed.
 * @param raw the bytes of the envelope's JSON, read as latin1.
 * @param renamed maps old exchange names and routing keys to new ones. Names that are not in the map stay unchanged.
 * @throws DecodeError if `properties` or `properties.delivery_info` is not an object.
 */
export function readdress(raw: string, tag: string, renamed: ReadonlyMap<string, string>): string {
  const properties = membersOf(raw, scanMembers(raw, 0).members, 'properties');
  const info = membersOf(raw, properties, 'delivery_info');
  const edits: (readonly [member: MemberSpan | undefined, value: string | undefined])[] = [
    [lastMember(raw, properties, 'delivery_tag'), tag],
    ...['exchange', 'routing_key'].map((name) => {
      const member = lastMember(raw, info, name);
      return [member, renamed.get(stringAt(raw, member))] as const;
    }),
  ];
  let text = raw;
  // Replace the values starting from the end of the JSON text. A replacement can change the text's length, which would
  // shift the offsets of any value behind it.
  for (const [member, value] of edits.toSorted(([a], [b]) => (b?.valueStart ?? 0) - (a?.valueStart ?? 0))) {
    if (member === undefined || value === undefined) continue;
    text = text.slice(0, member.valueStart) + asciiString(value) + text.slice(member.valueEnd);
  }
  return text;
}

function membersOf(raw: string, members: readonly MemberSpan[], name: string): MemberSpan[] {
  const member = lastMember(raw, members, name);
  if (member === undefined || !isObjectAt(raw, member.valueStart))
    throw new DecodeError(`envelope has ${name} that is no object`);
  return scanMembers(raw, member.valueStart).members;
}

function stringAt(raw: string, member: MemberSpan | undefined): string {
  if (member === undefined || !isStringAt(raw, member.valueStart)) return '';
  return parseLatin1String(raw.slice(member.valueStart, member.valueEnd));
}

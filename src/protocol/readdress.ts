/**
 * Rewrites a message for migration to another broker, with a new delivery tag and the exchange and routing key used
 * there. The rest of the JSON stays exactly as the producer wrote it. Counterpart: republish in
 * celery/contrib/migrate.py, 5.6.3, which decodes and re-encodes the message.
 */
import { isStringAt, lastMember, scanMembers, type MemberSpan } from './serializers/json-scan.ts';
import { parseLatin1String } from './redelivery.ts';
import { apply, scanObject, type Edit } from './serializers/json-edit.ts';
import { dumps } from './serializers/json.ts';

/**
 * Returns the message with its delivery tag replaced and its exchange and routing key renamed.
 * @param raw the bytes of the envelope's JSON, read as latin1.
 * @param renamed maps old exchange names and routing keys to new ones. Names that are not in the map stay unchanged.
 * @throws DecodeError if `properties` or `properties.delivery_info` is not an object.
 */
export function readdress(raw: string, tag: string, renamed: ReadonlyMap<string, string>): string {
  const properties = scanObject(raw, lastMember(raw, scanMembers(raw, 0).members, 'properties'), 'properties');
  const info = scanObject(raw, lastMember(raw, properties.members, 'delivery_info'), 'delivery_info');
  const replace = (member: MemberSpan | undefined, value: string | undefined): Edit[] =>
    member && value !== undefined ? [{ start: member.valueStart, end: member.valueEnd, text: dumps(value) }] : [];
  const renames = ['exchange', 'routing_key']
    .map((name) => lastMember(raw, info.members, name))
    .flatMap((member) => replace(member, renamed.get(stringAt(raw, member))));
  return apply(raw, ...replace(lastMember(raw, properties.members, 'delivery_tag'), tag), ...renames);
}

function stringAt(raw: string, member: MemberSpan | undefined): string {
  if (member === undefined || !isStringAt(raw, member.valueStart)) return '';
  return parseLatin1String(raw.slice(member.valueStart, member.valueEnd));
}

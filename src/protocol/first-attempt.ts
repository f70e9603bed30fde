/**
 * Resets a message to a first attempt by setting `retries` to 0 and clearing `eta` and `expires`. The rest of the JSON
 * stays exactly as the producer wrote it.
 */
import { isObjectAt, lastMember, scanMembers } from './serializers/json-scan.ts';

const RESET_HEADERS = { retries: '0', eta: 'null', expires: 'null' };

/** @param raw the JSON of an envelope that has already been parsed successfully. */
export function asFirstAttempt(raw: string): string {
  const headers = lastMember(raw, scanMembers(raw, 0).members, 'headers');
  if (headers === undefined || !isObjectAt(raw, headers.valueStart)) return raw;
  const { members, end } = scanMembers(raw, headers.valueStart);
  // Add missing headers too. Protocol 1 has these fields in the body, and headers override the body.
  const missing = Object.entries(RESET_HEADERS).filter(([name]) => lastMember(raw, members, name) === undefined);
  const added = missing.map(([name, value]) => `"${name}": ${value}`).join(', ');
  const at = members.at(-1)?.valueEnd ?? end - 1;
  const edits = Object.entries(RESET_HEADERS).flatMap(([name, text]) => {
    const member = lastMember(raw, members, name);
    return member === undefined ? [] : [{ start: member.valueStart, end: member.valueEnd, text }];
  });
  if (added !== '') edits.push({ start: at, end: at, text: members.length === 0 ? added : `, ${added}` });
  // Apply the edits from last to first, so that the offsets of the remaining edits stay valid.
  return edits
    .toSorted((a, b) => b.start - a.start)
    .reduce((text, edit) => text.slice(0, edit.start) + edit.text + text.slice(edit.end), raw);
}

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
  // Also add the headers that the message does not have. In Celery's message protocol 1, `retries`, `eta` and `expires`
  // are in the body, which is not edited here. Headers of the same name take precedence over the body.
  const missing = Object.entries(RESET_HEADERS).filter(([name]) => lastMember(raw, members, name) === undefined);
  const added = missing.map(([name, value]) => `"${name}": ${value}`).join(', ');
  const at = members.at(-1)?.valueEnd ?? end - 1;
  const edits = Object.entries(RESET_HEADERS).flatMap(([name, text]) => {
    const member = lastMember(raw, members, name);
    return member === undefined ? [] : [{ start: member.valueStart, end: member.valueEnd, text }];
  });
  if (added !== '') edits.push({ start: at, end: at, text: members.length === 0 ? added : `, ${added}` });
  // Apply the edits starting from the end of the JSON text. An edit can change the text's length, which would shift the
  // offsets of any edit behind it.
  return edits
    .toSorted((a, b) => b.start - a.start)
    .reduce((text, edit) => text.slice(0, edit.start) + edit.text + text.slice(edit.end), raw);
}

/** Edits a JSON string in place, without parsing and serializing it again. All other characters stay unchanged. */
import { isObjectAt, lastMember, scanMembers, type MemberSpan, type ObjectSpan } from './json-scan.ts';
import { DecodeError } from '../../errors.ts';
import { dumps } from './json.ts';

export interface Edit {
  start: number;
  end: number;
  text: string;
}

/** Applies edits whose offsets all refer to `raw`. The last comes first, because an edit shifts the text behind it. */
export function apply(raw: string, ...edits: Edit[]): string {
  return edits
    .toSorted((a, b) => b.start - a.start)
    .reduce((edited, { start, end, text }) => edited.slice(0, start) + text + edited.slice(end), raw);
}

/**
 * Returns an edit that replaces the value of an object's member, or appends the member.
 * @param text - the JSON of the value, or undefined to remove the member. That exactly reverses an appending.
 */
export function setMember(raw: string, { members, end }: ObjectSpan, name: string, text: string | undefined): Edit {
  const member = lastMember(raw, members, name);
  if (member === undefined) {
    const at = members.at(-1)?.valueEnd ?? end - 1;
    const separator = members.length === 0 ? '' : ', ';
    return { start: at, end: at, text: text === undefined ? '' : `${separator}${dumps(name)}: ${text}` };
  }
  if (text !== undefined) return { start: member.valueStart, end: member.valueEnd, text };
  const at = members.indexOf(member);
  const before = members[at - 1];
  if (before !== undefined) return { start: before.valueEnd, end: member.valueEnd, text: '' };
  return { start: member.keyStart, end: members[at + 1]?.keyStart ?? member.valueEnd, text: '' };
}

/** Returns the offset of the object-valued member `name` in the object that begins at `start`, or undefined. */
export function objectIn(raw: string, start: number, name: string): number | undefined {
  const member = lastMember(raw, scanMembers(raw, start).members, name);
  return member !== undefined && isObjectAt(raw, member.valueStart) ? member.valueStart : undefined;
}

/** Scans a part of an envelope. @throws DecodeError, with `path`, unless the member's value is an object */
export function scanObject(raw: string, member: MemberSpan | undefined, path: string): ObjectSpan {
  if (member !== undefined && isObjectAt(raw, member.valueStart)) return scanMembers(raw, member.valueStart);
  throw new DecodeError(`envelope has ${path} that is no object`);
}

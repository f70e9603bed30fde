/** Edits a JSON string in place, without parsing and serializing it again. All other characters stay unchanged. */
import type { MemberSpan } from './json-scan.ts';

export interface Edit {
  start: number;
  end: number;
  text: string;
}

export function apply(raw: string, edit: Edit): string {
  return raw.slice(0, edit.start) + edit.text + raw.slice(edit.end);
}

/** Returns an edit that appends a member to the JSON object that ends at offset `end`. */
export function insertMember(members: readonly MemberSpan[], end: number, member: string): Edit {
  const last = members.at(-1);
  if (last !== undefined) return { start: last.valueEnd, end: last.valueEnd, text: `, ${member}` };
  return { start: end - 1, end: end - 1, text: member };
}

/** Returns an edit that removes a member and its separator. This exactly reverses `insertMember`. */
export function removeMember(members: readonly MemberSpan[], member: MemberSpan): Edit {
  const at = members.indexOf(member);
  const before = members[at - 1];
  const after = members[at + 1];
  if (before !== undefined) return { start: before.valueEnd, end: member.valueEnd, text: '' };
  return { start: member.keyStart, end: after?.keyStart ?? member.valueEnd, text: '' };
}

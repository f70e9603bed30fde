/**
 * The id of a task that a step has called shows that. Unlike a header, the id passes to a replacement, and is in the results
 * and events of Python workers. It is a UUID of version 8, whose third group is fixed.
 */
import { randomUUID } from 'node:crypto';

export const CHILD_MARK = '-8ca1-';
const MARK_AT = 13;

export function newChildId(): string {
  const id = randomUUID();
  return id.slice(0, MARK_AT) + CHILD_MARK + id.slice(MARK_AT + CHILD_MARK.length);
}

export function isChildId(id: string): boolean {
  return id.length === 36 && id.startsWith(CHILD_MARK, MARK_AT);
}

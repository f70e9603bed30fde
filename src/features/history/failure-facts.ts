/** Defines what a worker stores about a failed task, and reads it back. */
import { isObjectNotArray } from '../../util/values/objects.ts';
import type { TaskFacts } from './record.ts';

export interface FailureFacts extends Omit<TaskFacts, 'revokeReason'> {
  readonly name: string;
  readonly queue: string;
  readonly worker: string;
  /** The reason why the task's message was not stored. Absent if the message was stored. */
  readonly withoutMessage?: 'dead-letter' | 'job' | 'too-large';
}

const isText = (value: unknown): boolean => typeof value === 'string';

const FIELDS = Object.entries({
  name: isText,
  queue: isText,
  worker: isText,
  withoutMessage: isText,
  args: isText,
  kwargs: isText,
  scope: (value) => isObjectNotArray(value) && Object.values(value).every(isText),
  result: isText,
  exception: isText,
  traceback: isText,
  eta: isText,
  rootId: isText,
  parentId: isText,
  groupId: isText,
  bodyId: isText,
  periodicTask: isText,
  runtime: Number.isFinite,
  retries: Number.isFinite,
  sentAtMs: (value) => typeof value === 'number' && !Number.isNaN(new Date(value).getTime()),
  origin: (value) =>
    isObjectNotArray(value) &&
    isText(value['file']) &&
    Number.isFinite(value['line']) &&
    (value['function'] === null || isText(value['function'])),
} satisfies Record<keyof FailureFacts, (value: unknown) => boolean>);

/** Returns null if the text is missing or corrupt. An optional field of the wrong type is left out. */
export function parseFailureFacts(text: string | null | undefined): FailureFacts | null {
  let stored: unknown;
  try {
    stored = JSON.parse(text ?? 'null');
  } catch {
    return null;
  }
  if (!isObjectNotArray(stored)) return null;
  const facts: Partial<FailureFacts> = Object.fromEntries(
    FIELDS.filter(([field, isValid]) => isValid(stored[field])).map(([field]) => [field, stored[field]]),
  );
  const { name, queue, worker } = facts;
  return name === undefined || queue === undefined || worker === undefined ? null : { ...facts, name, queue, worker };
}

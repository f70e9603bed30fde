/**
 * Reads and writes the envelope member `celeriac_needs`: the task that a worker must have to run a message. A worker
 * adds it to a message that it leaves to others, if the `task` header does not say that, as in a `map` or in protocol 1.
 * Fetches can then skip the message without decoding it. Kombu ignores the member.
 *
 * It is the first member after the position, so that scripts find it without a search. Mirrors lua/needs.lua.
 */

/**
 * Stands for a task that every Python worker has, and no celeriac worker. A message needs it if only Python may be
 * able to decode its body.
 */
export const ANY_PYTHON_TASK = 'celeriac:python';

const START = /^(\{(?:"celeriac_position": \d+, )?)(?:"celeriac_needs": ("[^"]*(?<!\\)"), )?/u;

/** Returns the task that a message is marked as needing, or null. */
export function needsOf(raw: string): string | null {
  const text = START.exec(raw)?.[2];
  return text === undefined ? null : (JSON.parse(text) as string);
}

/** @param raw - the envelope's JSON, or its bytes read as latin1 */
export function withNeeds(raw: string, task: string): string {
  return raw.replace(START, (_all, start: string) => `${start}"celeriac_needs": "${needsSpelling(task)}", `);
}

/** Returns a task's name as it is written in the member: in ASCII, and without a quote that would end it early. */
export function needsSpelling(task: string): string {
  return task.replace(/[^ !#-[\]-~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

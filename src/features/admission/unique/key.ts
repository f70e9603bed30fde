/** Reads a task's uniqueness key from its arguments. Clients and workers compute the same key. */
import { BadKey, keyReader, type KeyReader } from '../../../tasks/arguments/argument-key.ts';
import { limitName } from '../limits/options.ts';
import type { TaskDefinition } from '../../../tasks/task.ts';

/**
 * Returns a function that computes, from a call's arguments, the string by which the `unique` option detects
 * duplicates: `<task name>:<value of the unique.by argument>`, or only the task name if `unique.by` is not set.
 */
export function uniqueReader(definition: TaskDefinition): KeyReader {
  const { by } = definition.options.unique ?? {};
  const name = limitName(definition.name);
  if (by === undefined) return () => name;
  const read = keyReader(by, definition);
  return (args, kwargs) => {
    const key = read(args, kwargs);
    return key instanceof BadKey ? key : `${name}:${key}`;
  };
}

/** Reads a task's uniqueness key from its arguments. Clients and workers compute the same key. */
import { BadKey, hasKeyNames, keyReader, type KeyReader } from '../../../tasks/arguments/argument-key.ts';
import { keyName } from '../../../tasks/arguments/key-text.ts';
import type { TaskDefinition } from '../../../tasks/task.ts';
import { scopedKey, type ScopeConfig } from '../../../protocol/scope.ts';

/**
 * Returns a function that computes, from a call's arguments, the string by which the `unique` option detects
 * duplicates: `<task name>:<value of the unique.by argument>`, or only the task name if `unique.by` names nothing.
 * The scope precedes the value.
 */
export function uniqueReader(definition: TaskDefinition, config: ScopeConfig): KeyReader {
  const { by = [] } = definition.options.unique ?? {};
  const name = keyName(definition.name);
  if (!hasKeyNames(by) && config.celeriacScopeHeaders.length === 0) return () => name;
  const read = keyReader(by, definition);
  return (args, kwargs, headers) => {
    const key = read(args, kwargs, headers);
    return key instanceof BadKey ? key : `${name}:${scopedKey(config, headers, key)}`;
  };
}

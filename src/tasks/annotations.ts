/**
 * Implements the `task_annotations` setting, which overrides task options by task name, or for all tasks with `*`.
 * Counterpart: celery/app/annotations.py and Task.annotate, 5.6.3.
 *
 * As in Celery, only the first entry for the name and the first entry for `*` apply, and the `*` entry takes
 * precedence.
 */
import { camelCase } from '../config/table.ts';
import { ConfigError } from '../errors.ts';
import { collectHooks, hasEndHooks } from './hooks.ts';
import { resolveTaskOptions, type OptionTable } from './options/table.ts';
import { checkKeyArguments, type TaskDefinition } from './task.ts';
import { nearestName } from '../util/values/nearest.ts';
import { isObjectNotArray } from '../util/values/objects.ts';
import { isBuiltinTask } from '../protocol/builtin-tasks.ts';

type Options = Readonly<Record<string, unknown>>;
type Annotations = readonly Readonly<Record<string, unknown>>[];

/**
 * Applies `task_annotations` to a task definition. Returns the same object if no annotation matches.
 *
 * @throws ConfigError if the setting is malformed or its options are invalid for the task.
 */
export function annotated(definition: TaskDefinition, setting: unknown): TaskDefinition {
  if (setting === null || setting === undefined) return definition;
  const entries = readEntries(setting);
  const table = definition.optionTable;
  const overrides = {
    ...pick(entries, definition.name, table),
    ...wildcardOptions(entries, definition.name, table),
  };
  if (Object.keys(overrides).length === 0) return definition;
  const changed = changedOptions(definition, overrides, table);
  const hooks = Object.freeze({ ...definition.hooks, ...collectHooks(definition.name, changed.options, null) });
  return Object.freeze({ ...changed, hooks, hasEndHooks: hasEndHooks(hooks) });
}

/** Returns the `*` options that apply to a task. */
function wildcardOptions(entries: Annotations, name: string, table: OptionTable): Options {
  const options = pick(entries, '*', table);
  if (!isBuiltinTask(name)) return options;
  return Object.fromEntries(Object.entries(options).filter(([option]) => !table.get(option)?.skipsBuiltins));
}

function changedOptions(definition: TaskDefinition, overrides: Options, table: OptionTable): TaskDefinition {
  try {
    const options = resolveTaskOptions(definition.name, { ...definition.options, ...overrides }, table);
    checkKeyArguments({ ...definition, options });
    const changesWrappers = overrides['cache'] !== undefined || overrides['circuitBreaker'] !== undefined;
    return { ...definition, options, run: changesWrappers ? definition.runWith(options) : definition.run };
  } catch (error) {
    throw error instanceof ConfigError ? new ConfigError(`task_annotations: ${error.message}`) : error;
  }
}

/**
 * Returns annotated names that are not registered but resemble a registered name. They are typos or tasks of another
 * worker.
 */
export function misspelledAnnotations(
  setting: unknown,
  taskNames: readonly string[],
): { name: string; nearest: string }[] {
  if (setting === null || setting === undefined) return [];
  const names = new Set(readEntries(setting).flatMap((entry) => Object.keys(entry)));
  return [...names].flatMap((name) => {
    const nearest = name === '*' || taskNames.includes(name) ? null : nearestName(name, taskNames);
    return nearest === null ? [] : [{ name, nearest }];
  });
}

function readEntries(setting: unknown): Annotations {
  const entries: unknown[] = Array.isArray(setting) ? setting : [setting];
  return entries.map((entry) => {
    if (isObjectNotArray(entry)) return entry;
    throw new ConfigError(
      'task_annotations must be a dict of options by task name (or "*"), or a list of such dicts; Celery\'s annotation classes are not supported',
    );
  });
}

function pick(entries: Annotations, key: string, table: OptionTable): Options {
  const found = entries.find((entry) => Object.hasOwn(entry, key))?.[key];
  if (found === undefined || found === null) return {};
  const where = `task_annotations, ${JSON.stringify(key)}`;
  if (!isObjectNotArray(found)) throw new ConfigError(`${where}: must be a dict of task options`);
  return Object.fromEntries(
    Object.entries(found).map(([option, value]) => {
      const name = camelCase(option);
      if (option.startsWith('@')) {
        throw new ConfigError(
          `${where}: "${option}" would wrap a method, which Python can and celeriac cannot; use a hook`,
        );
      }
      if (table.get(name)?.isFixed) {
        throw new ConfigError(`${where}: "${option}" can only be given where the task is registered`);
      }
      // A settings file gives Python's `sys.maxsize` as a bigint, and no option needs all its digits.
      return [name, typeof value === 'bigint' ? Number(value) : value];
    }),
  );
}

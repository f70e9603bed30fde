/**
 * The `celeriac_python_tasks` setting, which repeats the decorator options (such as `queue`) of Python tasks. When a
 * Celery worker sends the next task of a chain, it reads these options from the imported task. They are not in the
 * message, and celeriac cannot import Python, so it needs the setting.
 */
import { camelCase } from '../config/table.ts';
import { ConfigError } from '../errors.ts';
import { isObjectNotArray } from '../util/values/objects.ts';
import type { PythonLock } from './options/feature-types.ts';
import type { SendOptions } from './options/send-options.ts';
import { resolveTaskOptions, type OptionTable } from './options/table.ts';

/** Returns true if the setting accepts this option. */
export function isSharedOption(option: string, table: OptionTable): boolean {
  const row = table.get(option);
  return row?.isSent ?? row?.isForPythonTasks ?? false;
}

export interface PythonTask {
  readonly sendOptions: SendOptions;
  readonly lock: PythonLock | undefined;
}

const cache = new WeakMap<object, ReadonlyMap<string, PythonTask>>();

/** Parses and caches the setting. @throws ConfigError naming the task and the invalid option. */
export function pythonTasks(
  setting: Readonly<Record<string, unknown>>,
  table: OptionTable,
): ReadonlyMap<string, PythonTask> {
  return cache.getOrInsertComputed(
    setting,
    () => new Map(Object.entries(setting).map(([name, options]) => [name, readTask(name, options, table)])),
  );
}

function readTask(name: string, given: unknown, table: OptionTable): PythonTask {
  const options = inCamelCase(given);
  try {
    const { pythonLock: lock } = resolveTaskOptions(name, options, table);
    const entries = Object.entries(options as object);
    const [other] = entries.find(([option]) => !isSharedOption(option, table)) ?? [];
    if (other !== undefined) throw new ConfigError(`task "${name}": ${other} belongs in task_annotations`);
    return { sendOptions: Object.fromEntries(entries.filter(([option]) => table.get(option)?.isSent)), lock };
  } catch (error) {
    throw error instanceof ConfigError ? new ConfigError(`celeriac_python_tasks: ${error.message}`) : error;
  }
}

/** Recursively converts the keys of an object to camelCase. */
export function inCamelCase(value: unknown): unknown {
  // A settings file gives Python's `max_retries=sys.maxsize` as a bigint, and no option needs all its digits.
  if (typeof value === 'bigint') return Number(value);
  if (!isObjectNotArray(value) || value instanceof Date) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [camelCase(key), inCamelCase(item)]));
}

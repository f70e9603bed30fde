/** Finds the fields of a handler's class that are meant as task options. In Celery they are, but here they set nothing. */
import { isDeepStrictEqual } from 'node:util';
import { ConfigError } from '../errors.ts';
import { isPlainObject } from '../util/values/objects.ts';
import type { TaskDefinition } from './task.ts';
import { resolveTaskOptions } from './options/table.ts';
import { tryOr } from '../util/values/try-or.ts';

/** @throws ConfigError if a field, static or not, has an option's name and a valid value that the task lacks. */
export function checkClassFields(definition: TaskDefinition): void {
  const { name, instance, options, optionTable, hooks } = definition;
  if (instance === null) return;
  for (const field of optionTable.keys()) {
    const value = fieldOf(instance, field);
    if (value === undefined || field in hooks || isDeepStrictEqual(value, Reflect.get(options, field))) continue;
    if (isValidOption(definition, field, value))
      throw new ConfigError(
        `task "${name}": the field ${field} of its class sets no option. Pass it as app.task(name, { ${field} }, handler), or rename the field`,
      );
  }
}

/** Reads a field of the instance, or else a static one. Getters are not called, because they may need a run. */
function fieldOf(instance: object, name: string): unknown {
  const owners = [instance];
  for (let type: unknown = instance.constructor; typeof type === 'function'; type = Object.getPrototypeOf(type))
    owners.push(type);
  // Only a field is enumerable. A method, such as `bind` of every class, is not.
  const owner = owners.find((each) => Object.keys(each).includes(name));
  return owner && Object.getOwnPropertyDescriptor(owner, name)?.value;
}

function isValidOption({ name, optionTable }: TaskDefinition, option: string, value: unknown): boolean {
  // A Set or an empty array passes as an option with no entries, but is the class's own state.
  if (typeof value === 'object' && value !== null && !isPlainObject(value) && Object.keys(value).length === 0)
    return false;
  return tryOr(() => resolveTaskOptions(name, { [option]: value }, optionTable), null) !== null;
}

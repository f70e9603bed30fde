/** Turns `args: [input]` of a task with a schema into keywords, so that a worker need not decide what the object is. */
import { isPlainObject } from '../util/values/objects.ts';
import type { TaskDefinition } from './task.ts';
import type { Args, Kwargs } from './arguments/binding.ts';
import { orderedNames } from './arguments/parameters.ts';
import { loneObject } from './arguments/schema.ts';

interface Call {
  readonly args?: Args | null | undefined;
  readonly kwargs?: Kwargs | null | undefined;
}

/**
 * Returns the call with keywords, if its only argument has other fields of the schema than the first. The types of a
 * task say that such an object is the input. Any other call is returned as it is.
 */
export function withInputAsKeywords<Given extends Call>(
  { kind, options, parameters }: Pick<TaskDefinition, 'kind' | 'options' | 'parameters'>,
  call: Given,
): Given {
  if (kind !== 'schema' || options.wholeInput !== undefined) return call;
  const input = loneObject(call.args ?? [], call.kwargs ?? {});
  if (!isPlainObject(input)) return call;
  const [first = '', ...others] = orderedNames(parameters);
  const keys = Object.keys(input).filter((key) => key !== first);
  const isOther = (key: string): boolean => others.includes(key);
  // If the object lacks the first field and has unknown keys, it is more likely the value of the first field.
  const isInput = keys.some(isOther) && (first in input || keys.every(isOther));
  return isInput ? { ...call, args: [], kwargs: input } : call;
}

/**
 * Helpers for defining a worker's remote control commands. Each command declares the parameters of Celery's function
 * with the same name. Arguments are bound by Python's rules, so an invalid call gets the same error message as from a
 * Python worker. Counterpart: celery/worker/control.py, 5.6.3.
 */
import type { Command } from '../../client/control/pidbox.ts';
import { compileBinding, type Kwargs } from '../../tasks/arguments/binding.ts';
import { PythonError } from '../../protocol/exceptions.ts';
import { Decimal } from '../../protocol/values/typed-values.ts';
import { pyTypeName, typeError } from './python-types.ts';

export { NO_REPLY, type CommandTable } from '../../client/control/pidbox.ts';

/** Add this to a command's parameter list to accept and ignore any other keyword arguments. */
export const ANY_KWARGS = '**kwargs';

/**
 * Creates a command that validates its arguments and then calls `run`.
 *
 * @param name - the name of Celery's function, used in error messages.
 * @param parameters - parameter names. `task_id` is required, `signal?` is optional, and `**kwargs` accepts any others.
 */
export function command(name: string, parameters: readonly string[], run: (args: Kwargs) => unknown): Command {
  const bind = compileBinding(
    name,
    {
      context: null,
      parameters: parameters.map((text) => {
        const isKwargs = text.startsWith('**');
        const isOptional = text.endsWith('?');
        return {
          name: text.replaceAll(/[*?]/gu, ''),
          kind: isKwargs ? 'keywords' : 'positional',
          required: !isOptional && !isKwargs,
        };
      }),
    },
    true,
  );
  return (args) => {
    bind([], args);
    return run(args);
  };
}

export function ok(value: unknown): { readonly ok: unknown } {
  return { ok: value };
}

export function nok(reason: string): { readonly error: string } {
  return { error: reason };
}

/**
 * Returns true if the value is truthy in Python. This matters because Flower sends flags as 0 and 1, and users send
 * strings.
 */
export function isTruthy(value: unknown): boolean {
  if (Array.isArray(value)) return value.length > 0;
  if (value instanceof Decimal) return Number(value) !== 0;
  const isEmptyable = typeof value === 'object' && value !== null && ['bytes', 'dict'].includes(pyTypeName(value));
  return isEmptyable ? Object.keys(value).length > 0 : Boolean(value);
}

/**
 * Validates an integer argument. Returns `fallback` if the argument was omitted.
 *
 * @param wrongType - builds Python's TypeError message from the name of the value's type.
 */
export function integerArgument(
  value: unknown,
  fallback: number,
  wrongType = (name: string) => `'${name}' object cannot be interpreted as an integer`,
): number {
  if (value === undefined) return fallback;
  if (typeof value === 'boolean') return Number(value);
  if (typeof value === 'number' && Number.isInteger(value)) return value;
  throw typeError(wrongType(pyTypeName(value)));
}

export function valueError(text: string): PythonError {
  return new PythonError('ValueError', [text]);
}

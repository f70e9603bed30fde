/**
 * Adds hints about TypeScript and the `bind` option to the Python-style error for a task call with missing arguments.
 */
import type { TaskDefinition } from '../tasks/task.ts';
import { replaceMessage } from './replace-message.ts';

interface Call {
  readonly args?: readonly unknown[] | null;
  readonly kwargs?: Readonly<Record<string, unknown>> | null;
}

const CONTEXT_PARAM_NAMES = /^(?:task|self|ctx|context)$/u;

/**
 * Calls `use` with the call's arguments. If it throws a TypeError and required arguments are missing, appends the
 * likely cause to the message.
 */
export async function withCallHints<T>(
  { parameters, options }: TaskDefinition,
  call: Call,
  use: (args: readonly unknown[], kwargs: Readonly<Record<string, unknown>>) => T | Promise<T>,
): Promise<T> {
  const args = call.args ?? [];
  const kwargs = call.kwargs ?? {};
  if (!Array.isArray(args)) throw new TypeError('task args must be a list or tuple');
  try {
    return await use(args, kwargs);
  } catch (error) {
    const [first] = parameters;
    const needed = parameters.filter(({ required }) => required).length;
    if (!(error instanceof TypeError) || args.length + Object.keys(kwargs).length >= needed) throw error;
    const takesContext = !options.bind && first !== undefined && CONTEXT_PARAM_NAMES.test(first.name);
    const advice = takesContext
      ? `only with the option bind: true is "${first.name}" the running task`
      : `if it is optional, give it a default, at least "= undefined": TypeScript's "?" is gone at run time`;
    replaceMessage(error, `${error.message} (${advice})`);
    throw error;
  }
}

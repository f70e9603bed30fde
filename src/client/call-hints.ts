/** What Python's message about a call with too few arguments does not say, because it is about TypeScript or the option `bind`. */
import type { TaskDefinition } from '../tasks/task.ts';
import { reword } from './replace-message.ts';

interface Call {
  readonly args?: readonly unknown[] | null;
  readonly kwargs?: Readonly<Record<string, unknown>> | null;
}

const USUAL_NAMES_OF_THE_CONTEXT = /^(?:task|self|ctx|context)$/u;

/** Does something with the arguments of a call. If that is a TypeError, and some are missing, it says what may be wrong. */
export async function withAdvice<T>(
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
    const takesContext = !options.bind && first !== undefined && USUAL_NAMES_OF_THE_CONTEXT.test(first.name);
    const advice = takesContext
      ? `only with the option bind: true is "${first.name}" the running task`
      : `if it is optional, give it a default, at least "= undefined": TypeScript's "?" is gone at run time`;
    reword(error, `${error.message} (${advice})`);
    throw error;
  }
}

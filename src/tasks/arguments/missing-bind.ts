/** Adds a hint to the errors of a handler that seems to expect the running task, but lacks the option `bind`. */
import { replaceMessage } from '../../util/values/replace-message.ts';
import { mayBeMinified, type Parameter } from './parameters.ts';

const CONTEXT_NAMES = /^(?:task|self|ctx|context)$/u;
/** Matches a call of one of the context's methods. The arguments in a message have no such methods. */
const CONTEXT_CALL = /([\w$]+)\.(?:retry|updateState|progress|step|waitFor|snooze|sendEvent)\(/gu;
const CONTEXT_MEMBER = /([\w$]+)\.(?:request|logger|signal|checkpoint|app)\./gu;

/** Returns the hint if the first parameter of an unbound handler is named or used like the context. */
export function bindHint(handler: object, parameters: readonly Parameter[]): string | undefined {
  const [first] = parameters;
  if (first?.kind !== 'positional') return undefined;
  // An argument can have such members too, so they count only if the name says nothing.
  const uses = mayBeMinified(parameters.map(({ name }) => name)) ? [CONTEXT_CALL, CONTEXT_MEMBER] : [CONTEXT_CALL];
  if (!CONTEXT_NAMES.test(first.name) && !uses.some((use) => isUsed(first.name, handler, use))) return undefined;
  return ` (only with the option bind: true is "${first.name}" the running task)`;
}

/**
 * Returns `handler`, wrapped so that a failed use of the first argument as the context gets the hint. A handler without
 * such a use is not wrapped.
 */
export function withBindHint(
  handler: (...args: unknown[]) => unknown,
  parameters: readonly Parameter[],
): typeof handler {
  const hint = bindHint(handler, parameters);
  const name = parameters[0]?.name ?? '';
  if (hint === undefined || ![CONTEXT_CALL, CONTEXT_MEMBER].some((use) => isUsed(name, handler, use))) return handler;
  const explain = (error: unknown): never => {
    if (isFailedUse(error, name) && !error.message.endsWith(hint)) replaceMessage(error, error.message + hint);
    throw error;
  };
  return function (this: unknown, ...args) {
    try {
      const value = handler.apply(this, args);
      return value instanceof Promise ? value.catch(explain) : value;
    } catch (error) {
      return explain(error);
    }
  };
}

function isUsed(name: string, handler: object, use: RegExp): boolean {
  return Array.from(Function.prototype.toString.call(handler).matchAll(use)).some((match) => match[1] === name);
}

function isFailedUse(error: unknown, name: string): error is TypeError {
  if (!(error instanceof TypeError) || Object.isFrozen(error)) return false;
  const { message } = error;
  return message.startsWith(`${name}.`) || message.startsWith('Cannot read properties of undefined');
}

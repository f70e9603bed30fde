/** Lets `undefined` select a parameter's default, as in a JavaScript call. A message would turn it into null. */
import { withOmitted } from '../../protocol/omitted.ts';
import type { Args, Kwargs } from './binding.ts';
import type { Parameter } from './parameters.ts';

interface Call {
  readonly args: Args;
  readonly headers?: Kwargs;
}

export function hasUndefined(args: unknown): args is Args {
  return Array.isArray(args) && args.includes(undefined);
}

/**
 * Returns a call in which each `undefined` selects its parameter's default. One that only the handler can compute is
 * marked in the headers.
 *
 * @param supplied - the number of arguments that will be prepended, such as the previous result in a chain, or null if
 * that is not known yet.
 */
export function withDefaults(call: Call, parameters: readonly Parameter[], supplied: number | null = 0): Call {
  const args = argsWithDefaults(call.args, parameters, supplied);
  const omitted = omittedIn(args, parameters, supplied);
  return omitted.length === 0 ? { args } : { args, headers: withOmitted(call.headers, omitted) };
}

/** Returns the positions, counted from the end, at which `undefined` stands for an optional parameter. */
export function omittedIn(args: Args, parameters: readonly Parameter[], supplied: number | null = 0): number[] {
  const own = parametersOf(args, parameters, supplied);
  return args.flatMap((value, at) => (value === undefined && own[at]?.required === false ? [at - args.length] : []));
}

/**
 * The part of `withDefaults` that needs no header: it omits `undefined` at the end, and elsewhere writes a default
 * that is a literal. That also works for an item of `starmap`, and for a worker in Python.
 */
export function argsWithDefaults(args: Args, parameters: readonly Parameter[], supplied: number | null = 0): Args {
  if (!hasUndefined(args)) return args;
  const named = namedOf(parameters);
  const required = named.findLastIndex((parameter) => parameter.required) + 1;
  const offset = supplied ?? 0;
  const length = offset + args.length > named.length ? args.length : Math.max(required - offset, definedLength(args));
  const own = parametersOf(args, parameters, supplied);
  return Array.from(args.slice(0, length), (value, at) => {
    // The literal of a list or object may lack members.
    const literal = own[at]?.literal;
    return value === undefined && (literal === null || typeof literal !== 'object') ? literal : value;
  });
}

/** Returns the number of arguments up to the last one that is not `undefined`. */
export function definedLength(args: Args): number {
  return args.findLastIndex((value) => value !== undefined) + 1;
}

function namedOf(parameters: readonly Parameter[]): Parameter[] {
  return parameters.filter(({ kind, name }) => kind === 'positional' || (kind === 'key' && name !== ''));
}

/** Returns the parameters from the one that gets `args[0]` on, or none while it is open which one that is. */
function parametersOf(args: Args, parameters: readonly Parameter[], supplied: number | null): Parameter[] {
  if (supplied !== null) return namedOf(parameters).slice(supplied);
  const isComplete = args.length === parameters.length && namedOf(parameters).length === parameters.length;
  return isComplete ? [...parameters] : [];
}

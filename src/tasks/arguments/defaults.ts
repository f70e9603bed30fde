/** Lets a trailing `undefined` select a parameter's default, as in a JavaScript call. A message would turn it into null. */
import type { Args } from './binding.ts';
import type { Parameter } from './parameters.ts';

export function endsWithUndefined(args: unknown): args is Args {
  return Array.isArray(args) && args.length > 0 && args.at(-1) === undefined;
}

/**
 * Removes trailing `undefined` values whose parameters have defaults. Returns the same array if it ends otherwise.
 * @param supplied - the number of arguments that will be prepended, such as the previous result in a chain.
 */
export function omitDefaults(args: Args, parameters: readonly Parameter[], supplied = 0): Args {
  if (!endsWithUndefined(args)) return args;
  const named = parameters.filter(({ kind }) => kind === 'positional' || kind === 'key');
  if (supplied + args.length > named.length) return args;
  const required = named.findLastIndex((parameter) => parameter.required) + 1;
  return args.slice(0, Math.max(required - supplied, definedLength(args)));
}

/** Returns the number of arguments up to the last one that is not `undefined`. */
export function definedLength(args: Args): number {
  return args.findLastIndex((value) => value !== undefined) + 1;
}

/** Lets `undefined` select a parameter's default, as in a JavaScript call. A message would turn it into null. */
import { snakeCase } from '../../util/values/snake-case.ts';
import type { Args, Kwargs } from './binding.ts';
import type { Parameter } from './parameters.ts';
import { boundName } from './spelling.ts';

interface Call {
  readonly args: Args;
  readonly kwargs: Kwargs;
}

export function hasUndefined(args: unknown): args is Args {
  return Array.isArray(args) && args.includes(undefined);
}

/**
 * Returns a call in which each `undefined` selects its parameter's default. A default that only the handler can compute
 * is left out, and the arguments after it become keywords.
 *
 * @param supplied - the number of arguments that will be prepended, such as the previous result in a chain, or null if
 * that is not known yet.
 */
export function withDefaults(call: Call, parameters: readonly Parameter[], supplied: number | null = 0): Call {
  const args = argsWithDefaults(call.args, parameters, supplied);
  const own = parametersOf(call.args, parameters, supplied);
  const gap = own.findIndex(({ required }, at) => !required && at < args.length && args[at] === undefined);
  const moved = gap === -1 ? [] : own.slice(gap, args.length);
  const taken = Object.keys(call.kwargs).map((keyword) => boundName(parameters, keyword));
  const isNamed = ({ name, isMinified }: Parameter): boolean => isMinified !== true && !taken.includes(name);
  if (moved.length < args.length - gap || !moved.every(isNamed)) return { args, kwargs: call.kwargs };
  const keywords = moved.flatMap(({ name, required }, at) => {
    const value = args[gap + at];
    return value === undefined && !required ? [] : [[keywordOf(name, parameters), value ?? null] as const];
  });
  return { args: args.slice(0, gap), kwargs: { ...Object.fromEntries(keywords), ...call.kwargs } };
}

/**
 * The part of `withDefaults` that needs no keywords: it omits `undefined` at the end, and elsewhere writes a default
 * that is a literal. That also works for an item of `starmap`, before a rest parameter, and in minified code.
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

/** Prefers Python's spelling, because a Python worker may run the task too. */
function keywordOf(name: string, parameters: readonly Parameter[]): string {
  return boundName(parameters, snakeCase(name)) === name ? snakeCase(name) : name;
}

/** Lets an `undefined` argument arrive, or select its parameter's default, as in a JavaScript call. JSON would turn it into null. */
import { absentNames, omittedOf, restoreOmitted, withOmitted } from '../../protocol/omitted.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import type { Args, Kwargs } from './binding.ts';
import { orderedNames, type Parameter } from './parameters.ts';

interface Call {
  readonly args: Args;
  readonly kwargs?: Kwargs;
  readonly headers?: Kwargs;
}

export function hasUndefined(args: unknown): args is Args {
  return Array.isArray(args) && args.includes(undefined);
}

/** Returns true if a call has `undefined` among its positional or keyword arguments. */
export function passesUndefined({ args, kwargs }: Partial<Call>): boolean {
  return hasUndefined(args) || (isObjectNotArray(kwargs) && hasUndefined(Object.values(kwargs)));
}

/**
 * Returns a call in which each `undefined` is replaced by its parameter's default, or else marked in the headers.
 *
 * @param supplied - the number of arguments that will be prepended, such as the previous result in a chain, or null if
 * that is not known yet.
 */
export function withDefaults(call: Call, parameters: readonly Parameter[], supplied: number | null = 0): Call {
  // A signature may have been marked before, when it was stored or by a `taskClient`.
  const earlier = omittedOf(call.headers);
  const args = argsWithDefaults(restoreOmitted(call.args, call.headers), parameters, supplied);
  const absent = earlier.filter((entry) => typeof entry === 'string' || Number(entry) >= 0);
  const omitted = [...omittedIn(args), ...new Set([...absent, ...unsetIn(call.kwargs ?? {}, parameters)])];
  return omitted.length + earlier.length === 0 ? { args } : { args, headers: withOmitted(call.headers, omitted) };
}

/** Returns the positions of `undefined`, counted from the end. */
function omittedIn(args: Args): number[] {
  return args.flatMap((value, at) => (value === undefined ? [at - args.length] : []));
}

/** Returns the keywords that are `undefined` and would be missed. Without known parameters, that may be any of them. */
function unsetIn(kwargs: Kwargs, parameters: readonly Parameter[]): string[] {
  const names =
    parameters.length === 0 ? Object.keys(kwargs) : parameters.flatMap(({ name, required }) => (required ? name : []));
  return names.filter((name) => name in kwargs && kwargs[name] === undefined);
}

/** Returns the header's entries for a retry or resume, whose arguments may have moved between `args` and `kwargs`. */
export function omittedInNext(
  { args, kwargs }: { readonly args: Args; readonly kwargs: Kwargs },
  before: Call,
  parameters: readonly Parameter[],
): (number | string)[] {
  return [
    ...omittedIn(args),
    ...unsetIn(kwargs, parameters),
    ...absentNames(before.args, before.headers, orderedNames(parameters)),
  ];
}

/** Adds `undefined` for each omitted argument without a default. It may be optional: TypeScript's `?` is gone at run time. */
export function filledIn(args: Args, parameters: readonly Parameter[]): Args {
  const length = requiredLength(parameters);
  return args.length < length ? Array.from({ length }, (_, at) => args[at]) : args;
}

/**
 * The part of `withDefaults` that needs no header: it omits `undefined` at the end, and elsewhere writes a default
 * that is a literal. That also works for an item of `starmap`, and for a worker in Python.
 */
export function argsWithDefaults(args: Args, parameters: readonly Parameter[], supplied: number | null = 0): Args {
  if (!hasUndefined(args)) return args;
  const named = namedOf(parameters);
  const required = requiredLength(named);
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

function requiredLength(parameters: readonly Parameter[]): number {
  return parameters.findLastIndex(({ required }) => required) + 1;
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

/**
 * Carries `undefined` arguments in a header that lists their positions. These count from the end, because a chain prepends
 * its result: -1 is the last argument, for which the body has null, as Python gets it. An argument that is not in the
 * body has a position from 0 on, or is listed by its parameter's name.
 */
type Args = readonly unknown[];
type Headers = Readonly<Record<string, unknown>>;

const OMITTED_HEADER = 'celeriac_omitted';

/** Returns the entries of the header. */
export function omittedOf(headers: Headers | undefined): readonly unknown[] {
  const entries = headers?.[OMITTED_HEADER];
  return Array.isArray(entries) ? entries : [];
}

/** Returns headers that list exactly these entries. */
export function withOmitted(headers: Headers | undefined, entries: readonly unknown[]): Headers {
  const { [OMITTED_HEADER]: _earlier, ...others } = headers ?? {};
  return entries.length === 0 ? others : { ...others, [OMITTED_HEADER]: entries };
}

/** Returns the arguments of a message as its sender has written them. */
export function restoreOmitted(args: Args, headers: Headers | undefined): Args {
  const positions = omittedOf(headers);
  if (positions.length === 0) return args;
  // Only null is replaced, because a retry in Python keeps the header even if it passes a value at that position.
  return args.map((value, at) => (value === null && positions.includes(at - args.length) ? undefined : value));
}

/** Returns those of a task's positional parameters for which the sender has passed `undefined`, and the body has nothing. */
export function absentNames(args: Args, headers: Headers | undefined, names: readonly string[]): string[] {
  const entries = omittedOf(headers);
  return names.slice(args.length).filter((name, at) => entries.includes(at) || entries.includes(name));
}

/**
 * Carries `undefined` in the middle of a call's arguments. The body has null there, which is what Python gets, and a header
 * lists the positions. They count from the end, because a chain prepends its result.
 */
type Args = readonly unknown[];
type Headers = Readonly<Record<string, unknown>>;

const OMITTED_HEADER = 'celeriac_omitted';

/** Returns headers that list exactly these positions, of which -1 is the last. */
export function withOmitted(headers: Headers | undefined, positions: readonly number[]): Headers {
  const { [OMITTED_HEADER]: _earlier, ...others } = headers ?? {};
  return positions.length === 0 ? others : { ...others, [OMITTED_HEADER]: positions };
}

/** Returns the arguments of a message as its sender has written them. */
export function restoreOmitted(args: Args, headers: Headers | undefined): Args {
  const positions = headers?.[OMITTED_HEADER];
  if (!Array.isArray(positions)) return args;
  // Only null is replaced, because a retry in Python keeps the header even if it passes a value at that position.
  return args.map((value, at) => (value === null && positions.includes(at - args.length) ? undefined : value));
}

/** Returns the result of `compute`, or undefined if it throws. For values that may be damaged, or may not be serializable. */
export function orUndefined<Result>(compute: () => Result): Result | undefined {
  try {
    return compute();
  } catch {
    return undefined;
  }
}

/** Returns the result of `work`, or `fallback` if it throws. Use it only where the cause of the failure does not matter. */
export function tryOr<Result, Fallback>(work: () => Result, fallback: Fallback): Result | Fallback {
  try {
    return work();
  } catch {
    return fallback;
  }
}

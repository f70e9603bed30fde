/** Lets concurrent callers share one remote control request, because each broadcast causes work on every worker. */

const CACHE_MS = 2000;

/**
 * Wraps an async function so that all calls within `CACHE_MS` share one invocation and its result. Failures are not
 * cached.
 */
export function coalesce<T>(load: () => Promise<T>): () => Promise<T> {
  let cached: Promise<T> | undefined;
  let cachedAt = -Infinity;
  return () => {
    if (cached === undefined || performance.now() - cachedAt > CACHE_MS) {
      cachedAt = performance.now();
      const result = load();
      result.catch(() => {
        if (cached === result) cached = undefined;
      });
      cached = result;
    }
    return cached;
  };
}

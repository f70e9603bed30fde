/**
 * Helpers for remote control requests that are broadcast to all workers. Each broadcast causes work on every worker, so
 * concurrent callers share one broadcast. Waiting for the replies has a timeout.
 */
import { setTimeout } from '../../util/async/timers.ts';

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

export async function rejectAfter<T>(ms: number, promise: Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`no reply within ${ms} ms`)), ms);
  });
  try {
    return await Promise.race([promise, timeout]);
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Helpers for requests that are broadcast to all workers. Each broadcast causes work on every worker, so concurrent
 * requests are coalesced, and waiting for the replies has a timeout.
 */
import { setTimeout } from '../../util/async/timers.ts';

const KNOWN_FOR_MS = 2000;

/**
 * Wraps an async function so that all calls within `CACHE_MS` share one invocation and its result. Failures are not
 * cached.
 */
export function knownForAMoment<T>(ask: () => Promise<T>): () => Promise<T> {
  let asked: Promise<T> | undefined;
  let askedAt = -Infinity;
  return () => {
    if (asked === undefined || performance.now() - askedAt > KNOWN_FOR_MS) {
      askedAt = performance.now();
      const answer = ask();
      answer.catch(() => {
        if (asked === answer) asked = undefined;
      });
      asked = answer;
    }
    return asked;
  };
}

export async function within<T>(ms: number, promise: Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`no reply within ${ms} ms`)), ms);
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Reports connection errors that no caller sees, because the connection retries on its own. Examples are an additional
 * connection that Redis rejects, credentials that cannot be renewed, and sends that wait for replicas. The worker logs
 * these errors.
 */
import { globalSingleton } from '../../util/values/global-singleton.ts';

/** The same message is reported at most once in this interval, regardless of how many connections have the error. */
const QUIET_MS = 60_000;

const listeners = globalSingleton('backgroundErrorListeners', () => new Set<(text: string) => void>());
const reportedAt = globalSingleton('backgroundErrorTimes', () => new Map<string, number>());

/** Registers a listener for background errors. Returns a function that removes the listener. */
export function onBackgroundError(listener: (text: string) => void): () => void {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

/** Passes an error to the listeners, unless they got it recently. Returns false if there is no listener. */
export function reportBackgroundError(text: string): boolean {
  if (listeners.size === 0) return false;
  const now = performance.now();
  for (const [reported, at] of reportedAt) if (now - at >= QUIET_MS) reportedAt.delete(reported);
  if (reportedAt.has(text)) return true;
  reportedAt.set(text, now);
  for (const listener of listeners) listener(text);
  return true;
}

/**
 * Reports connection errors that no caller sees, because the connection retries on its own. Examples are an additional
 * connection that Redis rejects, credentials that cannot be renewed, and sends that wait for replicas. The worker logs
 * these errors.
 */

/** The same message is reported at most once in this interval, regardless of how many connections have the error. */
const QUIET_MS = 60_000;

const listeners = new Set<(text: string) => void>();
const toldAt = new Map<string, number>();

/** Registers a listener for background errors. Returns a function that removes the listener. */
export function onUnheardTrouble(listener: (text: string) => void): () => void {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

export function reportTrouble(text: string): void {
  const now = performance.now();
  for (const [told, at] of toldAt) if (now - at >= QUIET_MS) toldAt.delete(told);
  if (listeners.size === 0 || toldAt.has(text)) return;
  toldAt.set(text, now);
  for (const listener of listeners) listener(text);
}

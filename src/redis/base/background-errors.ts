/**
 * Trouble of connections that no caller hears of, because they try again by themselves: one that opens late and is refused,
 * a login that cannot be renewed, sends that wait for replicas. A worker logs it.
 */

/** The same text is passed on once in this time, however many connections have the trouble. */
const QUIET_MS = 60_000;

const listeners = new Set<(text: string) => void>();
const toldAt = new Map<string, number>();

/** @returns what ends the listening */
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

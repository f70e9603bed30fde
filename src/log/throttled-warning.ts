/** Logs a recurring problem at most once a minute. */

const WARN_EVERY_MS = 60_000;

export function throttledWarning(logger: { warn(message: string): void }): (message: string) => void {
  let warnedAt = -Infinity;
  return (message) => {
    if (performance.now() - warnedAt < WARN_EVERY_MS) return;
    warnedAt = performance.now();
    logger.warn(message);
  };
}

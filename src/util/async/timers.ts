/**
 * Timers that support long delays. The built-in timers of Node.js fire immediately if the delay exceeds 24.8 days. A
 * lint rule ensures that celeriac uses these functions instead.
 */

const MAX_DELAY_MS = 2 ** 31 - 1;

/** Like the global `setTimeout`, but supports any delay. A delay of Infinity never fires. */
export function setTimeout(run: () => void, ms = 0): NodeJS.Timeout {
  if (!(ms > MAX_DELAY_MS)) return globalThis.setTimeout(run, ms);
  const { parts, partMs } = splitDelay(ms);
  let left = parts;
  const timer = globalThis.setTimeout(() => {
    left -= 1;
    if (left > 0) timer.refresh();
    else run();
  }, partMs);
  return timer;
}

/** Like the global `setInterval`, but supports any interval. */
export function setInterval(run: () => void, ms: number): NodeJS.Timeout {
  if (!(ms > MAX_DELAY_MS)) return globalThis.setInterval(run, ms);
  const { parts, partMs } = splitDelay(ms);
  let left = parts;
  return globalThis.setInterval(() => {
    left -= 1;
    if (left > 0) return;
    left = parts;
    run();
  }, partMs);
}

function splitDelay(ms: number): { readonly parts: number; readonly partMs: number } {
  if (ms === Infinity) return { parts: Infinity, partMs: MAX_DELAY_MS };
  const parts = Math.ceil(ms / MAX_DELAY_MS);
  return { parts, partMs: ms / parts };
}

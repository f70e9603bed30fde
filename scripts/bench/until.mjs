/** Waits with a deadline. The timeout error names what was awaited. */
import { setTimeout as sleep } from 'node:timers/promises';

export class DeadlineError extends Error {
  constructor(what, milliseconds) {
    super(`${what}: timed out after ${(milliseconds / 1000).toFixed(0)} s`);
    this.name = 'DeadlineError';
  }
}

/**
 * Polls until `condition` returns a truthy value, and returns that value.
 * @param {() => unknown} condition
 * @param {{ what: string, milliseconds: number, everyMs?: number }} limits
 */
export async function until(condition, { what, milliseconds, everyMs = 10 }) {
  const end = performance.now() + milliseconds;
  for (;;) {
    const value = await condition();
    if (value) return value;
    if (performance.now() > end) throw new DeadlineError(what, milliseconds);
    await sleep(everyMs);
  }
}

/** Rejects if `promise` does not settle in time. It does not cancel the underlying work. */
export async function within(promise, { what, milliseconds }) {
  let timer;
  const expired = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new DeadlineError(what, milliseconds)), milliseconds);
  });
  try {
    return await Promise.race([promise, expired]);
  } finally {
    clearTimeout(timer);
  }
}

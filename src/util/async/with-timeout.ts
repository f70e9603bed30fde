import { setTimeout } from './timers.ts';

/** Waits for `work`, but no longer than `ms`. Never rejects: for last steps whose failure changes nothing. */
export function within(ms: number, work: Promise<unknown>): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ms);
    const end = (): void => {
      clearTimeout(timer);
      resolve();
    };
    work.then(end, end);
  });
}

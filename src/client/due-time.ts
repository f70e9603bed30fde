/** Remembers when a sent task is due, for the error of a caller whose timeout ends before that. Not in Celery. */
import type { SendOptions } from './send.ts';

export interface Due {
  readonly atMs: number;
  /** The call's `countdown`, or undefined if it had an `eta`. */
  readonly countdown: number | undefined;
}

/** Returns undefined for a call without a delay, and if the call's options alone do not give the time. */
export function dueOf({ countdown, eta, debounce }: SendOptions): Due | undefined {
  if (debounce !== undefined) return undefined;
  if (countdown) return { atMs: Date.now() + countdown * 1000, countdown };
  // The worker's settings decide the zone of a time without an offset.
  if (!eta || (typeof eta === 'string' && !/:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:?\d\d)$/u.test(eta))) return undefined;
  return { atMs: new Date(eta).getTime(), countdown: undefined };
}

/** Returns undefined unless the task is due in the future. */
export function describeDue(task: string, { atMs, countdown }: Due): string | undefined {
  if (!(atMs > Date.now())) return undefined;
  const due = `${task} is not due until ${new Date(atMs).toISOString()}`;
  return countdown === undefined
    ? `${due}, its eta. Wait longer, or send it with an earlier eta`
    : `${due}, because its countdown is ${countdown} seconds. Wait longer, or send it with a shorter countdown`;
}

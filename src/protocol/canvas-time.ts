/**
 * Passes the time at which a canvas was sent on to its later tasks. A revoke expires, so that its id can be used again,
 * but it applies to a canvas that existed then, however late the task comes. Celery has no counterpart.
 *
 * A message's delivery tag has its send time. That stands for the time of its canvas until the difference can matter:
 * once a worker knows of a revoke, or after a long wait or run. So most messages never have the property.
 */

/** The envelope's property, in Unix milliseconds. 0 means before every revoke that Redis remembers. */
export const CANVAS_AT = 'celeriac_canvas_at';

/** A property of a task's context, so that the app's copy of the package sees it. */
const CONTINUES = Symbol.for('celeriac.continuesCanvas');
const ADDED = Symbol.for('celeriac.addedToCanvas');

interface Run {
  readonly request: { readonly properties: Readonly<Record<string, unknown>> };
  [CONTINUES]?: { readonly startedAtMs: number | null };
  [ADDED]?: Set<unknown>;
}

/** Returns the time in a message's property, if it has one. */
export function canvasTimeIn(properties: Readonly<Record<string, unknown>>): number | undefined {
  const time = properties[CANVAS_AT];
  return typeof time === 'number' ? time : undefined;
}

/**
 * Returns for how long after a revoke a canvas still counts as sent before it. This allows for clocks that differ, and
 * for a time that is only that of a later task. No program can use the id again so soon.
 */
export function revokeMarginMs(revokeExpiresSeconds: number): number {
  return (revokeExpiresSeconds * 1000) / 2;
}

/**
 * Makes the messages that a run sends from now on part of its canvas. A handler's own calls are new ones.
 * @param startedAtMs - stands for the send time of a message from Python, which has none
 */
export function continueCanvas(run: Run, startedAtMs: number | null = null): void {
  run[CONTINUES] = { startedAtMs };
}

/** Makes the tasks with these ids part of a run's canvas, when the run sends them. */
export function addToCanvas(run: Run, ids: readonly unknown[]): void {
  for (const id of ids) (run[ADDED] ??= new Set()).add(id);
}

/**
 * Returns the property for the task `id` that `run` sends, if it needs one.
 * @param sentAtMs - reads the time in a delivery tag
 */
export function inheritedCanvasTime(
  run: Run | undefined,
  id: unknown,
  revokeExpiresSeconds: number,
  sentAtMs: (tag: unknown) => number | null,
): { readonly [CANVAS_AT]: number } | undefined {
  if (run === undefined || (run[CONTINUES] === undefined && run[ADDED]?.has(id) !== true)) return undefined;
  const { properties } = run.request;
  const given = canvasTimeIn(properties);
  if (given !== undefined) return { [CANVAS_AT]: given };
  const time = sentAtMs(properties['delivery_tag']) ?? run[CONTINUES]?.startedAtMs ?? null;
  const isOld = time !== null && Date.now() - time > revokeMarginMs(revokeExpiresSeconds) / 2;
  return isOld ? { [CANVAS_AT]: time } : undefined;
}

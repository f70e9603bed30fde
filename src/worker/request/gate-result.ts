/** Return types of the checks ("gates") that a request passes before it starts. src/app/worker.ts lists them. */

/**
 * True if the request may proceed. False if the check has already dealt with its message: acknowledged, postponed or
 * requeued it.
 */
export type GateResult = boolean | Promise<boolean>;

/**
 * Returned by a gate that defers its decision, and later calls `Gates.resume` exactly once. Unlike a promise, that takes
 * effect synchronously, so no other request can take the free slot between the decision and its effect.
 */
export const LATER = Symbol('later');

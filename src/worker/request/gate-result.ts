/**
 * Return types of the checks ("gates") that a request passes before it starts. consumer/gates.ts defines them and their
 * order.
 */

/**
 * True if the request may proceed. False if the check has already dealt with its message: acknowledged, postponed or
 * requeued it.
 */
export type GateResult = boolean | Promise<boolean>;

/**
 * Returned by a check that defers its decision about a request. The check must later call its `Resume` callback exactly
 * once.
 */
export const LATER = Symbol('later');

/**
 * Callback for the decision of a check that returned `LATER`. Unlike a promise, it takes effect synchronously, so no
 * other request can take the free slot between the decision and its effect.
 */
export type Resume<Waiting> = (request: Waiting, passes: boolean) => void;

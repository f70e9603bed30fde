/** Return types of the admission checks (gates). consumer/gates.ts defines the gates and their order. */

/** True if the request may proceed. False if the gate has already settled, parked or requeued its message. */
export type GateResult = boolean | Promise<boolean>;

/** Returned by a gate that defers its decision. The gate must later call its `Resume` callback exactly once. */
export const LATER = Symbol('later');

/**
 * Callback for the decision of a gate that returned `LATER`. Unlike a promise, it takes effect synchronously, so a slot
 * cannot be assigned twice in between.
 */
export type Resume<Waiting> = (request: Waiting, passes: boolean) => void;

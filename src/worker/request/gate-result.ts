/** What a gate answers. The gates and their order are in consumer/gates.ts. */

/** True: the request goes on. False: the gate has dealt with the message; it has ended, parked or returned it. */
export type Passage = boolean | Promise<boolean>;

/** The gate keeps the request for now, and calls `Resume` exactly once. */
export const LATER = Symbol('later');

/** Gives the answer of a gate that said `LATER`. Unlike a promise it acts at once, so no slot is given out twice meanwhile. */
export type Resume<Waiting> = (request: Waiting, passes: boolean) => void;

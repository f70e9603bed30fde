/**
 * The clock by which leases and holds age, in Unix milliseconds. A user's test may fake `Date`, even before this module is
 * loaded. That fake reaches neither Redis nor the lease thread, so this takes the real one from a new context.
 */
import { runInNewContext } from 'node:vm';

export const leaseClock = runInNewContext('Date.now') as () => number;

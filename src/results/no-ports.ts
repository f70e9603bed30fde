import { ErrorRegistry } from '../protocol/exceptions.ts';
import type { ResultPorts } from './result-base.ts';

/**
 * Returns stub dependencies for result objects that have no result backend. Every operation that needs one fails with
 * the given error.
 */
export function noPorts(error: () => Error): ResultPorts {
  const reject = (): Promise<never> => Promise.reject(error());
  return {
    backend: reject,
    errors: new ErrorRegistry(),
    revoke: reject,
    read: () => {
      throw error();
    },
  };
}

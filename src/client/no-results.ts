/** Stands in for the result backend while a test records calls. */
import { DisabledBackend, type Backend } from '../backend/backend.ts';
import { BackendError } from '../errors.ts';

/** Returns a backend that accepts the writes that sending a chord needs, and fails reads at once. */
export function noResults(): Backend {
  const discard = (): Promise<void> => Promise.resolve();
  const refuse = (): never => {
    throw new BackendError(
      'a recorded call does not run, so it has no result: use startTestWorker to test with results',
    );
  };
  const reject = async (): Promise<never> => refuse();
  const backend = new DisabledBackend();
  return Object.assign<Backend, Partial<Backend>>(backend, {
    isEnabled: true,
    chords: { ...backend.chords, setSize: discard, addToSize: discard },
    groups: { ...backend.groups, save: discard },
    fetch: reject,
    fetchMany: reject,
    wait: reject,
    watch: refuse,
  });
}

/** Stands in for the result backend while a test records calls. */
import { DisabledBackend, type Backend } from '../backend/backend.ts';
import { NoChords } from '../backend/chords.ts';
import { NoGroups } from '../backend/groups.ts';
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
  return Object.assign<Backend, Partial<Backend>>(new DisabledBackend(), {
    isEnabled: true,
    chords: Object.assign(new NoChords(), { setSize: discard, addToSize: discard }),
    groups: Object.assign(new NoGroups(), { save: discard }),
    fetch: reject,
    fetchMany: reject,
    wait: reject,
    watch: refuse,
  });
}

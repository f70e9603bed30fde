/**
 * Keeps Sentry from dropping the error of one run as a duplicate of another run's. The JavaScript SDK drops an event
 * that has the text, stack and fingerprint of the one before it, and an error object that it has seen before. Python's
 * SDK reports each run.
 */
import type { Event, Scope } from '@sentry/node';

const NONCE = 'celeriac-run:';
let nonceCount = 0;

/**
 * Adds a unique nonce to the fingerprint of a scope's events, so that Sentry's `Dedupe` integration does not drop them.
 * The scope's event processor removes the nonce again. It runs after those of integrations and before `beforeSend`, so
 * the nonce does not affect grouping.
 */
export function markAsDistinct(scope: Scope): void {
  nonceCount += 1;
  scope.setFingerprint([...scope.getScopeData().fingerprint, `${NONCE}${nonceCount}`]);
  scope.addEventProcessor(withoutNonces);
}

function withoutNonces({ fingerprint = [], ...event }: Event): Event {
  const kept = fingerprint.filter((part: unknown) => !String(part).startsWith(NONCE));
  return kept.length === 0 ? event : { ...event, fingerprint: kept };
}

const reported = new WeakSet<Error>();

/**
 * Returns the error, or a copy if it was passed here before, because Sentry ignores an error object that it has already
 * captured. Several task runs throw the same object if, for example, they await one cached promise.
 */
export function unreported(error: unknown): unknown {
  if (!(error instanceof Error)) return error;
  if (!reported.has(error)) {
    reported.add(error);
    return error;
  }
  const copy = Object.create(Object.getPrototypeOf(error) as object) as Error;
  for (const key of ['name', 'message', 'stack', 'cause', 'errors', ...Object.keys(error)]) {
    if (!(key in error)) continue;
    const enumerable = Object.prototype.propertyIsEnumerable.call(error, key);
    Object.defineProperty(copy, key, {
      value: Reflect.get(error, key),
      enumerable,
      writable: true,
      configurable: true,
    });
  }
  return copy;
}

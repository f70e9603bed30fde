/** The error that explains why the body of a chord does not run. */
import { keepClassNames } from '../../errors.ts';
import { exceptionRepr, pyStr, type WireException } from '../../protocol/exceptions.ts';
import { pyRepr } from '../../protocol/values/python-repr.ts';

/**
 * Formats an exception like Python's `repr`. Celery's Reject has a custom format (celery/exceptions.py, 5.7.0,
 * __repr__).
 */
export function raisedRepr(exception: WireException): string {
  const { exc_type: type, exc_module: module, exc_message: args } = exception;
  if (type !== 'Reject' || module !== 'celery.exceptions') return exceptionRepr(exception);
  const [reason = null, requeue = false] = args;
  return `reject requeue=${pyRepr(requeue)}: ${pyStr([reason])}`;
}

/** Celery: celery.exceptions.ChordError. */
export class ChordError extends Error {
  readonly failure: WireException;
  /** The exception that a header task raised, or null if no task caused the failure. */
  readonly original: WireException | null;

  constructor(message: string, original: WireException | null = null) {
    super(message);
    this.name = 'ChordError';
    this.failure = { exc_type: 'ChordError', exc_message: [message], exc_module: 'celery.exceptions' };
    this.original = original;
  }

  /** The error formatted like Python's `repr`. */
  get repr(): string {
    return `ChordError(${pyRepr(this.message)})`;
  }
}

keepClassNames({ ChordError });

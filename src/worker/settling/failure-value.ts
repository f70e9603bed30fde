/** A task failure in the form that is stored and reported. It is built from a thrown error or from a pool's outcome. */
import type { ErrorIdentity } from '../../protocol/values/error-identity.ts';
import { toWireException, type WireException } from '../../protocol/exceptions.ts';
import type { ResultTuple } from '../../protocol/result-meta.ts';

export interface Failure {
  readonly exception: WireException;
  readonly traceback: string | null;
  /** True if the task's `throws` option lists this error, so it is not logged at error level. */
  readonly isExpected?: boolean;
  readonly children?: readonly ResultTuple[] | undefined;
}

/** Converts an error thrown in this process to a Failure. */
export function failureOf(error: unknown): Failure {
  return { exception: toWireException(error), traceback: stackOf(error) };
}

export function stackOf(error: unknown): string | null {
  return error instanceof Error ? (error.stack ?? null) : null;
}

export function toWire({ excType, excModule, excArgs }: ErrorIdentity): WireException {
  return { exc_type: excType, exc_message: excArgs, exc_module: excModule };
}

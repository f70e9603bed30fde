/** Returns the task's return value from stored metadata, or the restored error if the state has an exception. */
import { TaskRevokedError } from '../errors.ts';
import { pyStr, readWireException, type ErrorRegistry } from '../protocol/exceptions.ts';
import type { TaskMeta } from '../protocol/result-meta.ts';
import { EXCEPTION_STATES } from '../protocol/states.ts';
import { received } from '../protocol/forwarding.ts';

export function valueOf(meta: Pick<TaskMeta, 'status' | 'result' | 'traceback'>, errors: ErrorRegistry): unknown {
  const exception = EXCEPTION_STATES.has(meta.status) ? readWireException(meta.result) : null;
  if (exception === null) return received(meta.result);
  if (exception.exc_type === 'TaskRevokedError') return new TaskRevokedError(pyStr(exception.exc_message));
  return errors.restore(exception, meta.traceback);
}

/** Counts what happens to tasks. A worker has an observer only if metrics are on. */
import type { Outcome } from '../../tasks/outcome/outcome.ts';
import type { Request } from '../request/request.ts';

export interface TaskObserver {
  /** The task waits for a slot, or for its rate limit. */
  reserved(request: Request): void;
  started(request: Request): void;
  ended(request: Request, outcome: Outcome): void;
  /** Revoked or expired before it started. */
  revoked(taskName: string): void;
  /** No task of that name is registered. */
  unknown(): void;
}

/** Receives task lifecycle notifications for metrics. A worker has an observer only if metrics are enabled. */
import type { Outcome } from '../../tasks/outcome/outcome.ts';
import type { Request } from '../request/request.ts';

export interface TaskObserver {
  /** Called when the task starts waiting for a slot or a `rate_limit` token. */
  reserved(request: Request): void;
  started(request: Request): void;
  ended(request: Request, outcome: Outcome): void;
  /** Called when the run's end is stored, which may differ from its outcome. */
  settled(request: Request, outcome: Outcome): void;
  /** Called when a task is revoked or expires before it starts. */
  revoked(taskName: string): void;
  /** Called when a message names a task that is not registered. */
  unknown(): void;
}

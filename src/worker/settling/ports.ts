/**
 * The dependencies needed to finish a task: to store its outcome and acknowledge its message. parts.ts provides them.
 */
import type { Backend } from '../../backend/backend.ts';
import type { Logger } from '../../log.ts';
import type { Ending, HookFailure } from '../../tasks/hooks.ts';
import type { RetryOutcome } from '../../tasks/outcome/outcome.ts';
import type { Settled } from '../../tasks/tracing/instrument.ts';
import type { LimitedSet } from '../../util/values/limited-set.ts';
import type { GateResult } from '../request/gate-result.ts';
import type { Request } from '../request/request.ts';
import type { TaskEvents, ReceivedEventHeaders } from '../reporting/task-events.ts';
import type { FollowUps } from '../canvas/follow-ups.ts';
import type { TaskObserver } from '../reporting/task-observer.ts';
import type { Features } from './features.ts';

export interface SettlementPorts {
  readonly backend: Backend;
  readonly logger: Logger;
  readonly events: TaskEvents;
  readonly hostname: string;
  /** The `celeriac_hide_arguments` setting. If true, results are not logged. */
  readonly hidesArguments: boolean;
  /** The `celeriac_max_crashes` setting. */
  readonly maxCrashes: number;
  /** Returns true if the broker's Redis has recently refused a write for lack of memory. */
  readonly isRedisFull?: () => boolean;
  /** Aborted when the worker stops. */
  readonly stopSignal: AbortSignal;
  /** IDs of tasks that succeeded in this worker, used by `worker_deduplicate_successful_tasks`. */
  readonly successful: LimitedSet;
  /** Publishes the message of the next attempt. */
  readonly sendRetry: (request: Request, outcome: RetryOutcome) => Promise<ReceivedEventHeaders>;
  readonly features: Features;
  /** Asked before a request ends without a run (../gates/ownership.ts). */
  readonly ownership: { check(request: Request): GateResult };
  readonly observer?: TaskObserver | undefined;
  /** Handles callbacks, errbacks, chains and chords. */
  readonly followUps: FollowUps;
  /** Reports the request's outcome to instrumentation such as OpenTelemetry and Sentry. Never rejects. */
  readonly report?: (request: Request, settled: Settled) => Promise<void>;
  /** Calls the task's post-run hooks in the process or thread that ran its handler. */
  readonly finish: (request: Request, ending: Ending) => Promise<HookFailure | null>;
}

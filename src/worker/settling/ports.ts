/** What the outcomes need of the worker, tied in consumer/consumer.ts. */
import type { Backend } from '../../backend/backend.ts';
import type { Logger } from '../../log.ts';
import type { Ending, HookFailure } from '../../tasks/hooks.ts';
import type { RetryOutcome } from '../../tasks/outcome/outcome.ts';
import type { Settled } from '../../tasks/tracing/instrument.ts';
import type { LimitedSet } from '../../util/values/limited-set.ts';
import type { Request } from '../request/request.ts';
import type { TaskEvents, ToldHeaders } from '../reporting/task-events.ts';
import type { FollowUps } from '../canvas/follow-ups.ts';
import type { JobGate } from '../jobs/job-gate.ts';
import type { TaskObserver } from '../reporting/task-observer.ts';
import type { KeepFailure } from './record-failure.ts';
import type { Keepers } from './cleanup-hooks.ts';

export interface SettlementPorts {
  readonly backend: Backend;
  readonly logger: Logger;
  readonly events: TaskEvents;
  readonly hostname: string;
  /** `celeriac_hide_arguments`: results are not printed. */
  readonly hidesArguments: boolean;
  /** `celeriac_max_crashes` */
  readonly maxCrashes: number;
  /** Fired when the worker stops. */
  readonly leaving: AbortSignal;
  /** Ids of tasks that succeeded here and must not run again: `worker_deduplicate_successful_tasks`. */
  readonly successful: LimitedSet;
  /** Publishes the message of the next attempt. */
  readonly sendRetry: (request: Request, outcome: RetryOutcome) => Promise<ToldHeaders>;
  /** What follows for runs that are jobs; undefined unless results are in Redis. */
  readonly jobs?: JobGate | undefined;
  /** The run finished everything that its checkpoint counts, and its success is stored. Never rejects. */
  readonly clearCheckpoint?: (id: string) => Promise<void>;
  /** Undefined if the settings keep no failures. */
  readonly keepFailure?: KeepFailure | undefined;
  readonly keepers: Keepers;
  readonly observer?: TaskObserver | undefined;
  /** What belongs to a canvas. */
  readonly followUps: FollowUps;
  /** Tells the instruments how the request ended. Never rejects. */
  readonly report?: (request: Request, settled: Settled) => Promise<void>;
  /** Calls the hooks of a run, where its code runs. */
  readonly finish: (request: Request, ending: Ending) => Promise<HookFailure | null>;
}

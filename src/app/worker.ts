/** Composes a worker from the core and the features. ARCHITECTURE.md says what each gate does to a request that it stops. */
import { Admission } from '../features/admission/worker/admission.ts';
import { sharedLimitCommands } from '../features/admission/worker/commands.ts';
import { planMapSlice } from '../features/admission/worker/map-gate.ts';
import { PythonLocks } from '../features/admission/worker/python-locks.ts';
import { FailureHistory } from '../features/history/worker/failure-history.ts';
import { Jobs } from '../features/jobs/worker/jobs.ts';
import type { Composition, Parts } from '../worker/parts.ts';
import type { Request } from '../worker/request/request.ts';
import { FreedMemory } from '../worker/settling/freed-memory.ts';
import { CoreWorker } from '../worker/worker.ts';
import type { WorkerOptions } from '../worker/options.ts';
import { FEATURES, type Celeriac } from './app.ts';
import { startBrokerLoops, startFeatureLoops, startPeerLoops } from './worker-loops.ts';
import { batchWarnings } from '../features/batches/worker/warnings.ts';

export type { WorkerOptions };

export class Worker extends CoreWorker {
  constructor(app: Celeriac, options: WorkerOptions) {
    super(app, options, FEATURES, composeWorker);
  }
}

export function composeWorker(parts: Parts): Composition {
  const { coreGates: core, revoked, lostRuns, recordedRuns, memory, queueSlots } = parts;
  const pythonLocks = new PythonLocks(parts.app);
  const jobs = new Jobs(parts, pythonLocks);
  const admission = new Admission(parts, jobs, pythonLocks);
  const [freed, history, batches] = [new FreedMemory(parts), new FailureHistory(parts), batchWarnings(parts)];
  const mayWaitInRedis = (request: Request): boolean => admission.isLimited(request) || admission.isUnique(request);
  return {
    // Their hooks are called in this order.
    features: [
      revoked,
      lostRuns,
      recordedRuns,
      freed,
      admission,
      jobs,
      history,
      batches,
      memory,
      { start: async () => startFeatureLoops(parts, jobs, admission) },
      ...(queueSlots ? [queueSlots] : []),
    ],
    commands: sharedLimitCommands(parts),
    startBrokerLoops,
    startPeerLoops,
    onArrival: [
      (request) => queueSlots?.enter(request) ?? true,
      (request) => jobs.received(request, mayWaitInRedis),
      (request) => admission.debounce.received(request),
      (request) => core.checkOnArrival(request),
      (request) => jobs.waits.check(request),
      // A task with a limit waits for its token in Redis instead, where it keeps its position.
      (request) => request.hasFutureEta || admission.isLimited(request) || core.hasRoomUnderRateLimit(request),
      (request) => core.reportReceived(request),
      // A unique task needs its key while it waits, so that duplicates are recognized. The next gate parks it.
      (request) => !request.hasFutureEta || admission.isUnique(request) || core.waitForEta(request),
      (request) => !admission.isUnique(request) || (admission.unique?.enter(request) ?? true),
      (request) => admission.limits?.admit(request) ?? true,
      (request) => core.waitForRateLimit(request),
    ],
    withSlot: [
      // This comes first, because the other gates must see the message of the latest debounced call.
      (request) => admission.debounce.begin(request),
      (request) => core.checkCanvas(request),
      (request) => core.checkBeforeStart(request),
      (request) => jobs.isNotRetried(request),
      (request) => jobs.versions.check(request),
      (request) => jobs.mayStart(request),
      (request) => jobs.waits.checkSteps(request),
      (request) => core.checkCrashLimit(request),
      (request) => !admission.isLimited(request) || planMapSlice(request, parts),
      (request) => admission.unique?.begin(request) ?? true,
      (request) => pythonLocks.starting(request),
      // A revoke or the expiry may have come while the gates above waited for Redis.
      (request) => core.checkBeforeStart(request),
    ],
  };
}

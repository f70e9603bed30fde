/**
 * The last steps between getting a pool slot and running the handler. Counterparts: Request.execute_using_pool and
 * on_accepted in celery/worker/request.py, 5.6.3.
 *
 * - If one of the final checks in gates.ts fails, the task does not start.
 * - If a redelivered task already succeeded, it is acknowledged and does not start.
 * - With early acknowledgement, the task starts once Redis has confirmed the ack.
 * - With late acknowledgement, it starts immediately, and `Settlement.settle` acknowledges it after the run.
 */
import type { Backend } from '../../backend/backend.ts';
import type { Logger } from '../../log.ts';
import type { Background } from '../../util/async/background.ts';
import { checkEarlierSuccess } from '../canvas/dedup.ts';
import type { FollowUps } from '../canvas/follow-ups.ts';
import type { JobGate } from '../../features/jobs/worker/job-gate.ts';
import type { Pool } from '../pool/base/pool.ts';
import type { GateResult } from '../request/gate-result.ts';
import type { Request } from '../request/request.ts';
import type { WorkerState } from '../request/state.ts';
import type { Settlement } from '../settling/settle.ts';
import type { Gates } from './gates.ts';

export interface AcceptancePorts {
  readonly gates: Gates;
  readonly state: WorkerState;
  readonly pool: Pool;
  readonly backend: Backend;
  readonly settlement: Settlement;
  readonly followUps: FollowUps;
  /** Undefined without a result backend. */
  readonly jobs: JobGate | undefined;
  readonly background: Background;
  readonly logger: Logger;
}

export class Acceptance {
  readonly #ports: AcceptancePorts;

  constructor(ports: AcceptancePorts) {
    this.#ports = ports;
  }

  /** Returns true if the handler may run now. Returns a promise only if a step is asynchronous. */
  accept(request: Request): GateResult {
    const gateResult = this.#ports.gates.mayStart(request);
    return typeof gateResult === 'boolean' ? gateResult && this.#start(request) : this.#startAfter(gateResult, request);
  }

  async #startAfter(gateResult: Promise<boolean>, request: Request): Promise<boolean> {
    const starts = (await gateResult) && (await this.#start(request));
    if (!starts) this.#ports.jobs?.forget(request.delivery);
    return starts;
  }

  #start(request: Request): GateResult {
    const { pool, state } = this.#ports;
    request.advance('accept');
    request.startedAt = Date.now() / 1000;
    request.workerPid = pool.assign(request);
    state.accepted(request);
    if (request.type.deduplicates && request.deliveryInfo.redelivered) return this.#startUnlessDone(request);
    this.#storeStarted(request);
    if (request.acksLate) return request.delivery.whenHoldSent();
    // Acknowledge early, and start the task only if the ack resolves to true. It resolves to false if other workers
    // considered this one dead and requeued its messages. Another worker may then run the task, so it would run twice.
    return request.ackEarly();
  }

  /** Starts a redelivered task unless it already succeeded. Deduplication applies only to late-ack tasks. */
  async #startUnlessDone(request: Request): Promise<boolean> {
    const { state, backend, followUps, logger } = this.#ports;
    const earlier = await checkEarlierSuccess(request, { backend, successful: state.successful, followUps, logger });
    if (earlier === 'none') {
      this.#storeStarted(request);
      return true;
    }
    request.takeAck();
    await (earlier === 'again' ? request.delivery.requeue() : request.delivery.ack());
    return false;
  }

  #storeStarted(request: Request): void {
    const { background, settlement, jobs } = this.#ports;
    // For a job (a task that can be paused and resumed), store STARTED even without `trackStarted`. The Python code
    // that manages jobs recognizes a running job by that state.
    if (request.type.trackStarted || jobs?.isRunning(request.delivery) === true)
      background.run('storing STARTED', settlement.storeStarted(request));
  }
}

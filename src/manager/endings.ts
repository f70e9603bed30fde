/**
 * Stores the final state of jobs that no worker will finish, such as a paused job that is canceled or a job whose
 * worker died.
 */
import type { Backend } from '../backend/backend.ts';
import { brokerSettings } from '../broker/base/settings.ts';
import { followCancelled } from '../canvas/follow-ups/cancelled.ts';
import { FEATURES, type Celeriac } from '../app/app.ts';
import { localRuntime } from '../client/local-runtime.ts';
import { PythonLockServers } from '../features/admission/unique/python-lock-servers.ts';
import {
  CANCELLED,
  closeJob,
  finishIdleJob,
  STATUS_OF_STATE,
  type IdleJobPorts,
} from '../features/jobs/store/lifecycle/ending.ts';
import { finishIdleCancel } from '../features/jobs/store/lifecycle/idle-cancels.ts';
import type { JobStatus } from '../features/jobs/store/format/status.ts';
import { nowIso, type JobStore } from '../features/jobs/store/access/store.ts';
import { PythonError, toWireException } from '../protocol/exceptions.ts';
import type { ResultRecord } from '../protocol/result-meta.ts';
import { FAILURE, SUCCESS } from '../protocol/states.ts';
import type { Job } from './job.ts';

export interface JobFinalizerPorts {
  readonly app: Celeriac;
  readonly store: JobStore;
  readonly backend: Backend;
}

export class JobFinalizer {
  readonly #ports: JobFinalizerPorts;

  constructor(ports: JobFinalizerPorts) {
    this.#ports = ports;
  }

  /** Revokes a cancelled job that has a message. The worker that runs or receives it ends the job. */
  async terminate(id: string): Promise<void> {
    const { app, store } = this.#ports;
    await app.control.revoke(id, { terminate: true });
    // The children come last. If the run saw a child's revoke before its own, it could catch that error and go on.
    // `closeJob` revokes them too.
    await store.revokeChildren(id);
  }

  /** Like `terminate`, but only if the process that has cancelled the job has not got that far. */
  async ensureTerminated(id: string): Promise<void> {
    const { broker, config } = this.#ports.app;
    const { revoked } = brokerSettings(config, 'write').keys;
    if ((await broker.command('ZSCORE', revoked, id)) === null) await this.terminate(id);
  }

  /** Ends a cancelled job that has no message. */
  async cancelStopped(id: string): Promise<void> {
    const { app, store, backend } = this.#ports;
    await finishIdleCancel({ store, backend, follow: this.follow }, PythonLockServers.of(app), id);
    await app.control.revoke(id).catch((error: unknown) => {
      app.logger.warn(`Job ${id} is cancelled, but no worker could be asked to send taskRevoked`, { error });
    });
  }

  /**
   * Fails a job whose worker died. Its message was acknowledged early, so it will not be redelivered. Errbacks are not
   * called, so that none is ever called twice.
   */
  async failLost(id: string): Promise<void> {
    const { store, backend } = this.#ports;
    // A user may have resumed the job after its worker was found dead. The work then continues as a new job, whose id
    // is in `resumedAs`, so do not store a failure.
    if ((await store.readOne(id)).record?.resumedAs != null) return;
    const text = `Worker of job ${id} is gone, and its message was acknowledged.`;
    const error = new PythonError('WorkerLostError', [text], { module: 'billiard.exceptions' });
    const end = { state: FAILURE, exception: toWireException(error) } as const;
    await finishIdleJob({ store, backend, follow: this.follow }, id, await store.messageIfValid(id), end);
  }

  /**
   * Copies the outcome of a new job to the paused job (`id`) that it resumed. A celeriac worker normally does that, but
   * not if the new job finished on a Python worker or failed as an unregistered task.
   */
  async copyOutcome(id: string, { jobId, status, completedAt }: Job): Promise<void> {
    const { store, backend } = this.#ports;
    const [task] = await backend.fetchMany([jobId]);
    const outcome =
      task === undefined || task instanceof Error || STATUS_OF_STATE.get(task.status) !== status
        ? expiredOutcome(status)
        : { state: task.status, result: task.result, traceback: task.traceback };
    await backend.store({ ...outcome, taskId: id, children: [] });
    await closeJob(store, id, { status, startedAt: null, completedAt: completedAt ?? nowIso() });
  }

  readonly follow: IdleJobPorts['follow'] = (task, exception, state) => {
    const { app, backend } = this.#ports;
    const ports = { app, backend, logger: app.logger, runtime: localRuntime(app, FEATURES) };
    return followCancelled(task, exception, ports, state);
  };
}

function expiredOutcome(status: JobStatus): Pick<ResultRecord, 'state' | 'result' | 'traceback'> {
  if (status === 'completed') return { state: SUCCESS, result: null, traceback: null };
  if (status === 'cancelled') return { state: CANCELLED.state, result: CANCELLED.exception, traceback: null };
  return { state: FAILURE, result: toWireException(new Error('the cause of the failure is unknown')), traceback: null };
}

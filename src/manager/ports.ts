/** The ports that the operations of a `JobManager` share. */
import { FEATURES, type Celeriac } from '../app/app.ts';
import type { Backend } from '../backend/backend.ts';
import { followCancelled } from '../canvas/follow-ups/cancelled.ts';
import { localRuntime } from '../client/local-runtime.ts';
import { PythonLockServers } from '../features/admission/unique/python-lock-servers.ts';
import type { JobStore } from '../features/jobs/store/access/store.ts';
import type { ReconcilePorts, Reconciler } from '../features/jobs/upkeep/reconcile.ts';
import type { JobSender } from './job-sender.ts';
import type { Job } from './job.ts';
import type { JobReader } from './reader.ts';

export interface ManagerPorts {
  readonly app: Celeriac;
  readonly store: JobStore;
  readonly backend: Backend;
  readonly reader: JobReader;
  readonly sender: JobSender;
  readonly reconciler: Reconciler;
  /** This and `getJob` read in the middle of a change, so they outlast an outage (outages.ts). */
  readonly findJob: (id: string) => Promise<Job | null>;
  readonly getJob: (id: string) => Promise<Job>;
}

/** Returns the ports with which a manager ends jobs (features/jobs/upkeep/reconcile.ts). */
export function reconcilePorts(app: Celeriac, store: JobStore, backend: Backend): ReconcilePorts {
  const { broker, config, logger } = app;
  const follow: ReconcilePorts['follow'] = (task, exception, state) =>
    followCancelled(task, exception, { app, backend, logger, runtime: localRuntime(app, FEATURES) }, state);
  return { store, backend, broker, config, logger, follow, pythonLocks: PythonLockServers.of(app) };
}

/** The ports with which a manager ends jobs (features/jobs/upkeep/reconcile.ts). */
import { FEATURES, type Celeriac } from '../app/app.ts';
import type { Backend } from '../backend/backend.ts';
import { followCancelled } from '../canvas/follow-ups/cancelled.ts';
import { localRuntime } from '../client/local-runtime.ts';
import { PythonLockServers } from '../features/admission/unique/python-lock-servers.ts';
import type { JobStore } from '../features/jobs/store/access/store.ts';
import type { ReconcilePorts } from '../features/jobs/upkeep/reconcile.ts';

export function reconcilePorts(app: Celeriac, store: JobStore, backend: Backend): ReconcilePorts {
  const { broker, config, logger } = app;
  const follow: ReconcilePorts['follow'] = (task, exception, state) =>
    followCancelled(task, exception, { app, backend, logger, runtime: localRuntime(app, FEATURES) }, state);
  return { store, backend, broker, config, logger, follow, pythonLocks: PythonLockServers.of(app) };
}

/**
 * Lists the background loops of a worker's features. The core starts its own, because a step of the shutdown waits for
 * them: those of the broker in broker/maintenance.ts, and those of the peers in `start` of worker/peer-services.ts.
 */
import type { Admission } from '../features/admission/worker/admission.ts';
import { serveUnattended } from '../features/jobs/upkeep/unattended.ts';
import type { Jobs } from '../features/jobs/worker/jobs.ts';
import { finishAbandonedPurges } from '../operations/queues/abandoned-purges.ts';
import { isOutage } from '../redis/base/classify-error.ts';
import { periodic } from '../util/async/periodic.ts';
import type { Parts } from '../worker/parts.ts';
import { operationsPortsOf, type Celeriac } from './app.ts';

const SWEEP_SECONDS = 5;
/** How often a worker looks whether the index is due to be pruned, so that short-lived workers also do that. */
const PRUNING_SECONDS = 60;

/** Call this after the features have started. */
export function startLoops(parts: Parts, jobs: Jobs, { unique }: Admission): void {
  const { app, backend, config, logger, peers, signal } = parts;
  const debug = (text: string) => (error: unknown) => logger.debug(text, { error });
  const warn = (text: string) => (error: unknown) =>
    logger[signal.aborted || isOutage(error) ? 'debug' : 'warn'](text, { error });

  // These two also run in managers, and derive their intervals from the lifetimes of jobs.
  void jobs.upkeep?.run(signal);
  if (backend.isEnabled) void serveUnattended({ broker: app.broker, backend, config, logger }, signal);

  const sweepCalls = () => jobs.waits.sweepIfDue();
  if (backend.isEnabled)
    void periodic(SWEEP_SECONDS, signal, sweepCalls, debug('The calls of suspended tasks could not be checked'));

  const pruningSeconds = Math.ceil(Math.min(PRUNING_SECONDS, config.celeriacJobMetaExpires));
  void periodic(
    pruningSeconds,
    signal,
    () => jobs.pruneIfDue(),
    warn('Expired jobs could not be removed from the index'),
  );

  if (unique !== undefined)
    void periodic(SWEEP_SECONDS, unique.closed, () => unique.sweep(), debug('Keys of unique tasks could not be swept'));

  // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- `Worker` takes only this class
  const finishPurges = () => finishAbandonedPurges(parts, () => operationsPortsOf(app as Celeriac));
  // An isolated worker has no peers, and does no maintenance.
  if (peers !== undefined)
    void periodic(config.celeriacLeaseSeconds, signal, finishPurges, warn('Interrupted purges could not be finished'));
}

/**
 * Lists the background loops of a worker. A step of the shutdown waits for those that start with `background.every`.
 * The timers that show that it is alive belong to their parts: broker/leases, worker/peers and worker/probes.
 */
import type { Channel } from '../broker/channel.ts';
import type { Config } from '../config/config.ts';
import type { Admission } from '../features/admission/worker/admission.ts';
import { serveUnattended } from '../features/jobs/upkeep/unattended.ts';
import type { Jobs } from '../features/jobs/worker/jobs.ts';
import { finishAbandonedPurges } from '../operations/queues/abandoned-purges.ts';
import { isOutage } from '../redis/base/classify-error.ts';
import { periodic } from '../util/async/periodic.ts';
import type { Parts } from '../worker/parts.ts';
import type { PeerServices } from '../worker/peer-services.ts';
import { operationsPortsOf, type Celeriac } from './app.ts';

const SWEEP_SECONDS = 5;
/** How often a worker looks whether the index is due to be pruned, so that short-lived workers also do that. */
const PRUNING_SECONDS = 60;
/** Python senders do not recreate a missing binding of a queue, so their messages are dropped for up to this long. */
const REFRESH_BINDINGS_SECONDS = 10;
const EXPIRE_SECONDS = 60;
const REPLY_QUEUES_SECONDS = 15;

/** Called after the features have started, before the first message. */
export function startFeatureLoops(parts: Parts, jobs: Jobs, { unique }: Admission): void {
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

/** Called when the worker has begun to fetch messages. */
export function startBrokerLoops(channel: Channel, recoverySeconds: number, restoreSeconds: number): void {
  const { background, maintenance, reconciler } = channel;
  background.every(recoverySeconds, 'Recovery', () => maintenance.recover());
  background.every(recoverySeconds, "Checking this worker's records", () => reconciler.check());
  background.every(recoverySeconds, 'Reading the paused queues', () => maintenance.readPauses());
  background.every(restoreSeconds, 'Visibility sweep', () => maintenance.sweep());
  background.every(REFRESH_BINDINGS_SECONDS, 'Refreshing bindings', () => maintenance.refreshBindings());
  background.every(EXPIRE_SECONDS, 'Deleting expired keys', () => maintenance.expire());
}

/** Called when the worker hears its peers and remote control. */
export function startPeerLoops(peers: PeerServices, { celeriacNeighbourMemory }: Config): void {
  peers.background.every(REPLY_QUEUES_SECONDS, 'Sweep of reply queues', () => peers.sweepReplyQueues());
  peers.background.every(celeriacNeighbourMemory / 3, 'Discovering other workers', () => peers.discovery.refresh());
}

/** Starts a worker's metrics and health probes if they are configured. See docs/run/monitoring.md. */
import type { CoreApp } from '../client/app.ts';
import type { Config } from '../config/config.ts';
import type { Logger } from '../log.ts';
import { TaskCounters } from './metrics/task-counters.ts';
import type { Probes } from './probes/probes.ts';
import type { CoreWorker } from './worker.ts';

/** Creates the task counters to pass to the worker. Returns undefined if metrics are disabled. */
export function createTaskCounters(config: Config): TaskCounters | undefined {
  return config.celeriacMetricsPort === null ? undefined : new TaskCounters();
}

/**
 * Starts the probe server. Call this before the worker starts, so that the probes report it as alive but not ready
 * during startup.
 *
 * @throws ConfigError if the server cannot listen on a port.
 */
export async function startProbes(
  worker: CoreWorker,
  counters: TaskCounters | undefined,
  { config, registry }: Pick<CoreApp, 'config' | 'registry'>,
  logger: Logger,
): Promise<Probes | undefined> {
  const { celeriacHealthPort: healthPort, celeriacMetricsPort: metricsPort, celeriacProbeHost: host } = config;
  if (healthPort === null && metricsPort === null) return undefined;
  // Load the metrics and probe modules only here, so that a worker with neither port configured starts faster.
  const [{ WorkerMetrics }, { Probes: ProbeServer }] = await Promise.all([
    import('./metrics/metrics.ts'),
    import('./probes/probes.ts'),
  ]);
  const metrics =
    counters === undefined
      ? undefined
      : new WorkerMetrics({
          tally: counters,
          taskNames: () => registry.names(),
          figures: () => worker.stats(),
          queues: () => worker.queueStats(),
          refresh: () => worker.refreshEviction(),
        });
  const probes = new ProbeServer({
    healthPort,
    metricsPort,
    host,
    loopBlockLimit: worker.loopBlockLimit,
    isConsuming: () => worker.isConsuming,
    warning: () => worker.brokerWarning,
    metrics:
      metrics === undefined
        ? undefined
        : async () => ({ text: await metrics.text(), contentType: metrics.contentType }),
    logger,
  });
  const ports = await probes.start();
  const at = (port: number | null, paths: string): string => (port === null ? '' : ` ${paths} at port ${port}`);
  logger.info(`Listening:${at(ports.healthPort, '/livez and /readyz')}${at(ports.metricsPort, '/metrics')}`);
  return probes;
}

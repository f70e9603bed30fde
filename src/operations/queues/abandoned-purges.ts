/** Lets a worker finish the purges whose process has died. */
import type { BrokerKeys } from '../../broker/base/keys.ts';
import { claimAbandonedList } from '../../broker/places/detached-lists.ts';
import type { DetachedList } from '../../broker/places/scripts.ts';
import { isOutage } from '../../redis/base/classify-error.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { periodic } from '../../util/async/periodic.ts';
import type { OperationsPorts } from '../base/ports.ts';

interface WorkerPorts extends Pick<OperationsPorts, 'config' | 'logger'> {
  readonly app: { readonly name: string };
  readonly broker: { readonly keys: BrokerKeys };
  readonly channel: { readonly redis: RedisPort; readonly queues: readonly string[] };
  readonly signal: AbortSignal;
}

/** Runs until the signal is aborted, and never rejects. */
export function finishAbandonedPurges(worker: WorkerPorts, operations: () => OperationsPorts): Promise<void> {
  const { app, broker, channel, config, logger, signal } = worker;
  const seconds = config.celeriacLeaseSeconds;
  // Any other app on this broker may have another result backend, in which it would not find the jobs and chords.
  const isOurs = (list: DetachedList): boolean => list.app === app.name || channel.queues.includes(list.queue);
  const finishAll = async (): Promise<void> => {
    while (!signal.aborted) {
      const list = await claimAbandonedList(channel.redis, broker.keys, seconds, isOurs);
      if (list === null) return;
      logger.info(`Finishing an interrupted purge of the queue ${JSON.stringify(list.queue)}`);
      const { finishPurge } = await import('./purge.ts');
      await finishPurge(operations(), list, signal);
    }
  };
  const report = (error: unknown): void =>
    logger[signal.aborted || isOutage(error) ? 'debug' : 'warn']('Interrupted purges could not be finished', { error });
  return periodic(seconds, signal, finishAll, report);
}

/** Lets a worker finish the purges whose process has died. */
import type { BrokerKeys } from '../../broker/base/keys.ts';
import { claimAbandonedList } from '../../broker/places/detached-lists.ts';
import type { DetachedList } from '../../broker/places/scripts.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { OperationsPorts } from '../base/ports.ts';

interface WorkerPorts extends Pick<OperationsPorts, 'config' | 'logger'> {
  readonly app: { readonly name: string };
  readonly broker: { readonly keys: BrokerKeys };
  readonly channel: { readonly redis: RedisPort; readonly queues: readonly string[] };
  readonly signal: AbortSignal;
}

export async function finishAbandonedPurges(worker: WorkerPorts, operations: () => OperationsPorts): Promise<void> {
  const { app, broker, channel, config, logger, signal } = worker;
  // Any other app on this broker may have another result backend, in which it would not find the jobs and chords.
  const isOurs = (list: DetachedList): boolean => list.app === app.name || channel.queues.includes(list.queue);
  while (!signal.aborted) {
    const list = await claimAbandonedList(channel.redis, broker.keys, config.celeriacLeaseSeconds, isOurs);
    if (list === null) return;
    logger.info(`Finishing an interrupted purge of the queue ${JSON.stringify(list.queue)}`);
    const { finishPurge } = await import('./purge.ts');
    await finishPurge(operations(), list, signal);
  }
}

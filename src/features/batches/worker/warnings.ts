/** Warns at a worker's start about batches that cannot fill, or whose runs would time out while they wait. */
import type { Parts } from '../../../worker/parts.ts';
import type { WorkerFeature } from '../../../worker/settling/features.ts';
import { batchTaskOf } from '../define.ts';

type Ports = Pick<Parts, 'types' | 'pool' | 'autoscaler' | 'config' | 'logger' | 'queueSlots'>;

export function batchWarnings(parts: Ports): WorkerFeature {
  return { start: async () => warn(parts) };
}

function warn({ types, pool, autoscaler, config, logger, queueSlots }: Ports): void {
  const hasChildren = pool.name === 'prefork' || pool.name === 'threads';
  const slots = hasChildren ? config.celeriacChildConcurrency : (autoscaler?.max ?? pool.concurrency);
  for (const { definition } of types.values()) {
    const task = batchTaskOf(definition);
    if (task === undefined) continue;
    const { name, size, waitSeconds } = task;
    if (slots < size) {
      const [owner, flag] = hasChildren ? ['each child', '--child-concurrency'] : ['this worker', '--concurrency'];
      logger.warn(
        `Task ${name} has batches of ${size}, but ${owner} has only ${slots} slot(s), so every batch waits ${waitSeconds} s. ` +
          `${pool.name === 'solo' ? 'Use the pool async' : `Raise ${flag}`}, or lower the option size`,
      );
    }
    const { queue = config.taskDefaultQueue } = definition.options;
    const cap = queueSlots?.room.get(queue) ?? Infinity;
    if (cap < size)
      logger.warn(`Task ${name} has batches of ${size}, but --queue-concurrency gives "${queue}" only ${cap} slot(s)`);
    const { timeLimit = config.taskTimeLimit, softTimeLimit = config.taskSoftTimeLimit } = definition.options;
    const limit = Math.min(timeLimit || Infinity, softTimeLimit || Infinity);
    if (limit <= waitSeconds)
      logger.warn(`Task ${name} can exceed its time limit of ${limit} s while it waits ${waitSeconds} s for a batch`);
  }
}

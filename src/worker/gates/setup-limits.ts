/**
 * Sets up the gate for distributed limits. This module is loaded only if a task or queue has such limits, or if this
 * worker's queues have messages on wait lists.
 */
import type { Channel } from '../../broker/channel.ts';
import type { BrokerSettings } from '../../broker/base/settings.ts';
import { ConfigError } from '../../errors.ts';
import { declareLimits, limitNames, reopenLines, type Allowance } from '../../limits/limit-config.ts';
import { Lines, type LinesOptions } from '../../limits/wait-lists.ts';
import type { Logger } from '../../log.ts';
import { untiring } from '../../redis/base/options.ts';
import { openSubscriber } from '../../redis/connection/subscriber.ts';
import { allowanceOf, limitName, type QueueLimitOptions } from '../../tasks/options/limit-options.ts';
import { nearestName } from '../../util/values/nearest.ts';
import type { TaskType } from '../request/task-type.ts';
import { isEndedLimit } from './stale-limits.ts';
import { LimitGate, queueLimitName, type LimitGatePorts } from './limit-gate.ts';
import type { RateLimits } from './rate-limits.ts';

export interface OpenLimitsOptions
  extends
    Pick<LimitGatePorts, 'resume' | 'fail' | 'queueLimits'>,
    Pick<LinesOptions, 'free' | 'ahead' | 'declined' | 'isNobodys' | 'lost'> {
  readonly channel: Channel;
  readonly broker: BrokerSettings;
  readonly types: ReadonlyMap<string, TaskType>;
  readonly logger: Logger;
  readonly rateLimits: RateLimits;
}

/** Stands in for Infinity, which JSON cannot represent. */
const ANY_NUMBER = 1_000_000;

/** @throws ConfigError if two tasks share a limit but configure it differently. */
export async function openLimits(options: OpenLimitsOptions): Promise<LimitGate> {
  const {
    channel,
    broker,
    types,
    queueLimits,
    logger,
    rateLimits,
    free,
    ahead,
    declined,
    isNobodys,
    lost,
    resume,
    fail,
  } = options;
  const { keys, target, connection } = broker;
  const { redis } = channel;
  const allowances = allowancesOf(types, queueLimits);
  const changed = await declareLimits(redis, keys, allowances);
  const ended = (await limitNames(redis, keys)).filter((name) => isEndedLimit(name, types, queueLimits));
  const lines = new Lines({
    redis,
    settings: broker,
    logger,
    subscriber: openSubscriber(target, untiring(connection)),
    instance: () => channel.instance,
    queues: () => channel.queues,
    free,
    ahead,
    allowances,
    ended,
    fairQueues: [...queueLimits].filter(([, { fairBy }]) => fairBy !== undefined).map(([queue]) => queue),
    shownQueues: [...queueLimits.keys()],
    isLimited: (task, queue) => queueLimits.has(queue) || types.get(task)?.definition.options.limits !== undefined,
    wanted: () =>
      Object.fromEntries([...types.keys()].map((task) => [task, Math.min(rateLimits.roomFor(task), ANY_NUMBER)])),
    isNobodys,
    lost,
    declined,
    look: () => channel.look(),
  });
  for (const queue of queueLimits.keys()) {
    const nearest = channel.queues.includes(queue) ? null : nearestName(queue, channel.queues);
    if (nearest === null) continue;
    logger.warn(
      `celeriac_queue_limits names "${queue}", which is not a queue of this worker. Did you mean "${nearest}"?`,
    );
  }
  try {
    await lines.start();
    channel.waiting = lines;
    await reopenLines(redis, keys, channel.queues, changed, ended);
  } catch (error) {
    channel.waiting = undefined;
    lines.destroy();
    throw error;
  }
  if (allowances.size > 0) {
    const names = [...allowances.keys()].map(decodeURIComponent).join(', ');
    logger.info(`Limits over all celeriac workers: ${names}. Python workers on the same queues do not enforce them`);
  }
  return new LimitGate({
    lines,
    queueLimits,
    resume,
    logger,
    fail,
    isBroadcast: (delivery) => channel.isBroadcast(delivery),
    passedOn: (delivery) => channel.passedOn(delivery),
  });
}

function allowancesOf(
  types: ReadonlyMap<string, TaskType>,
  queueLimits: ReadonlyMap<string, QueueLimitOptions>,
): Map<string, Allowance> {
  const allowances = new Map<string, Allowance>();
  for (const [queue, { rate, concurrency }] of queueLimits) {
    if (rate !== undefined || concurrency !== undefined)
      allowances.set(queueLimitName(queue), allowanceOf(`celeriac_queue_limits, "${queue}"`, { rate, concurrency }));
  }
  const saidBy = new Map<string, string>();
  for (const { definition } of types.values()) {
    const { limits } = definition.options;
    if (limits === undefined) continue;
    const name = limitName(limits.name ?? definition.name);
    const allowance = allowanceOf(`task "${definition.name}": limits`, limits);
    const before = allowances.get(name);
    if (before !== undefined && JSON.stringify(before) !== JSON.stringify(allowance))
      throw new ConfigError(
        `tasks "${saidBy.get(name)}" and "${definition.name}" share the limit "${limits.name ?? definition.name}" and give it different values`,
      );
    allowances.set(name, allowance);
    saidBy.set(name, definition.name);
  }
  return allowances;
}

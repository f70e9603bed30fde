/**
 * Sets up the enforcement of the limits shared by all workers. This module is loaded only if a task or queue has such
 * limits, or if messages of this worker's queues are waiting for one.
 */
import type { Channel } from '../../../broker/channel.ts';
import type { BrokerSettings } from '../../../broker/base/settings.ts';
import { ConfigError } from '../../../errors.ts';
import { declareLimits, limitNames, reopenWaitLists, type LimitConfig } from '../limits/limit-config.ts';
import { WaitLists, type WaitListsOptions } from '../limits/wait-lists.ts';
import type { Logger } from '../../../log.ts';
import { withUnlimitedRetries } from '../../../redis/base/options.ts';
import { openSubscriber } from '../../../redis/connection/subscriber.ts';
import { MAP_TASKS } from '../../../tasks/map-steps.ts';
import { parseLimitConfig, limitName, type QueueLimitOptions } from '../limits/options.ts';
import { nearestName } from '../../../util/values/nearest.ts';
import type { TaskType } from '../../../worker/request/task-type.ts';
import { isStaleLimit } from './stale-limits.ts';
import { LimitGate, queueLimitName, type LimitGatePorts } from './limit-gate.ts';
import type { RateLimits } from '../../../worker/gates/rate-limits.ts';

export interface SetupLimitsOptions
  extends
    Pick<LimitGatePorts, 'resume' | 'fail' | 'queueLimits'>,
    Pick<
      WaitListsOptions,
      'free' | 'ahead' | 'declined' | 'isUnknownEverywhere' | 'lost' | 'currentJob' | 'memorySeconds'
    > {
  readonly channel: Channel;
  readonly broker: BrokerSettings;
  readonly types: ReadonlyMap<string, TaskType>;
  readonly logger: Logger;
  readonly rateLimits: RateLimits;
}

/** @throws ConfigError if two tasks share a limit but configure it differently. */
export async function setupLimits(options: SetupLimitsOptions): Promise<LimitGate> {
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
    isUnknownEverywhere,
    lost,
    resume,
    fail,
  } = options;
  const { keys, target, connection } = broker;
  const { redis } = channel;
  const limitConfigs = limitConfigsOf(types, queueLimits);
  const changed = await declareLimits(redis, keys, limitConfigs);
  const stale = (await limitNames(redis, keys)).filter((name) => isStaleLimit(name, types, queueLimits));
  const waitLists = new WaitLists({
    redis,
    settings: broker,
    logger,
    subscriber: openSubscriber(target, withUnlimitedRetries(connection)),
    instance: () => channel.instance,
    queues: () => channel.queues,
    free,
    ahead,
    limitConfigs,
    ended: stale,
    fairQueues: [...queueLimits].filter(([, { fairBy }]) => fairBy !== undefined).map(([queue]) => queue),
    shownQueues: [...queueLimits.keys()],
    // Only its body shows whether a map calls a task with limits.
    isLimited: (task, queue) =>
      queueLimits.has(queue) || MAP_TASKS.has(task) || types.get(task)?.definition.options.limits !== undefined,
    tasks: [...types.keys()],
    tokens: rateLimits,
    memorySeconds: options.memorySeconds,
    currentJob: options.currentJob,
    isUnknownEverywhere,
    lost,
    declined,
    poll: () => channel.poll(),
    stalled: (queue) => channel.checkUnsorted(queue),
  });
  for (const queue of queueLimits.keys()) {
    const nearest = channel.queues.includes(queue) ? null : nearestName(queue, channel.queues);
    if (nearest === null) continue;
    logger.warn(
      `celeriac_queue_limits names "${queue}", which is not a queue of this worker. Did you mean "${nearest}"?`,
    );
  }
  try {
    await waitLists.start();
    channel.waiting = waitLists;
    await reopenWaitLists(redis, keys, channel.queues, changed, stale);
  } catch (error) {
    channel.waiting = undefined;
    waitLists.destroy();
    throw error;
  }
  if (limitConfigs.size > 0) {
    const names = [...limitConfigs.keys()].map(decodeURIComponent).join(', ');
    logger.info(`Limits over all celeriac workers: ${names}. Python workers on the same queues do not enforce them`);
  }
  return new LimitGate({
    waitLists,
    types,
    queueLimits,
    resume,
    logger,
    fail,
    isBroadcast: (delivery) => channel.isBroadcast(delivery),
    forget: (delivery) => channel.forget(delivery),
  });
}

function limitConfigsOf(
  types: ReadonlyMap<string, TaskType>,
  queueLimits: ReadonlyMap<string, QueueLimitOptions>,
): Map<string, LimitConfig> {
  const limitConfigs = new Map<string, LimitConfig>();
  for (const [queue, { rate, concurrency }] of queueLimits) {
    if (rate !== undefined || concurrency !== undefined)
      limitConfigs.set(
        queueLimitName(queue),
        parseLimitConfig(`celeriac_queue_limits, "${queue}"`, { rate, concurrency }),
      );
  }
  const declaredBy = new Map<string, string>();
  for (const { definition } of types.values()) {
    const { limits } = definition.options;
    if (limits === undefined) continue;
    const name = limitName(limits.name ?? definition.name);
    const limitConfig = parseLimitConfig(`task "${definition.name}": limits`, limits);
    const before = limitConfigs.get(name);
    if (before !== undefined && JSON.stringify(before) !== JSON.stringify(limitConfig))
      throw new ConfigError(
        `tasks "${declaredBy.get(name)}" and "${definition.name}" share the limit "${limits.name ?? definition.name}" and give it different values`,
      );
    limitConfigs.set(name, limitConfig);
    declaredBy.set(name, definition.name);
  }
  return limitConfigs;
}

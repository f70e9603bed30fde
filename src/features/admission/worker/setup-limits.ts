/**
 * Sets up the enforcement of the limits shared by all workers. This module is loaded only if a task or queue has such
 * limits, or if messages of this worker's queues are waiting for one.
 */
import { ConfigError } from '../../../errors.ts';
import { declareLimits, limitNames, reopenWaitLists, type LimitConfig } from '../limits/limit-config.ts';
import { WaitLists } from '../limits/wait-lists.ts';
import { withUnlimitedRetries } from '../../../redis/base/options.ts';
import { openSubscriber } from '../../../redis/connection/subscriber.ts';
import { MAP_TASKS } from '../../../tasks/map-slices.ts';
import { keyName } from '../../../tasks/arguments/key-text.ts';
import { parseLimitConfig, readQueueLimits, type QueueLimitOptions } from '../limits/options.ts';
import { nearestName } from '../../../util/values/nearest.ts';
import type { TaskType } from '../../../worker/request/task-type.ts';
import { isStaleLimit } from './stale-limits.ts';
import { LimitGate, type LimitPorts } from './limit-gate.ts';
import { queueLimitName } from '../limits/rules.ts';
import type { Parts } from '../../../worker/parts.ts';
import type { Jobs } from '../../jobs/worker/jobs.ts';

export type SetupPorts = Pick<Parts, 'background' | 'broker' | 'dispatcher' | 'peers' | 'queueSlots' | 'rateLimits'> &
  LimitPorts;

/** @throws ConfigError if two tasks share a limit but configure it differently. */
export async function setupLimits(parts: SetupPorts, jobs: Jobs): Promise<LimitGate> {
  const { config, channel, broker, types, logger, rateLimits, dispatcher, background } = parts;
  const queueLimits = readQueueLimits(config.celeriacQueueLimits);
  const fairQueues = [...queueLimits].filter(([, { fairBy }]) => fairBy !== undefined).map(([queue]) => queue);
  const capped = fairQueues.find((queue) => parts.queueSlots?.room.has(queue));
  if (capped !== undefined) {
    throw new ConfigError(
      `the concurrency of queue "${capped}" cannot be set for one worker, because fairBy must see all its messages. ` +
        'Set concurrency beside fairBy in celeriac_queue_limits instead',
    );
  }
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
    channel,
    free: () => dispatcher.spareSlots,
    ahead: () => dispatcher.prefetchRoom,
    limitConfigs,
    ended: stale,
    fairQueues,
    shownQueues: [...queueLimits.keys()],
    // Only its body shows whether a map calls a task with limits.
    isLimited: (task, queue) =>
      queueLimits.has(queue) || MAP_TASKS.has(task) || types.get(task)?.definition.options.limits !== undefined,
    tasks: [...types.keys()],
    tokens: rateLimits,
    memorySeconds: config.celeriacNeighbourMemory,
    currentJob: async (id) => (await jobs.runs?.current(id)) ?? null,
    isUnknownEverywhere: (queue, task) => parts.peers?.otherTasks.isUnregistered(queue, task) === true,
    lost: (permits) => background.run('recovering lost permits', gate.recoverPermits(permits)),
    declined: () => dispatcher.poolChanged(),
  });
  const gate: LimitGate = new LimitGate(parts, waitLists, queueLimits);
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
  channel.reconciler.add(waitLists.permits);
  if (limitConfigs.size > 0) {
    const names = [...limitConfigs.keys()].map(decodeURIComponent).join(', ');
    logger.info(`Limits over all celeriac workers: ${names}. Python workers on the same queues do not enforce them`);
  }
  return gate;
}

function limitConfigsOf(
  types: ReadonlyMap<string, TaskType>,
  queueLimits: ReadonlyMap<string, QueueLimitOptions>,
): Map<string, LimitConfig> {
  const limitConfigs = new Map<string, LimitConfig>();
  for (const [queue, { rate, strictRate, concurrency }] of queueLimits) {
    if (rate !== undefined || concurrency !== undefined)
      limitConfigs.set(
        queueLimitName(queue),
        parseLimitConfig(`celeriac_queue_limits, "${queue}"`, { rate, strictRate, concurrency }),
      );
  }
  const declaredBy = new Map<string, string>();
  for (const { definition } of types.values()) {
    const { limits } = definition.options;
    if (limits === undefined) continue;
    const name = keyName(limits.name ?? definition.name);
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

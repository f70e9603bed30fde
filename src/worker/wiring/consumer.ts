/** Creates the message consumer and its admission checks (gates). */
import type { Delivery } from '../../broker/holding/delivery.ts';
import { acceptSet } from '../../protocol/serializers/serializers.ts';
import { systemClock } from '../../util/async/clock.ts';
import { RateLimits } from '../gates/rate-limits.ts';
import { OptionalGates } from '../consumer/optional-gates.ts';
import { openRoad, type Road } from '../consumer/consumer.ts';
import type { Wired } from './wired.ts';

/** @param stopSignal - aborted when the worker stops. */
export function createRoad(parts: Wired, leaving: AbortSignal): Road {
  const { backend } = parts;
  return openRoad({
    app: parts.app,
    backend,
    nodename: parts.options.nodename,
    channel: parts.channel,
    broker: parts.broker,
    instance: () => parts.channel.instance,
    outlived: (instances) => parts.channel.outlived(instances),
    leaving,
    state: parts.state,
    pool: parts.pool,
    runtime: parts.runtime,
    rateLimits: parts.rateLimits,
    limits: () => parts.gates.limits,
    unique: () => parts.gates.unique,
    events: parts.taskEvents,
    observer: parts.options.observer,
    background: parts.background,
    park: (delivery, etaSeconds) => park(parts, delivery, etaSeconds),
    putBack: (request) => parts.unfinished.putBackStarting(request),
    leaveToOthers: async (delivery, task) => (await parts.cluster?.otherTasks.leave(delivery, task)) ?? false,
    reserve: (request) => {
      parts.dispatcher.reserve(request);
      parts.autoscaler?.scale();
    },
    demandChanged: () => parts.dispatcher.poolChanged(),
    ...decoding(parts),
  });
}

export function createOptionalGates(parts: Wired): OptionalGates {
  return new OptionalGates({
    config: parts.config,
    broker: parts.broker,
    channel: () => parts.channel,
    dispatcher: () => parts.dispatcher,
    rateLimits: () => parts.rateLimits,
    isNobodys: (queue, task) => parts.cluster?.otherTasks.isNobodys(queue, task) === true,
    lost: (slots) =>
      parts.background.run('aborting tasks that lost their permits', parts.unfinished.giveUpLimited(slots)),
    road: () => parts.road as Road,
    backend: () => parts.backend,
    park: (delivery, etaSeconds) => park(parts, delivery, etaSeconds),
    background: parts.background,
    logger: parts.logger,
  });
}

export function createRateLimits(parts: Wired): RateLimits {
  return new RateLimits({
    clock: systemClock,
    isDisabled: parts.config.workerDisableRateLimits,
    throttled: () => parts.channel.throttled,
    isDead: (request) => parts.road?.gates.isDead(request) === true,
    resume: (request) => parts.road?.gates.resume(request, true),
    wantsMore: () => (parts.gates.limits ?? parts.channel).look(),
  });
}

/** Returns the accepted content types and the maximum body size, for both task messages and remote control messages. */
export function decoding(parts: Wired): { accept: ReadonlySet<string>; maxBodyBytes: number } {
  return { accept: acceptSet(parts.config.acceptContent), maxBodyBytes: parts.config.celeriacMaxMessageBytes };
}

async function park(parts: Wired, delivery: Delivery, etaSeconds: number): Promise<void> {
  await delivery.park(etaSeconds);
  parts.channel.noteParked(etaSeconds);
}

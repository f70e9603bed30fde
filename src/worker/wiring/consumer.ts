/** Creates the message consumer and the checks ("gates") that a task passes before it starts. */
import type { Delivery } from '../../broker/holding/delivery.ts';
import { acceptSet } from '../../protocol/serializers/serializers.ts';
import { systemClock } from '../../util/async/clock.ts';
import { RateLimits } from '../gates/rate-limits.ts';
import { OptionalGates } from '../../features/admission/worker/admission.ts';
import { openConsumer, type Consumer } from '../consumer/consumer.ts';
import type { Wired } from './wired.ts';

/** @param stopSignal - aborted when the worker stops. */
export function createConsumer(parts: Wired, stopSignal: AbortSignal): Consumer {
  const { backend } = parts;
  return openConsumer({
    app: parts.app,
    backend,
    nodename: parts.options.nodename,
    channel: parts.channel,
    broker: parts.broker,
    instance: () => parts.channel.instance,
    outlived: (instances) => parts.channel.falselyDeclaredDead(instances),
    stopSignal,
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
    requeue: (request) => parts.unfinished.requeueStarting(request),
    leave: async (...given) => (await parts.peers?.otherTasks.leave(...given)) ?? false,
    reserve: (request) => {
      parts.dispatcher.reserve(request);
      parts.autoscaler?.scale();
    },
    demandChanged: () => parts.dispatcher.poolChanged(),
    ...decodeOptions(parts),
  });
}

export function createOptionalGates(parts: Wired): OptionalGates {
  return new OptionalGates({
    config: parts.config,
    broker: parts.broker,
    channel: () => parts.channel,
    dispatcher: () => parts.dispatcher,
    rateLimits: () => parts.rateLimits,
    isUnknownEverywhere: (queue, task) => parts.peers?.otherTasks.isUnregistered(queue, task) === true,
    lost: (permits) =>
      parts.background.run('aborting tasks that lost their permits', parts.unfinished.abortLostPermits(permits)),
    consumer: () => parts.consumer as Consumer,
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
    isRevokedOrExpired: (request) => parts.consumer?.gates.isRevokedOrExpired(request) === true,
    resume: (request) => parts.consumer?.gates.resume(request, true),
    wantsMore: () => (parts.gates.limits ?? parts.channel).poll(),
  });
}

/** Returns the accepted content types and the maximum body size, for both task messages and remote control messages. */
export function decodeOptions(parts: Wired): { accept: ReadonlySet<string>; maxBodyBytes: number } {
  return { accept: acceptSet(parts.config.acceptContent), maxBodyBytes: parts.config.celeriacMaxMessageBytes };
}

async function park(parts: Wired, delivery: Delivery, etaSeconds: number): Promise<void> {
  await delivery.park(etaSeconds);
  parts.channel.wakeAt(etaSeconds);
}

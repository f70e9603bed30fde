/** Creates the components that fetch messages from the broker and requeue them. */
import { Channel } from '../../broker/channel.ts';
import { logReconnectFailed } from '../broker-loss.ts';
import { QueuePauses } from '../queue-pauses.ts';
import { mailboxBinding } from '../control/remote-control.ts';
import { UnfinishedTasks } from '../unfinished-tasks.ts';
import type { Wired } from './wired.ts';

export function createChannel(parts: Wired): Channel {
  const { queues } = parts.options;
  const config = parts.config;
  return new Channel({
    ...parts.broker,
    logger: parts.logger,
    nodename: parts.options.nodename,
    bindings: config.workerEnableRemoteControl
      ? [mailboxBinding(parts.broker, config.controlExchange, parts.options.nodename)]
      : [],
    queues,
    exchangeTypes: parts.app.queues.exchangeTypes,
    leaseSeconds: config.celeriacLeaseSeconds,
    recoveryIntervalSeconds: config.celeriacRecoveryInterval,
    loopBlockLimitSeconds: loopBlockLimitSeconds(parts),
    fallbackResponder: parts.fallbackResponder?.threadSpec,
    maxMessageBytes: config.celeriacMaxMessageBytes,
    quarantineMaxLength: config.celeriacQuarantineMaxLength,
    recordsCrashes: config.celeriacMaxCrashes > 0,
    withoutMaintenance: parts.options.isIsolated === true,
    prepare: () => parts.ports.prepare(),
    demand: () => parts.dispatcher.demand(),
    deliver: (deliveries) => parts.consumer?.receiver.receive(deliveries),
    ...(config.workerCancelLongRunningTasksOnConnectionLoss
      ? { onTakenOver: (isLost) => parts.unfinished.terminateTakenOver(isLost) }
      : {}),
    onWaiting: async () => {
      if (!parts.ports.isStopping()) await parts.gates.setupLimits();
    },
    readPauses: () => parts.pauses.read(),
    onRejoined: () => {
      parts.pauses.readSoon();
      const jobs = parts.consumer?.jobs;
      if (jobs !== undefined) parts.background.run('updating the records of running jobs', jobs.rejoined());
    },
    onGaveUp: (error) => {
      logReconnectFailed(error, parts.broker.connection, parts.logger);
      parts.ports.gaveUp(error);
    },
  });
}

/**
 * Returns how many seconds the event loop may be blocked before the worker kills itself. As in Celery, a time limit of
 * 0 counts as unset.
 */
export function loopBlockLimitSeconds({ config, broker }: Pick<Wired, 'config' | 'broker'>): number {
  const { celeriacLoopBlockLimit, taskTimeLimit: hard } = config;
  return celeriacLoopBlockLimit || (hard ? hard + 30 : broker.visibilityTimeoutSeconds);
}

export function createUnfinished(parts: Wired): UnfinishedTasks {
  return new UnfinishedTasks({
    state: parts.state,
    channel: parts.channel,
    dispatcher: parts.dispatcher,
    gates: parts.gates,
    consumer: () => parts.consumer,
    rateLimits: parts.rateLimits,
    pool: parts.pool,
    events: parts.taskEvents,
    withdraw: (request) => {
      const jobs = parts.consumer?.jobs;
      if (jobs?.isRunning(request.delivery) === true) void jobs.withdraw(request);
    },
    logger: parts.logger,
  });
}

export function createPauses(parts: Wired): QueuePauses {
  return new QueuePauses({
    channel: parts.channel,
    broker: parts.broker,
    state: parts.state,
    requeue: (matches) => parts.unfinished.requeueMatching(matches),
    resumed: () => parts.gates.limits?.poll(),
    isStopping: parts.ports.isStopping,
    logger: parts.logger,
  });
}

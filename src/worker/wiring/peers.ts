/** Creates the components that communicate with other workers and handle remote control commands. */
import { systemClock } from '../../util/async/clock.ts';
import { PeerServices, HEARTBEAT_SECONDS } from '../peer-services.ts';
import { FallbackResponder } from '../control/fallback-responder.ts';
import type { TaskType } from '../request/task-type.ts';
import { Terminator } from '../pool/base/terminate.ts';
import { decodeOptions } from './consumer.ts';
import type { Wired } from './wired.ts';

export function createPeerServices(parts: Wired, types: ReadonlyMap<string, TaskType>): PeerServices {
  const { backend } = parts;
  return new PeerServices({
    discardRevoked: (names) => parts.consumer?.revoked.end(names),
    onRevoked: async (ids) => parts.consumer?.jobs?.cancelShelved(ids),
    app: parts.app,
    nodename: parts.options.nodename,
    broker: parts.broker,
    channel: parts.channel,
    backend,
    state: parts.state,
    pool: parts.pool,
    dispatcher: parts.dispatcher,
    rateLimits: parts.rateLimits,
    types,
    events: parts.events,
    terminator: createTerminator(parts),
    autoscaler: parts.autoscaler,
    readPauses: () => parts.pauses.readSoon(),
    shutdown: (reason) => parts.ports.shutdownRequested(reason),
    flags: parts.options,
    beforeHeartbeat: () => {
      parts.fallbackResponder?.updateCounts(parts.app.clock.value, parts.state);
      parts.ports.beforeHeartbeat();
    },
    ...decodeOptions(parts),
  });
}

export function createFallbackResponder(parts: Wired): FallbackResponder | undefined {
  const { nodename, withoutHeartbeat = false, heartbeatIntervalSeconds = HEARTBEAT_SECONDS } = parts.options;
  // The fallback responder sends heartbeats and answers `ping` while a task blocks the worker's event loop. These pools
  // run tasks in other processes or threads, so they do not need it.
  if (parts.options.pool === 'prefork' || parts.options.pool === 'threads') return undefined;
  const { accept } = decodeOptions(parts);
  const intervalSeconds = withoutHeartbeat ? null : heartbeatIntervalSeconds;
  return new FallbackResponder({ config: parts.config, broker: parts.broker, nodename, accept, intervalSeconds });
}

function createTerminator(parts: Wired): Terminator {
  return new Terminator({
    pool: parts.pool,
    clock: systemClock,
    graceSeconds: parts.config.celeriacTerminateGrace,
    logger: parts.logger,
    isRunning: (request) => request.isRunning,
    giveUp: (request, outcome) => void parts.dispatcher.forceSettle(request, outcome),
  });
}

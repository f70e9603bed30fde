/**
 * Remote control commands for ping, heartbeats, events, the logical clock, mingle and elections. Counterpart:
 * celery/worker/control.py, 5.7.0.
 */
import type { EventDispatcher } from '../../events/dispatcher.ts';
import { idToWrite } from '../../protocol/typed-ids.ts';
import type { LamportClock } from '../../util/values/lamport-clock.ts';
import { REQUESTED_HEARTBEAT_FREQ } from '../peers/heart.ts';
import { readRevoked } from '../peers/mingle.ts';
import { SOFTWARE } from '../peers/software.ts';
import { command, ok, ANY_KWARGS, type CommandTable } from './command.ts';
import type { Revokes } from '../peers/revokes.ts';
import type { Uses } from '../gates/components.ts';

export interface MembershipPorts extends Uses<'nodename' | 'state' | 'logger'> {
  readonly clock: LamportClock;
  readonly events: EventDispatcher;
  readonly revokes: Pick<Revokes, 'learn'>;
  /** Takes part in an election. Does nothing if gossip is disabled. */
  readonly election: (id: unknown, topic: unknown, action: unknown) => void;
}

export function membershipCommands(ports: MembershipPorts): CommandTable {
  const { nodename, state, clock, events, logger, revokes, election } = ports;
  return {
    ping: command('ping', [ANY_KWARGS], () => ok('pong')),
    clock: command('clock', [ANY_KWARGS], () => ({ clock: clock.value })),
    hello: command('hello', ['from_node', 'revoked?', ANY_KWARGS], ({ from_node: from, revoked }) => {
      if (from === nodename) return null;
      logger.info(`sync with ${String(from)}`);
      revokes.learn(readRevoked(revoked));
      // Send the starting worker the ids of the revoked tasks, without the times at which they were revoked, as Celery
      // 5.7 does. Celery takes those times from a monotonic clock, whose values are meaningless on another host.
      return { revoked: [...state.revoked].map(idToWrite), clock: clock.forward() };
    }),
    election: command('election', ['id', 'topic', 'action?', ANY_KWARGS], ({ id, topic, action }) => {
      election(id, topic, action ?? null);
    }),
    enable_events: command('enable_events', [], () => {
      if (!events.enable('task')) return ok('task events already enabled');
      logger.info('Events of group {task} enabled by remote.');
      return ok('task events enabled');
    }),
    disable_events: command('disable_events', [], () => {
      if (!events.disable('task')) return ok('task events already disabled');
      logger.info('Events of group {task} disabled by remote.');
      return ok('task events disabled');
    }),
    heartbeat: command('heartbeat', [], () => {
      logger.debug('Heartbeat requested by remote.');
      events.send('worker-heartbeat', { freq: REQUESTED_HEARTBEAT_FREQ, ...SOFTWARE });
    }),
  };
}

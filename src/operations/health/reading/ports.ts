/** The parts of an app that reading symptoms needs. */
import { appParts, type CoreApp } from '../../../client/app.ts';
import type { FleetPorts } from '../../base/fleet.ts';

export function fleetPortsOf(app: CoreApp & { readonly control: Pick<FleetPorts, 'broadcast'> }): FleetPorts {
  const { redis, settings } = app[appParts].broker();
  return {
    ...{ redis, settings, config: app.config },
    queueNames: [...app.queues.all].filter(({ isBroadcast }) => isBroadcast !== true).map(({ name }) => name),
    broadcast: (method, args, options) => app.control.broadcast(method, args, options),
  };
}

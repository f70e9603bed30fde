/**
 * Builds the table of all remote control commands of a worker: Celery's commands, defined in one file per group,
 * followed by the app's custom commands. Counterpart: Panel of celery/worker/control.py, 5.6.3. Each command is
 * described in src/client/control/commands.ts.
 */
import type { CoreApp } from '../../client/app.ts';
import type { CommandTable } from './command.ts';
import { hostCommands, type HostPorts } from './host.ts';
import { limitCommands, type LimitPorts } from './limits.ts';
import { membershipCommands, type MembershipPorts } from './membership.ts';
import { memoryCommands } from './memory.ts';
import { poolCommands, type PoolCommandPorts } from './pool.ts';
import { queueCommands, type QueueCommandPorts } from './queues.ts';
import { revokeCommands, type RevokePorts } from './revoke.ts';
import { taskCommands, type TaskCommandPorts } from './tasks.ts';
import { asText } from '../../protocol/values/as-text.ts';

export type PanelPorts = TaskCommandPorts &
  RevokePorts &
  LimitPorts &
  MembershipPorts &
  HostPorts &
  PoolCommandPorts &
  QueueCommandPorts & { readonly featureCommands: CommandTable };

export function commandTable(ports: PanelPorts): CommandTable {
  return {
    ...taskCommands(ports),
    ...revokeCommands(ports),
    ...limitCommands(ports),
    ...ports.featureCommands,
    ...membershipCommands(ports),
    ...hostCommands(ports),
    ...memoryCommands(ports.logger),
    ...poolCommands(ports),
    ...queueCommands(ports),
    ...ownCommands(ports.app, ports.nodename),
  };
}

function ownCommands(app: CoreApp, hostname: string): CommandTable {
  const worker = { app, hostname };
  return Object.fromEntries(
    [...app.commands.own].map(([name, { handler }]) => [name, (args) => handler(worker, asText(args))] as const),
  );
}

/** `celeriac status`: lists the workers that are online. Counterpart: status in celery/bin/control.py, 5.6.3. */
import { Command } from 'commander';
import { loadCommandApp } from '../base/app-option.ts';
import { broadcastAndPrint, NO_CONNECT_RETRY, withRemoteOptions, type RemoteFlags } from './remote.ts';

export function statusCommand(): Command {
  const command = new Command('status')
    .description('Show which workers are online. Exits with 69 if there are none.')
    .addHelpText('after', '\nExample:\n  $ celeriac -A ./tasks.mjs status -t 0.5\n');
  return withRemoteOptions(command).action(async (flags: RemoteFlags, self: Command) => {
    const { app } = await loadCommandApp(self, NO_CONNECT_RETRY, { isRequired: false });
    await broadcastAndPrint(app, { method: 'ping', args: {}, flags, showsReply: false, showsCount: true }, self);
  });
}

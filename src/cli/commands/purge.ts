/** `celeriac purge`: deletes the messages waiting in queues. Counterpart: celery/bin/purge.py, 5.6.3. */
import { Command } from 'commander';
import { pluralize } from '../../util/values/pluralize.ts';
import { loadCommandApp } from '../base/app-option.ts';
import { confirm } from '../base/confirm.ts';
import { filterList, queueListWarning } from '../base/options.ts';
import { print, printJson, warn } from '../base/printing.ts';

interface PurgeFlags {
  readonly force?: boolean;
  readonly queues?: readonly string[];
  readonly excludeQueues?: readonly string[];
  readonly json?: boolean;
}

export function purgeCommand(): Command {
  return new Command('purge')
    .description('Delete all waiting messages in the queues of the app. This cannot be undone.')
    .option('-f, --force', 'do not ask for confirmation')
    .option('-Q, --queues <names>', 'only these queues, comma-separated', filterList)
    .option('-X, --exclude-queues <names>', 'all queues except these, comma-separated', filterList)
    .option('--json', 'print {"purged": ..., "queues": [...]}; needs -f')
    .addHelpText('after', '\nExample:\n  $ celeriac -A ./tasks.mjs purge -f -Q celery,mails\n')
    .action(async (flags: PurgeFlags, command: Command) => {
      const { app } = await loadCommandApp(command, {}, { isRequired: false });
      const configured = app.queues.select({ nodename: '' }).map(({ name }) => name);
      const excluded = new Set(flags.excludeQueues);
      const names = [...new Set(flags.queues ?? configured)].filter((name) => !excluded.has(name)).sort();
      if (names.length === 0) return;
      const advice = queueListWarning(flags.queues, (name) => app.queues.has(name));
      if (advice !== undefined) warn(advice);
      const queues = names.length === 1 ? 'queue' : 'queues';
      const purge = async (): Promise<number> => {
        for (const name of names) {
          const notice = await app.control.dueLaterNotice(name);
          if (notice !== null) warn(notice);
        }
        if (flags.force !== true) {
          const warning = `This will remove all tasks from ${queues}: ${names.join(', ')}.`;
          await confirm(warning, 'Are you sure you want to delete all tasks?');
        }
        return app.control.purge({ queues: names });
      };
      const erased = await purge().finally(() => app.close());
      if (flags.json === true) printJson({ purged: erased, queues: names });
      else if (erased === 0) print(`No messages purged from ${names.length} ${queues}.`);
      else print(`Purged ${pluralize(erased, 'message')} from ${names.length} known task ${queues}.`);
    });
}

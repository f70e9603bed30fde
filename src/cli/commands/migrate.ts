/** `celeriac migrate`: moves or copies messages to another broker. Celery: celery/bin/migrate.py, 5.6.3. */
import { hostname } from 'node:os';
import { Command } from 'commander';
import { migrate } from '../../broker/admin/migration.ts';
import { brokerSettings, type BrokerSettings } from '../../broker/base/settings.ts';
import type { Celeriac } from '../../app/app.ts';
import { BrokerConnectionError } from '../../errors.ts';
import { printable } from '../../log/celery-log-lines.ts';
import type { Envelope } from '../../protocol/envelope.ts';
import { anonNodename } from '../../protocol/nodename.ts';
import { pyRepr } from '../../protocol/values/python-repr.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { pluralize } from '../../util/values/pluralize.ts';
import { loadCommandApp, type GlobalOptions } from '../base/app-option.ts';
import { CommandError, EX_USAGE } from '../base/exit-codes.ts';
import { readAnyBody } from '../base/message-body.ts';
import { filterList, queueListWarning, seconds, wholeNumber } from '../base/options.ts';
import { print, warn } from '../base/printing.ts';
import { signalled } from '../process/signalled.ts';
import { settingsWarnings } from '../../worker/settings-warnings.ts';
import { NO_CONNECT_RETRY, unavailableError } from './remote.ts';

interface MigrateFlags {
  readonly limit?: number;
  readonly timeout: number;
  readonly ackMessages?: boolean;
  readonly tasks?: readonly string[];
  readonly queues?: readonly string[];
  readonly forever?: boolean;
}

export function migrateCommand(): Command {
  return new Command('migrate')
    .summary('Copy or move waiting messages to another broker.')
    .description(
      'Copy waiting messages from one broker to another, or move them with -a. Messages that workers have taken' +
        ' stay. If the command or a Redis fails, no message is lost; at worst some are at both brokers.',
    )
    .argument('<source>', 'URL of the source broker')
    .argument('<destination>', 'URL of the destination broker')
    .option('-n, --limit <n>', 'maximum number of tasks', wholeNumber(1))
    .option('-t, --timeout <seconds>', 'exit when no task has arrived for this long', seconds, 1)
    .option('-a, --ack-messages', 'remove the messages from the source')
    .option('-T, --tasks <names>', 'tasks of these names only, comma-separated', filterList)
    .option(
      '-Q, --queues <names>',
      'these queues, comma-separated; old:new renames one (default: those of the app)',
      filterList,
    )
    .option('-F, --forever', 'run until interrupted')
    .addHelpText(
      'after',
      '\nExamples:\n  $ celeriac -A ./tasks.mjs migrate -a redis://old/0 redis://new/0' +
        '\n  $ celeriac migrate -a -Q celery,mails:letters -T tasks.send redis://old/0 redis://new/0\n',
    )
    .action(async (source: string, destination: string, flags: MigrateFlags, command: Command) => {
      const { app } = await loadCommandApp(command, NO_CONNECT_RETRY, { isRequired: false });
      const { quiet = false } = command.optsWithGlobals<GlobalOptions>();
      if (flags.forever === true) for (const warning of await settingsWarnings(app)) warn(`warning: ${warning}`);
      // The first SIGINT or SIGTERM stops the migration after the message that is being transferred. A second signal
      // terminates the process.
      const stopController = new AbortController();
      void signalled(['SIGINT', 'SIGTERM'], app.logger).then(() => stopController.abort());
      const advice = queueListWarning(flags.queues, (name) => app.queues.has(name));
      if (advice !== undefined) warn(advice);
      const renamed = parseQueueRenames(flags.queues);
      const { config, logger } = app;
      const maxBytes = config.celeriacMaxMessageBytes;
      try {
        const count = await migrate({
          source: settingsOf(app, source),
          destination: settingsOf(app, destination),
          queues: app.queues
            .select({ include: flags.queues && [...renamed.keys()], nodename: '' })
            .filter(({ isBroadcast }) => isBroadcast !== true),
          renamed,
          isMove: flags.ackMessages === true,
          isWanted: (envelope) => flags.tasks === undefined || isOneOf(flags.tasks, envelope, maxBytes),
          limit: flags.limit ?? Infinity,
          idleSeconds: flags.forever === true ? Infinity : flags.timeout,
          signal: stopController.signal,
          logger,
          nodename: anonNodename(process.pid, hostname()),
          leaseSeconds: config.celeriacLeaseSeconds,
          onArrived: async (envelope, done, total) => {
            if (!quiet)
              print(fitToTerminal(`Migrating task ${done}/${total}: ${await formatBody(envelope, maxBytes)}`));
          },
        });
        print(`${pluralize(count, 'message')} ${flags.ackMessages === true ? 'moved' : 'copied'}.`);
      } catch (error) {
        throw error instanceof BrokerConnectionError ? unavailableError(error, 'migrate') : error;
      } finally {
        await app.close();
      }
    });
}

/**
 * Parses the `old:new` entries of `--queues` into a map from source queue to destination queue. Celery: prepare_queues
 * in celery/contrib/migrate.py.
 */
function parseQueueRenames(queues: readonly string[] = []): Map<string, string> {
  return new Map(
    queues.map((queue) => {
      const [name = '', other = name] = queue.split(':').map((part) => part.trim());
      if (name === '' || other === '') throw new CommandError(EX_USAGE, `error: -Q: "${queue}" lacks a queue name`);
      return [name, other];
    }),
  );
}

/**
 * Returns the app's broker settings with another URL. Differs from Celery: transport options, such as a key prefix,
 * apply to both brokers, whereas Celery applies them to neither.
 */
function settingsOf({ config }: Celeriac, url: string): BrokerSettings {
  return brokerSettings({ ...config, brokerUrl: url, brokerReadUrl: null, brokerWriteUrl: null }, 'write');
}

async function isOneOf(names: readonly string[], envelope: Envelope, maxBytes: number): Promise<boolean> {
  const { task } = envelope.headers;
  if (typeof task === 'string') return names.includes(task);
  // In message protocol 1, the task name is in the body instead of the headers.
  const body = await readAnyBody(envelope, maxBytes).catch(() => null);
  return isObjectNotArray(body) && typeof body['task'] === 'string' && names.includes(body['task']);
}

async function formatBody(envelope: Envelope, maxBytes: number): Promise<string> {
  try {
    return pyRepr(await readAnyBody(envelope, maxBytes));
  } catch {
    return `${envelope.contentType ?? 'unknown content'}, not decoded`;
  }
}

/** Truncates a line to the width of the terminal. */
function fitToTerminal(text: string): string {
  const line = printable(text);
  const { isTTY, columns } = process.stdout;
  return isTTY && line.length > columns ? `${line.slice(0, columns - 3)}...` : line;
}

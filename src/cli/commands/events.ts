/**
 * `celeriac events`: shows a live terminal view of workers and tasks, prints events line by line (`--dump`), or passes
 * periodic state snapshots to a user function (`--camera`). Counterpart: celery/bin/events.py, 5.6.3.
 */
import { Command, InvalidArgumentError, Option } from 'commander';
import type { Celeriac } from '../../app/app.ts';
import { readRate, invalidRateMessage } from '../../tasks/context/rate.ts';
import type { ClusterState } from '../../events/state.ts';
import { createLogger } from '../../log.ts';
import { printable } from '../../log/celery-log-lines.ts';
import { loadModule } from '../../tasks/loader.ts';
import { periodic } from '../../util/async/periodic.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { loadCommandApp, type GlobalOptions } from '../base/app-option.ts';
import { daemonOptions, levelOption, type DaemonFlags } from '../process/daemon.ts';
import { detach } from '../process/detach.ts';
import { EventDump } from '../events/event-dump.ts';
import { EventView } from '../events/event-view.ts';
import { CommandError, EX_UNAVAILABLE, EX_USAGE } from '../base/exit-codes.ts';
import { acquirePidfileUntilExit } from '../process/pidfile.ts';
import { print, printJson, warn } from '../base/printing.ts';
import { dropPrivileges } from '../process/privileges.ts';
import { NO_CONNECT_RETRY, unavailableError } from './remote.ts';
import { getPrintOptions } from '../base/replies.ts';
import { settingsWarnings } from '../../worker/settings-warnings.ts';
import { signalled } from '../process/signalled.ts';

interface EventFlags extends DaemonFlags {
  readonly dump?: boolean;
  readonly camera?: string;
  readonly frequency: number;
  readonly freq?: number;
  readonly maxrate?: number;
  readonly json?: boolean;
  readonly detach?: boolean;
}

/** The user function that `--camera` specifies. It is called periodically with the state of all workers and tasks. */
type Camera = (state: ClusterState) => unknown;

export function eventsCommand(): Command {
  const command = new Command('events')
    .description('Watch workers and tasks live. Turn on task events first: worker -E, or control enable_events.')
    .option('-d, --dump', 'print each event on a line')
    .option(
      '-c, --camera <module>',
      'regularly call this function with the state of all workers and tasks (path or package, :export)',
    )
    .option('-F, --frequency <seconds>', 'time between two calls of --camera', positive, 1)
    .addOption(new Option('--freq <seconds>', 'the same').argParser(positive).hideHelp())
    .option('-r, --maxrate <rate>', 'at most this many calls of --camera, such as 10/m', rate)
    .option('--json', 'with --dump: print events as JSON')
    .option('--detach', 'with --camera: run in the background')
    .addHelpText(
      'after',
      '\nExamples:\n  $ celeriac -A ./tasks.mjs events\n  $ celeriac events --dump --json | jq .type\n' +
        '  $ celeriac -A ./tasks.mjs events --camera ./camera.mjs:shoot --frequency 10\n',
    )
    .action(async (_parsed: EventFlags, command: Command) => {
      // Read the current options: those of this command, the global ones, and the values that were filled in from
      // environment variables after the command line was parsed.
      const flags = command.optsWithGlobals<EventFlags>();
      if (flags.json === true && flags.dump !== true) throw new CommandError(EX_USAGE, 'error: --json requires --dump');
      if (flags.detach === true && flags.camera === undefined)
        throw new CommandError(EX_USAGE, 'error: --detach requires --camera');
      const { logfile, pidfile, executable } = flags;
      if (flags.detach === true && (await detach({ logfile, pidfile, executable }))) return;
      const { app } = await loadCommandApp(command, NO_CONNECT_RETRY, { isRequired: false });
      const isDaemon = flags.dump !== true && flags.camera !== undefined;
      if (!isDaemon) for (const warning of await settingsWarnings(app)) warn(`warning: ${warning}`);
      try {
        if (flags.dump === true) await dump(app, flags.json === true);
        else if (flags.camera !== undefined) await runCamera(app, flags.camera, flags);
        else await view(app, command);
      } catch (error) {
        throw error instanceof CommandError ? error : unavailableError(error, 'events');
      } finally {
        await app.close();
      }
    });
  command.optionsGroup('Options of --camera as a daemon:');
  for (const option of [levelOption('info'), ...daemonOptions()]) command.addOption(option);
  return command;
}

async function view(app: Celeriac, command: Command): Promise<void> {
  const { stdin: input, stdout: output } = process;
  if (!input.isTTY || !output.isTTY)
    throw new CommandError(
      EX_UNAVAILABLE,
      'Error: Unable to run the `events` command. Reason: the live view needs a terminal; use --dump',
    );
  const { hasColor } = getPrintOptions(command.optsWithGlobals<GlobalOptions>());
  await new EventView({ app, input, output, hasColor }).run();
}

async function dump(app: Celeriac, isJson: boolean): Promise<void> {
  const lines = new EventDump();
  if (!isJson) print('-> evdump: starting capture...');
  const receiver = app.events.receiver({
    '*': (event) => (isJson ? printJson(event) : print(printable(lines.line(event)))),
  });
  await receiver.start();
  await signalled(['SIGINT', 'SIGTERM'], app.logger);
  await receiver.stop();
}

async function runCamera(app: Celeriac, spec: string, flags: EventFlags): Promise<void> {
  const { frequency: given, freq: frequency = given, maxrate, loglevel: level, logfile: file, pidfile } = flags;
  dropPrivileges(flags);
  acquirePidfileUntilExit(pidfile);
  app.configure({ logger: createLogger({ level, ...(file === undefined ? {} : { file }) }) });
  for (const warning of await settingsWarnings(app)) app.logger.warn(warning);
  const camera = await loadCamera(spec);
  const state = app.events.state();
  const receiver = app.events.receiver({ '*': state.event });
  await receiver.start();
  print(`-> evcam: Taking snapshots with ${spec} (every ${frequency} secs.)`);
  const stopController = new AbortController();
  const seconds = Math.max(frequency, maxrate === undefined ? 0 : 1 / maxrate);
  const snapshotLoop = periodic(
    seconds,
    stopController.signal,
    () => Promise.resolve(camera(state)),
    (error) => {
      app.logger.error(`The camera failed: ${errorMessage(error)}`);
    },
  );
  await signalled(['SIGINT', 'SIGTERM'], app.logger);
  stopController.abort();
  await Promise.all([snapshotLoop, receiver.stop()]);
  // Call the user's `--camera` function once more before exiting, so that it sees the events that arrived after its
  // last periodic call.
  await camera(state);
}

async function loadCamera(spec: string): Promise<Camera> {
  const [, path = spec, name] = /^(.+?)(?::(\w+))?$/u.exec(spec) ?? [];
  const exports = await loadModule(path, process.cwd());
  const found = name === undefined ? (exports['camera'] ?? exports['default']) : exports[name];
  if (typeof found === 'function') return found as Camera;
  throw new CommandError(
    EX_USAGE,
    `error: --camera ${spec}: it exports no function ${name ?? '"camera", nor one as default'}`,
  );
}

function positive(text: string): number {
  const value = Number(text);
  if (text.trim() === '' || !(value > 0) || !Number.isFinite(value))
    throw new InvalidArgumentError('It must be a number of seconds above 0.');
  return value;
}

/** Parses a rate such as `10/m` into snapshots per second. Celery: rate in celery/utils/time.py. */
function rate(text: string): number {
  const { count, seconds } = readRate(text) ?? { count: 0, seconds: 1 };
  if (count === 0) throw new InvalidArgumentError(`It ${invalidRateMessage(text)}.`);
  return count / seconds;
}

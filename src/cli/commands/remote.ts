/**
 * `celeriac inspect` and `celeriac control`: send a remote control command to the workers and print their replies.
 * `celeriac status` uses the same helpers. Counterpart: celery/bin/control.py, 5.6.3.
 */
import { Command, InvalidArgumentError } from 'commander';
import type { Celeriac } from '../../app/app.ts';
import type { CommandInfo, CommandKind } from '../../client/control/commands.ts';
import type { BroadcastOptions } from '../../client/control/mailbox.ts';
import { BrokerConnectionError } from '../../errors.ts';
import { printable } from '../../log/celery-log-lines.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { pluralize } from '../../util/values/pluralize.ts';
import { narrowInt } from '../../protocol/values/python-number.ts';
import { loadCommandApp, type GlobalOptions } from '../base/app-option.ts';
import { CommandError, EX_UNAVAILABLE, EX_USAGE } from '../base/exit-codes.ts';
import { filterList, list, seconds } from '../base/options.ts';
import { print, warn } from '../base/printing.ts';
import { toDisplayReply, getPrintOptions, printReply, type PrintOptions } from '../base/replies.ts';
import { dumpJson } from '../base/wire-json.ts';

export interface RemoteFlags {
  readonly timeout: number;
  readonly destination?: readonly string[];
  readonly json?: boolean;
}

type DisplayReply = Readonly<Record<string, unknown>>;

export function inspectCommand(): Command {
  return remoteCommand('inspect', 'Ask workers for their tasks, queues and settings.').addHelpText(
    'after',
    '\nExamples:\n  $ celeriac -A ./tasks.mjs inspect active\n  $ celeriac inspect registered rate_limit -d w1@host --json\n',
  );
}

export function controlCommand(): Command {
  return remoteCommand('control', 'Control workers: revoke tasks, change limits, queues and pools.').addHelpText(
    'after',
    '\nExamples:\n  $ celeriac -A ./tasks.mjs control rate_limit tasks.add 10/m\n  $ celeriac control shutdown -d w1@host\n',
  );
}

/** The options that `inspect`, `control` and `status` share. */
export function withRemoteOptions(command: Command): Command {
  // Differs from Celery, where an empty destination, as from an unset variable, sends a command to all workers.
  const names = command.name() === 'control' ? filterList : list;
  return command
    .option('-t, --timeout <seconds>', 'how long to wait for the next reply', seconds, 1)
    .option('-d, --destination <names>', 'only these node names, comma-separated', names)
    .option('-j, --json', 'print JSON');
}

function remoteCommand(kind: CommandKind, description: string): Command {
  const command = new Command(kind)
    .description(description)
    .argument('[command]', 'the command, see --list')
    .argument('[args...]', 'its arguments')
    .option('--list', 'list the commands');
  return withRemoteOptions(command).action(
    async (name: string | undefined, args: string[], flags: RemoteFlags & { list?: boolean }, self: Command) => {
      const { app } = await loadCommandApp(self, NO_CONNECT_RETRY, { isRequired: false });
      const known = app.commands.infos
        .filter((info) => info.kind === kind && info.isHidden !== true)
        .sort((a, b) => (a.name < b.name ? -1 : 1));
      if (flags.list === true) {
        printCommands(kind, known, flags.json === true);
        return;
      }
      const command = find(kind, known, name, self);
      const request: RemoteRequest = {
        method: command.name,
        args: readArguments(command, args, self),
        flags: { ...flags, timeout: timeoutOf(command, self) },
        showsReply: true,
        showsCount: kind === 'inspect',
      };
      if (command.name === 'revoke') await warnOfRunning(app, args);
      await broadcastAndPrint(app, request, self);
    },
  );
}

/** Warns if a revoke will not stop its tasks. The workers' replies are Celery's, which do not say so. */
async function warnOfRunning({ history }: Celeriac, ids: readonly string[]): Promise<void> {
  const { describeRunning } = await import('../../operations/waiting/waiting-actions.ts');
  // Ignore errors, because the revoke itself reports an unreachable broker.
  const running = await history.runningAmong(ids).catch(() => []);
  if (running.length > 0) warn(describeRunning(running));
}

/**
 * Returns the number of seconds to wait for the next reply: `--timeout` if given, otherwise the remote command's
 * default. Differs from Celery, whose CLI no longer reads `default_timeout` (celery/bin/control.py, 5.6.3).
 */
export function timeoutOf({ defaultTimeout }: Pick<CommandInfo, 'defaultTimeout'>, command: Command): number {
  const given = command.getOptionValue('timeout') as number;
  return command.getOptionValueSource('timeout') === 'default' ? (defaultTimeout ?? given) : given;
}

/** Settings that make a command fail immediately if the broker is unreachable, instead of retrying for minutes. */
export const NO_CONNECT_RETRY = { broker_connection_retry_on_startup: false } as const;

interface RemoteRequest {
  readonly method: string;
  readonly args: Readonly<Record<string, unknown>>;
  readonly flags: RemoteFlags;
  readonly showsReply: boolean;
  /**
   * If true, the number of nodes that replied is printed at the end, and `--json` merges all replies into one object
   * instead of a list.
   */
  readonly showsCount: boolean;
}

/**
 * Broadcasts a remote control command and prints the replies.
 *
 * @throws CommandError with exit code 69 if no worker replies or the broker is unreachable.
 */
export async function broadcastAndPrint(app: Celeriac, request: RemoteRequest, command: Command): Promise<void> {
  const { method, args, flags, showsReply, showsCount } = request;
  const printing: PrintOptions = getPrintOptions(command.optsWithGlobals<GlobalOptions>());
  const replies: DisplayReply[] = [];
  const options: BroadcastOptions = {
    reply: true,
    timeout: flags.timeout,
    destination: flags.destination ?? null,
    callback: (reply, text) => {
      const shown = toDisplayReply(reply, text);
      replies.push(shown);
      if (flags.json !== true) printReply(method, shown, showsReply, printing);
    },
  };
  try {
    await app.control.broadcast(method, args, options);
  } catch (error) {
    throw unavailableError(error, `${command.name()} ${method}`);
  } finally {
    await app.close();
  }
  if (replies.length === 0) throw new CommandError(EX_UNAVAILABLE, 'Error: No nodes replied within time constraint');
  const names = replies.flatMap((reply) => Object.keys(reply));
  const nodes = new Set(names);
  // Warn if several replies carry the same node name, which happens when containers share a host name. Celery does the
  // same in flatten_reply (app/control.py).
  if (showsCount && nodes.size < names.length) {
    const shared = [...nodes].filter((node) => names.indexOf(node) !== names.lastIndexOf(node));
    const text = `several workers share the name ${shared.map(printable).join(', ')}: give each a unique name with -n, or a unique host name`;
    process.stderr.write(`Warning: ${text}\n`);
  }
  if (flags.json === true) {
    print(dumpJson(showsCount ? Object.assign({}, ...replies) : replies));
    return;
  }
  if (!showsCount || (printing.isQuiet && showsReply)) return;
  print(`\n${pluralize(nodes.size, 'node')} online.`);
}

/**
 * Wraps an error in a CommandError with exit code 69 and Celery's wording. Celery: handle_remote_command_error in
 * bin/base.py.
 */
export function unavailableError(error: unknown, what: string): CommandError {
  const reason = errorMessage(error);
  const message =
    error instanceof BrokerConnectionError
      ? `Error: Could not connect to the message broker. Please make sure your broker (e.g., RabbitMQ or Redis) is running and the connection settings are correct. Reason: ${reason}`
      : `Error: Unable to run the \`${what}\` command. Reason: ${reason}`;
  return new CommandError(EX_UNAVAILABLE, message, { cause: error });
}

function find(
  kind: CommandKind,
  known: readonly CommandInfo[],
  name: string | undefined,
  command: Command,
): CommandInfo {
  if (name === undefined)
    return command.error(`error: missing required argument 'command'; see celeriac ${kind} --list`);
  const found = known.find((info) => info.name === name);
  if (found !== undefined) return found;
  throw new CommandError(
    EX_USAGE,
    `Error: Command ${name} not recognized. Available ${kind} commands: ${known.map((info) => info.name).join(', ')}`,
  );
}

/**
 * Converts positional command-line arguments to the remote command's named arguments. For an omitted argument, the
 * worker uses its default or replies with an error.
 */
function readArguments(info: CommandInfo, given: readonly string[], command: Command): Record<string, unknown> {
  const positionals = info.args ?? [];
  const rest = given.slice(positionals.length);
  if (rest.length > 0 && info.variadic === undefined && positionals.length > 0)
    throw new CommandError(EX_USAGE, `Error: Command '${info.name}' takes arguments: ${info.signature ?? ''}`);
  const values: Record<string, unknown> = {};
  positionals.slice(0, given.length).forEach(([name, type], at) => {
    const text = given[at] as string;
    try {
      values[name] = PARSERS[type](text);
    } catch (error) {
      if (!(error instanceof InvalidArgumentError)) throw error;
      command.error(`error: command-argument value '${text}' is invalid for argument '${name}'. ${error.message}`);
    }
  });
  if (info.variadic !== undefined) values[info.variadic] = rest;
  return values;
}

const PARSERS = {
  str: (text: string): unknown => text,
  int: (text: string): unknown => {
    if (!/^[+-]?\d+$/u.test(text.trim())) throw new InvalidArgumentError('It must be a whole number.');
    return narrowInt(BigInt(text));
  },
  float: (text: string): unknown => {
    const value = Number(text);
    if (text.trim() === '' || !Number.isFinite(value)) throw new InvalidArgumentError('It must be a number.');
    return value;
  },
  bool: (text: string): unknown => {
    if (/^(?:true|yes|1|on)$/iu.test(text)) return true;
    if (/^(?:false|no|0|off)$/iu.test(text)) return false;
    throw new InvalidArgumentError('It must be true or false.');
  },
} as const;

function printCommands(kind: CommandKind, known: readonly CommandInfo[], isJson: boolean): void {
  if (isJson) {
    print(JSON.stringify(known.map(({ name, signature = '', help }) => ({ name, signature, help }))));
    return;
  }
  print(`${kind === 'inspect' ? 'Inspect' : 'Control'} Commands:`);
  for (const { name, signature, help } of known) {
    const preview = signature === undefined ? name : `${name} ${signature}`;
    print(preview.length > 32 ? `  ${preview}\n${' '.repeat(36)}${help}` : `  ${preview.padEnd(34)}${help}`);
  }
}

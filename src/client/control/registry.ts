/**
 * Registry of the custom remote control commands added with `app.inspectCommand` and `app.controlCommand`.
 * Counterpart: control_command and inspect_command of celery/worker/control.py, 5.6.3.
 */
import { ConfigError } from '../../errors.ts';
import { COMMANDS, type CommandInfo, type CommandKind } from './commands.ts';

/** Information about the current worker, passed to a custom command's handler. */
export interface CommandWorker<App = unknown> {
  /** The app whose tasks the worker runs. */
  readonly app: App;
  /** The worker's node name. */
  readonly hostname: string;
}

/**
 * Handles a custom command. `args` contains the keyword arguments as sent. The returned or resolved value is the reply.
 */
export type CommandHandler<App = unknown> = (
  worker: CommandWorker<App>,
  args: Readonly<Record<string, unknown>>,
) => unknown;

/** The help text, arguments and alias of a custom remote control command. */
export type CommandOptions = Partial<Omit<CommandInfo, 'name' | 'kind'>>;

export interface OwnCommand<App = unknown> {
  readonly info: CommandInfo;
  readonly handler: CommandHandler<App>;
}

export class CommandRegistry<App = unknown> {
  readonly #custom = new Map<string, OwnCommand<App>>();

  /** Registers a custom command. @throws ConfigError if the name is invalid or belongs to a built-in command. */
  add(kind: CommandKind, name: string, options: CommandOptions, handler: CommandHandler<App>): void {
    const names = options.alias === undefined ? [name] : [name, options.alias];
    for (const each of names) {
      if (typeof each !== 'string' || !/^\w+$/u.test(each)) {
        throw new ConfigError(
          `a remote control command name must consist of letters, digits and _, not ${JSON.stringify(each)}`,
        );
      }
      if (COMMANDS.some((known) => known.name === each || known.alias === each))
        throw new ConfigError(`"${each}" is a built-in remote control command; choose another name`);
    }
    if (typeof handler !== 'function' && typeof options === 'function')
      throw new ConfigError(`remote control command "${name}": the options come before the handler`);
    if (typeof handler !== 'function') throw new ConfigError(`remote control command "${name}" has no handler`);
    const command = { info: { help: '', ...options, name, kind }, handler };
    for (const each of names) this.#custom.set(each, command);
  }

  /** Descriptions of all commands, built-in and custom. */
  get infos(): readonly CommandInfo[] {
    return [...COMMANDS, ...new Set([...this.#custom.values()].map(({ info }) => info))];
  }

  /** The custom commands, keyed by name and by alias. */
  get own(): ReadonlyMap<string, OwnCommand<App>> {
    return this.#custom;
  }
}

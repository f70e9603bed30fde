/**
 * Defines the global options of the `celeriac` command and registers the subcommands from `commands/`. To keep worker
 * startup fast, the other subcommands are not loaded when the command is `worker`.
 */
import { resolve } from 'node:path';
import { Command } from 'commander';
import type { GlobalOptions } from './base/app-option.ts';
import { EX_OK, EX_USAGE } from './base/exit-codes.ts';
import { fileError } from './base/file-error.ts';
import { hintFor } from './base/hints.ts';
import { stopWithParent } from './process/reload-child.ts';
import { respawnReason } from './process/respawn.ts';
import { readVariables } from './base/variables.ts';
import { loadEnvFile } from '../config/env-file.ts';
import { packageVersion } from '../util/system/package-version.ts';
import { workerCommand } from './commands/worker.ts';

/**
 * Creates the commander program.
 * @param args - the command-line arguments, which determine the subcommands to load. Default: none, which loads all
 * subcommands.
 */
export async function createProgram(args: readonly string[] = []): Promise<Command> {
  const program = new Command('celeriac')
    .description('Celery tasks in Node.js: worker, client and tools that share a Redis with Python.')
    .option(
      '-A, --app <module>',
      'module of your app: a path or a package, with :export if the export is not named "app"',
    )
    .option('-b, --broker <url>', 'URL of the broker (redis://, rediss://, redis+socket://, sentinel://)')
    .option('--result-backend <url>', 'URL of the result backend')
    .option('--config <module>', 'settings: a path (JSON, YAML, JavaScript) or a package')
    .option(
      '--env-file <path>',
      'read environment variables from this file; existing variables take precedence',
      lastEnvFile,
    )
    .option('--workdir <dir>', 'first change to this directory')
    .option('-q, --quiet', 'print less')
    .option('-C, --no-color', 'disable colors')
    .option('--skip-checks', 'accepted, no effect')
    .option('--loader <name>', 'accepted, no effect')
    .version(packageVersion(), '--version')
    .addHelpText(
      'after',
      '\nOptions before the command are global; each is also read from the environment: CELERY_APP, BROKER_URL,' +
        '\nRESULT_BACKEND, CONFIG_MODULE, CELERY_WORKDIR, NO_COLOR; command options use names like CELERY_WORKER_QUEUES.' +
        '\n\nExample:\n  $ celeriac -A ./tasks.mjs worker -l info -Q celery,mails -c 50\n',
    )
    .hook('preAction', (global, command) => {
      const { envFile } = global.opts<GlobalOptions>();
      stopWithParent();
      if (envFile) {
        for (const warning of loadEnvFile(envFile, process.env)) process.stderr.write(`Warning: ${warning}\n`);
        // Store the env file's path as an absolute path, before `--workdir` changes the directory below. `--reload`
        // reads the file again on each restart, when a relative path would no longer find it.
        global.setOptionValueWithSource('envFile', resolve(envFile), 'cli');
      }
      readVariables(global);
      changeDirectory(global.opts<GlobalOptions>().workdir);
      command.processedArgs = command.processedArgs.map(trimArgument);
      for (let at: Command | null = command; at !== null && at !== global; at = at.parent) readVariables(at);
    });
  useCeleryExitCodes(program, args);
  const isWorker = program.parseOptions([...args]).operands[0] === 'worker';
  const others = isWorker ? [] : (await import('./commands/others.ts')).otherCommands();
  for (const command of [workerCommand(), ...others]) {
    program.addCommand(command);
    useCeleryExitCodes(command, args);
  }
  return program;
}

/**
 * Applies `--workdir`. A process respawned by `--detach` or `--reload` skips this: it already starts in that directory,
 * and a relative path would be applied twice.
 */
function changeDirectory(folder: string | undefined): void {
  if (folder === undefined || respawnReason !== undefined) return;
  try {
    process.chdir(folder);
  } catch (cause) {
    throw fileError(EX_USAGE, `--workdir: cannot change to ${folder}`, cause);
  }
}

/** Trims arguments, because names and ids are often pasted with surrounding whitespace. */
function trimArgument(argument: unknown): unknown {
  if (Array.isArray(argument)) return argument.map(trimArgument);
  return typeof argument === 'string' ? argument.trim() : argument;
}

function useCeleryExitCodes(command: Command, args: readonly string[]): void {
  // Without a subcommand, commander prints the help to stderr and fails. Celery does not treat that as an error, so for
  // the top-level command, print the help to stdout and exit with 0.
  const isRoot = command.parent === null;
  command.configureOutput({
    writeErr: (text) => (isRoot && text.startsWith('Usage:') ? process.stdout : process.stderr).write(text),
  });
  command.exitOverride((error) => {
    if (/'(-A|--app)'/u.test(error.message)) {
      process.stderr.write(`-A is a global option: celeriac -A <module> ${command.name()} ...\n`);
    }
    const hint = hintFor(error.message, command, args);
    if (hint !== undefined) process.stderr.write(`${hint}\n`);
    const isDone = error.exitCode === 0 || (isRoot && error.code === 'commander.help');
    process.exit(isDone ? EX_OK : EX_USAGE);
  });
  for (const child of command.commands) useCeleryExitCodes(child, args);
}

/** Node.js and Docker read every `--env-file`, so a user may expect that here too. */
function lastEnvFile(file: string, earlier: string | undefined): string {
  if (earlier && earlier !== file)
    process.stderr.write(`Warning: ${earlier} is ignored: only the last --env-file is read\n`);
  return file;
}

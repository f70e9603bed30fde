/**
 * `celeriac dev`: runs a worker and the web console, and restarts both when the app's files change. Celery has no such
 * command.
 */
import { once } from 'node:events';
import { statSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { Command } from 'commander';
import type { GlobalOptions } from '../base/app-option.ts';
import { port } from '../base/options.ts';
import { print } from '../base/printing.ts';
import { runReloading } from '../process/reload.ts';

interface DevFlags extends GlobalOptions {
  readonly port?: number;
}

const HOST = '127.0.0.1';
const DEFAULT_PORT = 8000;

export function devCommand(): Command {
  return new Command('dev')
    .description('For development: run a worker with events and the console, and restart them when the app changes.')
    .argument('[worker-options...]', 'options and settings of `worker`, such as -B to send periodic tasks')
    .allowUnknownOption()
    .option('--port <n>', `port of the console on ${HOST} (default: ${DEFAULT_PORT}, or any free port)`, port)
    .addHelpText('after', '\nExamples:\n  $ celeriac dev\n  $ celeriac -A ./tasks.mjs dev --port 8100 -Q mails\n')
    .action(async (workerArgs: string[], _parsed: DevFlags, command: Command) => {
      const flags = command.optsWithGlobals<DevFlags>();
      // Find a free port now and pass it to the web console explicitly. The console restarts on every file change, and
      // would otherwise get a different port each time.
      const consolePort = await (flags.port === undefined
        ? freePort(DEFAULT_PORT).catch(() => freePort(0))
        : freePort(flags.port));
      // It is not loaded unasked, because it may name a production broker. A folder of that name is a Python environment.
      if (flags.envFile === undefined && statSync('.env', { throwIfNoEntry: false })?.isFile() === true)
        print('celeriac does not load .env. To load it, run: celeriac --env-file .env dev');
      const globals = globalArgs(command.parent);
      const manager = ['manager', '--open-access', '--host', HOST, '--port', String(consolePort), '-l', 'error'];
      process.exitCode = await runReloading({
        // Services start in this order and stop in reverse. The console is therefore listening whenever the worker
        // runs, and misses no task events.
        services: [
          { name: 'console', args: [...globals, ...manager] },
          { name: 'worker', args: [...globals, 'worker', '-E', '-l', 'info', ...workerArgs] },
        ],
        envFile: flags.envFile,
        // Ctrl+C is the normal way to end this command, and npm reports any other exit code as an error.
        succeedsOnInterrupt: true,
        onReady: () => print(`\nConsole: http://${HOST}:${consolePort}/`),
      });
    });
}

/** Returns the global options that were given on the command line, as arguments. */
function globalArgs(program: Command | null): string[] {
  return (program?.options ?? []).flatMap((option) => {
    const name = option.attributeName();
    if (program?.getOptionValueSource(name) !== 'cli') return [];
    return option.required ? `${option.long}=${String(program.getOptionValue(name))}` : String(option.long);
  });
}

/** Returns the port if it is free, or any free port for 0. Rejects with the error of `listen`. */
async function freePort(wanted: number): Promise<number> {
  const server = createServer().listen(wanted, HOST);
  await once(server, 'listening');
  const address = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return address.port;
}

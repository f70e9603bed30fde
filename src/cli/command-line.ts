/** Parses and runs a command line, prints any error, and exits the process. */
import { fileErrorReason } from '../util/system/file-errors.ts';
import { CeleriacError } from '../errors.ts';
import { printableLines } from '../log/celery-log-lines.ts';
import { moduleLoadError } from '../tasks/loader.ts';
import { flushTelemetry } from '../tasks/tracing/flush.ts';
import { CommandError, EX_FAILURE, EX_OK } from './base/exit-codes.ts';
import { nameVariables } from './base/variables.ts';
import { rethrowUncaught, userStackFrames } from './module-errors.ts';
import { runAppHandlers } from './process/signalled.ts';
import { createProgram } from './program.ts';

export async function runCommandLine(args: readonly string[]): Promise<void> {
  try {
    const program = await createProgram(args);
    await program.parseAsync(args.map(withoutEquals), { from: 'user' });
  } catch (error) {
    await fail(error);
  }
  await flushAndExit();
}

/** Flushes the output and exits. The exit is explicit because the app's module may have left sockets or timers open. */
async function flushAndExit(): Promise<never> {
  await flushTelemetry();
  for (const stream of [process.stdout, process.stderr]) {
    await new Promise((resolve) => stream.write('', resolve));
  }
  await runAppHandlers(Number(process.exitCode ?? EX_OK));
  process.exit();
}

/** Rewrites `-Q=mails` to `-Qmails`. Otherwise commander would parse the value as `=mails`. */
function withoutEquals(arg: string): string {
  return arg.replace(/^(-[a-z])=/iu, '$1');
}

async function fail(error: unknown): Promise<never> {
  const text = nameVariables(describe(error));
  const exitCode = error instanceof CommandError ? error.exitCode : EX_FAILURE;
  const thrown = moduleLoadError(error);
  const locations = thrown === undefined ? '' : userStackFrames(thrown);
  process.stderr.write(`${printableLines(text)}${printableLines(locations)}\n`);
  // The stack of a syntax error in CommonJS begins with the faulty line. Its frames show only who required the file.
  if (thrown instanceof SyntaxError && (locations === '' || thrown.stack?.startsWith(thrown.name) === false))
    await rethrowUncaught(thrown, exitCode);
  await runAppHandlers(exitCode);
  process.exit(exitCode);
}

/** Returns the text to print. Errors that the user can fix have no stack trace. */
function describe(error: unknown): string {
  if (error instanceof CommandError) return error.message;
  if (error instanceof CeleriacError) return `Error: ${error.message}`;
  if (!(error instanceof Error)) return String(error);
  const { syscall, path } = error as NodeJS.ErrnoException;
  if (syscall === 'uv_cwd') {
    return 'Error: the working folder was deleted, perhaps by a deployment: start this command in another one';
  }
  if (syscall === undefined) return error.stack ?? error.message;
  // A system call failed, for example on a missing file or a port in use. The user can fix that, so omit the stack
  // trace.
  return path === undefined ? `Error: ${error.message}` : `Error: cannot use ${path}: ${fileErrorReason(error)}`;
}

/** Reports errors in the user's modules the way Node.js does, with the file, line and stack trace. */
import { fileURLToPath } from 'node:url';

const packageDir = fileURLToPath(new URL('..', import.meta.url));

/**
 * Returns the stack frames that are in the user's code, innermost first and one per line. Returns an empty string if
 * there are none.
 */
export function userStackFrames({ stack = '' }: Error): string {
  const lines = stack.split('\n');
  // Cut the stack at the first frame inside the celeriac package. That frame and the ones below it only show how
  // celeriac imported the user's module, which does not help to locate the error.
  const end = lines.findIndex((line) => line.includes(packageDir));
  const frames = lines
    .slice(0, end === -1 ? undefined : end)
    .filter((line) => /^\s+at (?!.*(?:\bnode:|<anonymous>))/u.test(line));
  return frames.map((line) => `\n${line}`).join('');
}

/**
 * Terminates the process by rethrowing the error as an uncaught exception. This is needed for a syntax error in an ES
 * module, because Node.js prints its file and line only if the error is uncaught.
 */
export async function rethrowUncaught(error: Error, exitCode: number): Promise<never> {
  process.on('exit', () => {
    process.exitCode = exitCode;
  });
  process.nextTick(() => {
    throw error;
  });
  return new Promise<never>(() => undefined);
}

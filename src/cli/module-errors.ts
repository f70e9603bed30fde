/** Reports errors in the user's modules the way Node.js does, with the file, line and stack trace. */
import { fileURLToPath } from 'node:url';

/** Matches a frame that has a file, unlike those of Node.js and of built-in functions. */
const FILE_FRAME = /^\s+at (?!.*\bnode:).*[/\\]/u;
const LOADER_FRAME = /node_modules[/\\](?:celeriac|esbuild|tsx)[/\\]/u;

/**
 * Returns the stack frames that are in the user's code, innermost first and one per line. If there are none, as when a
 * package throws while it is imported, returns that package's frames, or else an empty string.
 */
export function userStackFrames({ stack = '' }: Error): string {
  // Computed here and not on import, because a client's CommonJS bundle may load this module, and has no `import.meta`.
  const packageUrl = new URL('..', import.meta.url);
  // A frame has either a path or a URL, in which characters such as spaces are escaped.
  const ownLocations = [packageUrl.href, fileURLToPath(packageUrl)];
  const frames = stack
    .split('\n')
    .filter((line) => FILE_FRAME.test(line) && !LOADER_FRAME.test(line))
    .filter((line) => !ownLocations.some((location) => line.includes(location)));
  const inProject = frames.filter((line) => !line.includes('node_modules'));
  return (inProject.length > 0 ? inProject : frames).map((line) => `\n${line}`).join('');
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

/**
 * Removes celeriac's internal frames from tracebacks. They are at the bottom of every stack and would otherwise
 * dominate the traceback of a failed task in logs, stored results and Flower.
 */
const FRAME_DIRECTORY = /^\s+at .*?((?:file:\/\/)?\/[^:)]*\/|[A-Za-z]:\\[^:)]*\\|node:)/u;

/** The directory of this package. It is read from an error's stack, because bundled code may not know its own path. */
let packageDir: string | undefined;

/**
 * Cuts the stack after the last frame in user code. A stack without user frames is returned unchanged, because the
 * error is then in celeriac.
 */
export function withoutOwnFrames(
  stack: string,
  own = (packageDir ??= directoryOf(new Error().stack?.split('\n')[1] ?? '')),
): string {
  const lines = stack.split('\n');
  const isOwn = (line: string): boolean => {
    const found = directoryOf(line);
    return found !== '' && (found === own || found === 'node:');
  };
  const last = lines.findLastIndex((line) => !isOwn(line));
  return directoryOf(lines[last] ?? '') === '' ? stack : lines.slice(0, last + 1).join('\n');
}

function directoryOf(line: string): string {
  return FRAME_DIRECTORY.exec(line)?.[1]?.replace(/^file:\/\//u, '') ?? '';
}

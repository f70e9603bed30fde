/**
 * Implements `worker_redirect_stdouts`, which sends stdout and stderr to the log line by line. Counterpart:
 * LoggingProxy in celery/utils/log.py, 5.6.3.
 *
 * Code that must bypass the redirect, including the logger itself, writes to the `Originals` streams.
 */
import { StringDecoder } from 'node:string_decoder';
import type { LogFields, Logger, LogMethod } from '../log.ts';

type Write = typeof process.stdout.write;

export interface Originals {
  readonly stdout: (text: string) => void;
  /** The real stderr. The logger writes to it if no log file is configured. */
  readonly stderr: NodeJS.WritableStream & { readonly isTTY?: boolean };
}

/** Output without a newline is logged once it exceeds this length. */
const MAX_LINE_LENGTH = 64 * 1024;

export function saveOriginals(): Originals {
  const { stdout, stderr } = process;
  const write = stderr.write.bind(stderr);
  // `redirectToLog` replaces `stderr.write` with a function that calls the logger. The logger itself writes to stderr,
  // so it needs an object that behaves like stderr but keeps the original `write`, or it would call itself.
  const original = Object.create(stderr, { write: { value: write } }) as NodeJS.WritableStream;
  const print = stdout.write.bind(stdout);
  return { stdout: (text) => void print(text), stderr: original };
}

/**
 * Redirects stdout and stderr to the logger.
 *
 * @param fields - returns the log fields for the line being printed.
 * @returns a function that undoes the redirect, so that a command's final output does not go to the log.
 */
export function redirectToLog(logger: Logger, level: LogMethod, fields: () => LogFields): () => void {
  const undo = [process.stdout, process.stderr].map((stream) => {
    const before = stream.write.bind(stream);
    stream.write = lineWriter((line) => logger[level](line, fields()));
    return () => (stream.write = before);
  });
  return () => undo.forEach((restore) => restore());
}

function lineWriter(log: (line: string) => void): Write {
  // A multi-byte UTF-8 character may be split across two writes. The decoder keeps its first bytes until the rest
  // arrives.
  const decoder = new StringDecoder();
  let rest = '';
  const write = (chunk: Uint8Array | string, encoding?: unknown, callback?: unknown): boolean => {
    const text = typeof chunk === 'string' ? chunk : decoder.write(Buffer.from(chunk));
    const lines = (rest + text).split('\n');
    rest = lines.pop() ?? '';
    if (rest.length > MAX_LINE_LENGTH) {
      lines.push(rest);
      rest = '';
    }
    for (const line of lines) if (line.trim() !== '') log(line);
    const done = typeof encoding === 'function' ? encoding : callback;
    if (typeof done === 'function') process.nextTick(done);
    return true;
  };
  return write;
}

/** Distinguishes the errors of files and child processes from others, such as those of a shared connection. */
import type { ChildProcess } from 'node:child_process';
import { subscribe } from 'node:diagnostics_channel';
import { errorMonitor } from 'node:events';
import { readSafely } from '../../tasks/outcome/failure.ts';

/** The codes of `fs.rm` and `fs.cp`, and of the streams of zlib, Brotli and Zstandard. */
const FILE_CODES = /^(?:ERR_FS_|Z_|ERR__ERROR_|ZSTD_error_)/u;

const programErrors = new WeakSet<object>();

/**
 * Starts to record the errors of each child process and its stdin, without handling them. An AbortError or a "write EPIPE"
 * could otherwise not be distinguished from a socket's.
 */
export function watchProgramErrors(): void {
  const record = (error: unknown): unknown => error instanceof Error && programErrors.add(error);
  subscribe('child_process', (message) => {
    const { process: program } = message as { readonly process: ChildProcess };
    program.on(errorMonitor, record);
    // Node.js publishes a child process before it has created its streams, so wait for the next tick.
    process.nextTick(() => program.stdin?.on(errorMonitor, record));
  });
}

export function isOfFileOrProgram(error: unknown): boolean {
  const text = (name: string): string => {
    const value = readSafely(error, name);
    return typeof value === 'string' ? value : '';
  };
  const [code, syscall] = [text('code'), text('syscall')];
  // A file's error begins with its code, as in "ENOSPC: no space left on device, write". A socket's begins with the system call.
  if (FILE_CODES.test(code) || (syscall !== '' && text('message').startsWith(`${code}: `))) return true;
  // `exec` reports a failure with its command, and `execSync` with the program's pid and output.
  const hasFailed = text('cmd') !== '' || ['pid', 'output'].every((name) => readSafely(error, name) !== undefined);
  return hasFailed || syscall.startsWith('spawn') || programErrors.has(error as object);
}
